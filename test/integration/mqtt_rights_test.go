package integration

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"golang.org/x/crypto/bcrypt"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers/mqttclient"
	"holdfast/test/tier"
)

// userTable returns a [[user]] table whose password is its name.
func userTable(t *testing.T, name, rights string) string {
	hash, err := bcrypt.GenerateFromPassword([]byte(name), bcrypt.MinCost)
	do(t, err)
	return fmt.Sprintf("\n[[user]]\nname = %q\npassword_hash = %q\n%s\n", name, hash, rights)
}

func TestDevicesStayWithinTheirTables(t *testing.T) {
	tier.Long(t)
	const wide, narrow = `subscribe = ["orders.>", "alarms.>"]`, `subscribe = ["orders.>"]`
	c, n, places := startBroker(t, 1, userTable(t, "admin", "admin = true")+userTable(t, "till", wide)+
		userTable(t, "app", "publish = ['orders.>']\nread = ['ORDERS']\nconsume = ['ORDERS/*']"))
	admin, till, app := places[n].as("admin"), places[n].as("till"), places[n].as("app")
	forbidden := mqttclient.Refusal{Reason: packet.NotAuthorized}
	publisher := admin.clean()

	// The filter also matches the topic orders, which the user may not get.
	d := till.session("till").Subscribes(1, "orders/#", "alarms/#")
	publisher.Retains("orders", "not allowed")
	publisher.Retains("orders/new", "eggs")
	d.Gets("orders/new eggs")
	d.Leaves()
	till.clean().Subscribes(1, "orders/#").Gets("orders/new eggs")
	d = till.device(mqttclient.Options{Version: packet.V5})
	check(t, "# is forbidden", errors.Is(d.Subscribe(1, "#"), forbidden), true)
	check(t, "publishing is forbidden", errors.Is(d.Publish(mqttclient.Message(1, "orders/new", "forged")), forbidden), true)

	publisher.Publishes(1, "alarms/fire", "queued before the reload")
	publisher.Publishes(1, "orders/new", "flour")

	violations := make(chan string, 1)
	nc := n.connect(t, nats.UserInfo(app.user, app.user), nats.CustomInboxPrefix("_REPLY.app"),
		nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) { violations <- err.Error() }))
	for _, stream := range []string{"$MQTT_queue", "$MQTT_retained"} {
		for _, action := range []string{"STREAM.MSG.GET.", "DIRECT.GET.", "CONSUMER.CREATE.", "STREAM.PURGE.", "STREAM.DELETE."} {
			do(t, nc.PublishRequest("$JS.API."+action+stream, nc.NewRespInbox(), nil))
			wantWords(t, nextText(t, violations), "Permissions Violation", action+stream)
		}
	}

	c.stan = strings.Replace(c.stan, wide, narrow, 1)
	n.configure(t, c)
	n.reload(t)
	publisher.Publishes(1, "alarms/fire", "queued after the reload")
	publisher.Publishes(1, "orders/new", "salt")
	till.session("till").Gets("orders/new flour", "orders/new salt")
}
