package clients

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/servers"
	"holdfast/test/tier"
)

// mosquitto starts one of Mosquitto's clients at a member, with QoS 1.
func mosquitto(t *testing.T, name string, m *servers.Member, l login, words ...string) *program {
	host, port, _ := net.SplitHostPort(address(m, mqttPort))
	common := []string{tier.Program(t, name), "-h", host, "-p", port, "--cafile", l.authority, "-u", l.user, "-P", l.password, "-q", "1"}
	return start(t, nil, append(common, words...)...)
}

func TestMosquittoPublishesAsTheManualSays(t *testing.T) {
	tier.Long(t)
	tier.Program(t, "mosquitto_pub")
	s := secureSite()
	host, port, _ := net.SplitHostPort(address(s.Members[0], mqttPort))
	line := strings.NewReplacer("10.0.0.1", host, "8883", port, "ca.pem", `"$NATS_CA"`, "$(cat clients/device.password)", "$NATS_PASSWORD")
	publish := command("sh", "-ec", line.Replace(sample(t, "mosquitto_pub")))
	want := refusals{wrongPassword: "not authorised", unknownAuthority: "TLS error"}
	s.checkLogins(t, "device", want, publish, func(t *testing.T, l login) {
		stream := s.createOrders(t)
		publish(t, l).succeeds()
		wantMessages(t, stream, "orders.new eggs")
	})
}

func TestMosquittoBridgesAsTheManualSays(t *testing.T) {
	tier.Long(t)
	broker := tier.Program(t, "mosquitto", root+".tools/mosquitto/usr/sbin/mosquitto")
	publisher := tier.Program(t, "mosquitto_pub")
	s := secureSite()
	stream := s.createOrders(t)
	device, listener := s.login(t, "device"), servers.Address(t)
	host, port, _ := net.SplitHostPort(listener)
	bridge := strings.NewReplacer("10.0.0.1:8883", address(s.Members[0], mqttPort), "/etc/mosquitto/ca.pem", device.authority,
		"PASSWORD", device.password).Replace(sample(t, "connection holdfast"))
	// Without the first line, a broker that root starts changes to an account that may not read the site's files.
	settings := fmt.Sprintf("user root\nlistener %s %s\nallow_anonymous true\nlog_type all\n%s", port, host, bridge)
	file := filepath.Join(t.TempDir(), "mosquitto.conf")
	must(t, os.WriteFile(file, []byte(settings), 0o600))

	running := start(t, nil, broker, "-c", file)
	running.awaitOutput("Received CONNACK")
	start(t, nil, publisher, "-h", host, "-p", port, "-q", "1", "-t", "orders/new", "-m", "eggs").succeeds()
	// The bridge also publishes its own state, so only the packet ID tells which PUBACK is that of the order.
	forwarded := regexp.MustCompile(`Sending PUBLISH to (\S+) \(d0, q1, r0, m(\d+), 'orders/new'`)
	var sent []string
	running.await("the bridge forwards the order", func() error {
		if sent = forwarded.FindStringSubmatch(running.output.String()); sent == nil {
			return fmt.Errorf("it prints\n%s", &running.output)
		}
		return nil
	})
	running.awaitOutput(fmt.Sprintf("Received PUBACK from %s (Mid: %s, RC:0)", sent[1], sent[2]))
	wantMessages(t, stream, "orders.new eggs")
}

func TestMosquittoFailsIfTheStreamRefuses(t *testing.T) {
	tier.Long(t)
	tier.Program(t, "mosquitto_pub")
	s := secureSite()
	for _, qos := range []string{"1", "2"} {
		t.Run("QoS "+qos, func(t *testing.T) {
			stream, err := s.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}, MaxMsgSize: 100})
			must(t, err)
			s.deleteAfter(t, "ORDERS")
			publish := func(text string) *program {
				return mosquitto(t, "mosquitto_pub", s.Members[1], s.login(t, "device"), "-q", qos, "-i", "scale"+qos, "-t", "orders/new", "-m", text)
			}
			publish(strings.Repeat("too large ", 20)).fails("(?i)error")
			publish("eggs").succeeds()
			wantMessages(t, stream, "orders.new eggs")
		})
	}
}

func TestMosquittoGetsItsSessionAndRetainedMessagesAtAnotherNode(t *testing.T) {
	tier.Long(t)
	s := secureSite()
	device := s.login(t, "device")
	n1, n2, n3 := s.Members[0], s.Members[1], s.Members[2]
	receive := func(m *servers.Member, want string, words ...string) {
		t.Helper()
		got := mosquitto(t, "mosquitto_sub", m, device, append(words, "-W", "120", "-F", "%t %p, QoS %q, retained %r")...).succeeds()
		if got != want {
			t.Errorf("received %q, want %q", got, want)
		}
	}

	receive(n1, "", "-c", "-i", "till", "-t", "orders/+", "-E") // it subscribes, and leaves
	mosquitto(t, "mosquitto_pub", n2, device, "-t", "orders/new", "-m", "eggs").succeeds()
	mosquitto(t, "mosquitto_pub", n2, device, "-t", "orders/new", "-m", "flour").succeeds()
	receive(n3, "orders/new eggs, QoS 1, retained 0\norders/new flour, QoS 1, retained 0\n", "-c", "-i", "till", "-t", "orders/+", "-C", "2")

	mosquitto(t, "mosquitto_pub", n2, device, "-t", "orders/last", "-m", "milk", "-r").succeeds()
	receive(n2, "orders/last milk, QoS 1, retained 1\n", "-t", "orders/last", "-C", "1")

	// The denials that come with a wildcard as the first token of subscribe must leave MQTT's own subscriptions open.
	device = s.login(t, "app")
	receive(n1, "", "-c", "-i", "app", "-t", "orders/app", "-E")
	mosquitto(t, "mosquitto_pub", n2, device, "-t", "orders/app", "-m", "salt").succeeds()
	receive(n3, "orders/app salt, QoS 1, retained 0\n", "-c", "-i", "app", "-t", "orders/app", "-C", "1")
	receive(n3, "", "-i", "app", "-t", "orders/app", "-E")

	// A clean session ends the persistent session, and an empty message deletes the retained message.
	mosquitto(t, "mosquitto_pub", n2, device, "-i", "till", "-t", "orders/last", "-n", "-r").succeeds()
}
