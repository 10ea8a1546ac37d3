package integration

import (
	"flag"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers/farbroker"
	"holdfast/test/servers/farbroker/farserver"
	"holdfast/test/servers/mqttclient"
	"holdfast/test/tier"
	"holdfast/test/wait"
)

var keepBridge = flag.String("keep-bridge", "", "write stores with a bridge to testdata/bridges under this `NAME`")

// Each format has a store that was killed and one that was stopped, as in [TestStoresOfEveryFormat].
func TestBridgesOfEveryFormatGoOn(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	const dir = "testdata/bridges"
	if *keepBridge != "" {
		s := newBridgedSite(t, "client_id = 'kept-site'\nin = ['commands/#', 'former/#']\n")
		s.fill(t)
		s.kill(t)
		packStore(t, s.store(), filepath.Join(dir, *keepBridge+".tar.gz"))
		s.start(t)
		newClientOf(t, s.node)
		s.stop(t)
		packStore(t, s.store(), filepath.Join(dir, *keepBridge+"-checkpoint.tar.gz"))
	}
	archives, err := filepath.Glob(filepath.Join(dir, "*.tar.gz"))
	if err != nil || len(archives) == 0 {
		t.Fatalf("no stores: %v", err)
	}
	for _, archive := range archives {
		beforeAndAfterFinalizing(t, filepath.Base(archive), func(t *testing.T, finalizes bool) {
			s := newBridgedSite(t, "in = ['commands/#']\n") // so only the store knows the client ID and the other filter
			unpackStore(t, archive, s.store())
			s.verify(t, finalizes)
		})
	}
}

// bridgedSite is a node with the far side of its bridge.
type bridgedSite struct {
	*node
	mqtt string
	far  *farserver.Server
}

func newBridgedSite(t *testing.T, keys string) *bridgedSite {
	far, err := farserver.Start("127.0.0.1", farbroker.Limits{}, nil)
	must(t, err)
	t.Cleanup(far.Close)
	const table = "[[mqtt.bridge]]\nname = 'cloud'\naddresses = [%q]\nno_tls = true\nremote_prefix = 'north/'\nout = ['sensors/#']\n"
	c := newCluster(t, 1)
	c.name = "kept"
	c.stan = fmt.Sprintf(table, far.Address()) + keys
	return &bridgedSite{node: c.nodes[0], mqtt: c.listenForMQTT(t, "")[c.nodes[0]], far: far}
}

// fill leaves a far session with two filters, a dead letter, and a backlog from a device and from a stream.
func (s *bridgedSite) fill(t *testing.T) {
	s.start(t)
	app := newClientOf(t, s.node)
	app.create(jetstream.StreamConfig{Name: "METERS", Subjects: []string{"sensors.meter"}})
	sensor := mqttclient.Connect(t, s.mqtt, mqttclient.Options{ID: "sensor"})
	sensor.Publishes(1, "sensors/a", "crossed")
	s.awaitFar(t, "north/commands/# north/former/#", "north/sensors/a=crossed")

	s.far.With(func(b *farbroker.Broker) {
		b.Judge = func(*packet.Packet) farbroker.Verdict { return farbroker.Verdict{Reason: packet.TopicNameInvalid} }
	})
	sensor.Publishes(1, "sensors/b", "refused")
	wait.Until(t, readyLimit, "a dead letter", func() bool { return strings.Contains(s.run(t, 0, "bridges"), "dead letters (1)") })
	s.far.Close()

	sensor.Publishes(1, "sensors/a", "first")
	_, err := app.js.Publish(app.ctx, "sensors.meter", []byte("second"))
	must(t, err)
	sensor.Publishes(2, "sensors/a", "third")
	sensor.Retains("sensors/mode", "night")
}

func (s *bridgedSite) verify(t *testing.T, finalizes bool) {
	const filter = "north/commands/#"
	s.far.With(func(b *farbroker.Broker) {
		b.HasSession = true
		b.Filters = []string{filter, "north/former/#"}
	})
	s.start(t)
	if finalizes {
		finalizeAndRestart(t, s.node)
	}
	newClientOf(t, s.node)
	device := mqttclient.Connect(t, s.mqtt, mqttclient.Options{ID: "device"}).Subscribes(1, "commands/#")
	device.Publishes(1, "sensors/a", "new")
	const crossed = "north/sensors/a=first north/sensors/meter=second north/sensors/a=third north/sensors/mode=night north/sensors/a=new"
	s.awaitFar(t, filter, crossed)

	s.far.With(func(b *farbroker.Broker) {
		check(t, "the client ID", b.Logins[0].ClientID, "kept-site")
		b.Command(packet.Packet{Topic: "north/commands/valve", Payload: []byte("open")})
	})
	device.Gets("commands/valve open")
	s.run(t, 0, "bridges", "resend", "cloud")
	s.awaitFar(t, filter, crossed+" north/sensors/b=refused")
}

// awaitFar takes two lists whose items are separated by spaces.
func (s *bridgedSite) awaitFar(t *testing.T, filters, messages string) {
	t.Helper()
	eventually(t, readyLimit, "the far side", func() (err error) {
		s.far.With(func(b *farbroker.Broker) {
			if strings.Join(b.Filters, " ") != filters || strings.Join(b.Firsts(), " ") != messages {
				err = fmt.Errorf("it has the filters %q and the messages %q", b.Filters, b.Firsts())
			}
		})
		return err
	})
}
