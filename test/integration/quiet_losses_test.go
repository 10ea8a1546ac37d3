package integration

import (
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers"
	"holdfast/test/servers/mqttclient"
	"holdfast/test/servers/natsserver"
	"holdfast/test/tier"
)

func TestADeclaredInterestStreamReportsAMessageWithoutAConsumer(t *testing.T) {
	requireHoldfast(t)
	t.Parallel()
	c := newCluster(t, 1)
	n := c.nodes[0]
	n.settings = quickFindings + `
		[[stream]]
		name = "DECLARED"
		retention = "interest"
		[[stream]]
		name = "INTENDED"
		retention = "interest"
		metadata = { "holdfast.intended_losses" = "no_interest" }
	`
	c.configureAll(t, "", "").startFormed(t)
	app := newClient(t, n)
	app.create(jetstream.StreamConfig{Name: "CREATED", Subjects: []string{"CREATED"}, Retention: jetstream.InterestPolicy})
	at := func(stream string) *trouble {
		return &trouble{client: app, node: n, config: jetstream.StreamConfig{Name: stream}}
	}
	for _, subject := range []string{"CREATED", "INTENDED", "DECLARED"} {
		app.mustPublish(subject, "x")
	}
	at("DECLARED").await("lost_messages", "1 unread message to no_interest", "declare a consumer", `add "no_interest"`)
	at("CREATED").awaitOnly()
	at("INTENDED").awaitOnly()
	n.run(t, 0, "losses", "--clear", "--yes")
	at("DECLARED").awaitOnly()
}

func TestASessionGetsTheScheduledSamplesOfASensorWithQoS0(t *testing.T) {
	requireHoldfast(t)
	t.Parallel()
	c := newCluster(t, 1)
	n := c.nodes[0]
	address := c.listenForMQTT(t, "")[n]
	c.startFormed(t)
	tr := &trouble{client: newClient(t, n), config: jetstream.StreamConfig{Name: "plant"}}
	tr.open(jetstream.StreamConfig{AllowMsgSchedules: true})
	device := mqttclient.Connect(t, address, mqttclient.Options{Version: packet.V5, ID: "device", Persistent: true})
	device.Subscribes(1, "plant/sample").Publishes(0, "plant/sensor", "21")
	tr.awaitMessages(1)
	_, err := tr.js.PublishMsg(tr.ctx, &nats.Msg{Subject: "plant.schedule", Header: nats.Header{
		"Nats-Schedule": {"@every 1s"}, "Nats-Schedule-Source": {"plant.sensor"}, "Nats-Schedule-Target": {"plant.sample"},
	}})
	must(t, err)
	device.Gets("plant/sample 21")
}

func TestASiteNamesAMessageOfNATSServerThatBreaksItsUplink(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	at := freeAddress(t)
	leafPort := at.Address(servers.ClientPort)
	hub := natsserver.Start(t, servers.HubInclude(leafPort, ""), natsserver.JetStream)
	conn, err := nats.Connect(hub.ClientURL())
	must(t, err)
	t.Cleanup(conn.Close)
	office := withConnection(t, conn)
	origin := office.create(jetstream.StreamConfig{Name: "FILES", Subjects: []string{"FILES"}})
	office.mustPublish("FILES", strings.Repeat("x", 300_000))
	office.mustPublish("FILES", "small")

	site := newCluster(t, 1)
	n := site.nodes[0]
	site.include = servers.SiteInclude(leafPort, "") + "\nmax_payload: 65536\n"
	n.configure(t, site)
	site.startFormed(t)
	tr := &trouble{client: newClient(t, n)}
	tr.stream = tr.create(jetstream.StreamConfig{Name: "COPY", Sources: []*jetstream.StreamSource{{Name: "FILES", Domain: "hub"}}})
	status := []string{"status", "--monitor", n.monitorAddress()}
	awaitOutput(t, status, "attempts to copy the next message have failed", "max_payload")
	must(t, origin.DeleteMsg(office.ctx, 1))
	tr.awaitMessages(1)
}
