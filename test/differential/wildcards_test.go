package differential

import (
	"errors"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"holdfast/test/tier"
)

func TestAPermissionForOneTokenAllowsNoSubscriptionToAll(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	e := startEstate(t, 1, `authorization { users [{user: a, password: a, permissions: {subscribe: "orders.*"}}] }`, "")
	nc := e.connect(0, password("a"), nats.PermissionErrOnSubscribe(true))
	for _, c := range []struct {
		filter, subject string
		want            error
	}{{"orders.*", "orders.new", nil}, {"orders.>", "orders.eu.secret", nats.ErrPermissionViolation}} {
		sub, err := nc.SubscribeSync(c.filter)
		e.must(errors.Join(err, nc.Publish(c.subject, nil), nc.Flush()))
		if _, err := sub.NextMsg(10 * time.Second); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", c.filter, err, c.want)
		}
	}
}
