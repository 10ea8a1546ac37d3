package integration

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"syscall"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers/mqttclient"
	"holdfast/test/tier"
)

// Below level 8, the MQTT gateway of nats-server serves the devices. This file goes away with it.

var theGateway = mqttService{
	start: (*cluster).startAtLevel7, awaitRetained: awaitRetained,
	refusal: `%s.a\" has not confirmed the message: maximum messages exceeded`,
}

// startAtLevel7 founds an empty cluster whose upgrade from 0.7 is not finalized. It returns the leader.
func (c *cluster) startAtLevel7(t *testing.T) *node {
	t.Helper()
	requireHoldfast(t)
	c.nodes[0].restore(t, "testdata/mqtt/release-0.7-empty.backup", nil)
	return c.startFormed(t)
}

// awaitRetained waits until want servers have been sent the one retained message. A server reads the
// retained messages in the background once it has an MQTT client, and an earlier subscription misses them.
func awaitRetained(t *testing.T, n *node, want int) {
	t.Helper()
	c := newClient(t, n)
	eventually(t, readyLimit, "the retained message has not reached the servers", func() error {
		sent := 0
		for info := range c.legacy.Consumers("$MQTT_rmsgs") {
			if info.PushBound && info.Delivered.Stream == 1 {
				sent++
			}
		}
		if sent != want {
			return fmt.Errorf("%d of %d have it", sent, want)
		}
		return nil
	})
}

func TestGatewayClientsOfMQTTAndWebSocket(t *testing.T) {
	tier.Long(t)
	testClientsOfMQTTAndWebSocket(t, theGateway)
}

func TestGatewayStopWithAnMQTTWill(t *testing.T) {
	tier.Long(t)
	testStopWithAnMQTTWill(t, theGateway)
}

func TestGatewayAcknowledgesOnlyWhatIsStored(t *testing.T) {
	tier.Long(t)
	testMQTTAcknowledgesOnlyWhatIsStored(t, theGateway)
}

func TestGatewayAcknowledgesOnlyWhatIsStoredAtASiteWithMappings(t *testing.T) {
	tier.Long(t)
	testMQTTAcknowledgesOnlyWhatIsStoredAtASiteWithMappings(t, theGateway)
}

func TestGatewayAcknowledgesOnlyWhatAFullStoreTakes(t *testing.T) {
	tier.Long(t)
	testMQTTAcknowledgesOnlyWhatAFullStoreTakes(t, theGateway)
}

func TestMQTTAcknowledgesOnlyWhatALeaderOfThePreviousReleaseStores(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	c := newCluster(t, 3)
	addresses := c.listenForMQTT(t, "")
	old := previousRelease(t)
	c.nodes[0].program, c.nodes[1].program = old, old
	client := newClient(t, c.startAtLevel7(t))
	client.create(jetstream.StreamConfig{})
	c.handTo(t, c.nodes[0], client.stream)
	checkRefusals(t, theGateway, c.nodes[2], addresses[c.nodes[2]])
}

// The manual lists the repeat as a difference from JetStream, and a narrower filter as the remedy.
func TestOnlyAnMQTTFilterThatCoversInboxesSeesPulledMessages(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	cluster := newCluster(t, 1)
	address := cluster.listenForMQTT(t, "")[cluster.nodes[0]]
	c := newClient(t, cluster.startAtLevel7(t))
	stream := c.create(jetstream.StreamConfig{Name: "READINGS", Subjects: []string{"readings.>"}})
	worker := c.consumer(stream, jetstream.ConsumerConfig{Durable: "worker"})
	c.mustPublish("readings.a", "old")
	everything := persistent(t, address, "everything").Subscribes(1, "#")
	narrow := persistent(t, address, "narrow").Subscribes(1, "readings/#")
	c.fetch(worker, 1)
	c.mustPublish("readings.a", "new")
	narrow.Gets("readings/a new")
	for m := ""; m != "readings/a old"; {
		m = mqttclient.Text(everything.Take())
		check(t, "# gets the new reading first", m == "readings/a new", false)
	}
}

func TestGatewayNamesADeviceThatIsRefused(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	c := newCluster(t, 3)
	for _, n := range c.nodes {
		n.settings = quickFindings
	}
	addresses := c.listenForMQTT(t, "")
	follower := c.others(c.startAtLevel7(t))[0]
	for name, story := range map[string]func(*testing.T, *trouble){"DEVICE": refuseNamedDevice, "NAMELESS_DEVICE": refuseNamelessDevice} {
		t.Run(name, func(t *testing.T) {
			story(t, &trouble{client: newClient(t, follower), node: follower, mqtt: addresses[follower], config: jetstream.StreamConfig{Name: name}})
		})
	}
	follower.run(t, 0, "losses", "--clear", "--yes")
	follower.awaitFindings(t, "refused_device:") // NAMELESS_DEVICE has not come back
}

// wantNoResponse checks that the node closes a connection in place of a response.
func wantNoResponse(t *testing.T, c *mqttclient.Client, response packet.Type) {
	t.Helper()
	if p, err := c.Next(response); err != io.EOF && !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("got %+v, %v; want the end of the connection", p, err)
	}
}

func refuseNamedDevice(t *testing.T, tr *trouble) {
	tr.open(jetstream.StreamConfig{MaxMsgSize: 60})
	readings := []string{strings.Repeat("x", 70), "21.5", "21.5", "22"}
	sendAll := func(duplicate bool) *mqttclient.Client {
		c := persistent(t, tr.mqtt, "sensor-7")
		var packets []*packet.Packet
		for i, payload := range readings {
			p := mqttclient.Message(1, "DEVICE/a", payload)
			p.ID, p.Duplicate = uint16(i+1), duplicate
			packets = append(packets, p)
		}
		must(t, c.Send(packets...))
		return c
	}
	for _, duplicate := range []bool{false, true, true} {
		wantNoResponse(t, sendAll(duplicate), packet.PubAck)
	}
	tr.await("refused_device", `stream "DEVICE"`, `MQTT client "sensor-7"`, "exceeds maximum", "raise that limit")
	tr.update(func(c *jetstream.StreamConfig) { c.MaxMsgSize = 200 })
	c := sendAll(true)
	for range readings {
		_, err := c.Next(packet.PubAck)
		must(t, err)
	}
	fresh := mqttclient.Message(1, "DEVICE/a", "21.5") // a new reading that equals a repeated one
	fresh.ID = 2
	_, err := c.Exchange(fresh, packet.PubAck)
	must(t, err)
	check(t, "the stream", strings.Join(tr.contents(tr.stream), " "), "21.5 21.5 22 "+readings[0]+" 21.5")
	tr.awaitOnly("refused_messages")
}

func refuseNamelessDevice(t *testing.T, tr *trouble) {
	tr.open(jetstream.StreamConfig{MaxMsgSize: 60})
	c := mqttclient.Connect(t, tr.mqtt, mqttclient.Options{})
	large := mqttclient.Message(2, "NAMELESS_DEVICE/a", strings.Repeat("x", 70))
	large.ID = 1
	_, err := c.Exchange(large, packet.PubRec)
	do(t, err, c.Send(&packet.Packet{Type: packet.PubRel, ID: 1}))
	wantNoResponse(t, c, packet.PubComp)
	tr.await("refused_messages", "has refused 1 message because of max_msg_size")
	tr.await("refused_device", "QoS 2 can then lose its other messages in flight")
}

func TestGatewayAndBrokerReachEachOtherOverALink(t *testing.T) {
	tier.Long(t)
	linkEnds(t, holdfastEnd(1, (*cluster).startAtLevel7), brokerEnd)
}
