package integration

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/servers"
	"holdfast/test/tier"
)

// TestClientsOfMQTTAndWebSocket has every node listen for both, as a configuration of the
// NATS server may ask for. The streams in which the NATS server keeps sessions and messages
// of MQTT are like any others, so a session goes on at another node.
func TestClientsOfMQTTAndWebSocket(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	c := newCluster(t, 3)
	var mqtt, web []string
	for _, n := range c.nodes {
		for _, addresses := range []*[]string{&mqtt, &web} {
			address, err := servers.FreeAddress()
			if err != nil {
				t.Fatal(err)
			}
			*addresses = append(*addresses, address)
		}
		c.include = fmt.Sprintf("mqtt { listen: %q }\nwebsocket { listen: %q, no_tls: true }\n", mqtt[len(mqtt)-1], web[len(web)-1])
		n.configure(t, c)
		n.start(t)
	}
	c.waitReady(t)
	for _, n := range c.nodes {
		eventually(t, readyLimit, n.name+" does not answer", n.answers)
	}

	browser := withConnection(t, connect(t, "ws://"+web[1]))
	browser.create(jetstream.StreamConfig{Replicas: 3})
	browser.mustPublish(browser.subject("a"), "over WebSocket")

	reader := connectMQTT(t, mqtt[0], "reader")
	reader.subscribe("doors/+")
	writer := connectMQTT(t, mqtt[1], "writer")
	writer.publish(0, "doors/1", "open")
	reader.receive("doors/1", "open")
	if err := reader.conn.Close(); err != nil {
		t.Fatal(err)
	}
	writer.publish(0, "doors/2", "closed")
	writer.publish(mqttRetain, "windows/1", "kept")
	reader = connectMQTT(t, mqtt[2], "reader")
	reader.receive("doors/2", "closed")
	awaitRetained(t, c.nodes[2], len(c.nodes))
	reader.subscribe("windows/+")
	reader.receive("windows/1", "kept")
}

// A node that stops stores the wills of its MQTT clients, and does not wait five seconds for a
// JetStream that has gone.
func TestStopWithAnMQTTWill(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	address, err := servers.FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	c := newCluster(t, 1)
	n := c.nodes[0]
	c.include = fmt.Sprintf("mqtt { listen: %q }\n", address)
	n.configure(t, c)
	n.start(t)
	c.waitReady(t)
	const retainedWill = 0x2c // at least once
	connectMQTTWith(t, address, "sensor", retainedWill, mqttText("sensors/1")+mqttText("gone"))
	n.stop(t)
	if log := n.logSince(t, 0); contains(log, "Timed out waiting for MQTT clients") {
		t.Errorf("the stop waited for the client:\n%s", log)
	}

	n.start(t)
	c.waitReady(t)
	reader := connectMQTT(t, address, "reader")
	awaitRetained(t, n, 1)
	reader.subscribe("sensors/+")
	reader.receive("sensors/1", "gone")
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

// mqttClient is as much of an MQTT 3.1.1 client as a test needs.
type mqttClient struct {
	t    *testing.T
	conn net.Conn
	in   *bufio.Reader
}

// Packets of MQTT, with the flags that they have here.
const (
	mqttConnect    = 0x10
	mqttConnected  = 0x20
	mqttPublish    = 0x32 // at least once
	mqttRetain     = 0x01
	mqttAck        = 0x40
	mqttSubscribe  = 0x82
	mqttSubscribed = 0x90
)

// mqttText is a string as MQTT has it.
func mqttText(s string) string { return string(binary.BigEndian.AppendUint16(nil, uint16(len(s)))) + s }

// connectMQTT connects as a client whose session is kept.
func connectMQTT(t *testing.T, address, id string) *mqttClient {
	t.Helper()
	return connectMQTTWith(t, address, id, 0, "")
}

// connectMQTTWith connects with these flags. will is the encoded topic and payload of a will.
func connectMQTTWith(t *testing.T, address, id string, flags byte, will string) *mqttClient {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	c := &mqttClient{t: t, conn: conn, in: bufio.NewReader(conn)}
	c.send(mqttConnect, mqttText("MQTT")+string([]byte{4, flags, 0, 0})+mqttText(id)+will)
	if answer := c.await(mqttConnected); answer[1] != 0 {
		t.Fatalf("%s may not connect: %d", id, answer[1])
	}
	return c
}

func (c *mqttClient) send(kind byte, body string) {
	c.t.Helper()
	if _, err := c.conn.Write(append([]byte{kind, byte(len(body))}, body...)); err != nil {
		c.t.Fatal(err)
	}
}

// await reads the next packet, which has to be of that kind but for its flags.
func (c *mqttClient) await(kind byte) string {
	c.t.Helper()
	if err := c.conn.SetReadDeadline(time.Now().Add(readyLimit)); err != nil {
		c.t.Fatal(err)
	}
	header := make([]byte, 2)
	if _, err := io.ReadFull(c.in, header); err != nil {
		c.t.Fatalf("wait for a packet %#x: %v", kind, err)
	}
	body := make([]byte, header[1])
	if _, err := io.ReadFull(c.in, body); err != nil || header[0]&0xf0 != kind&0xf0 {
		c.t.Fatalf("got a packet %#x %q, %v; want %#x", header[0], body, err, kind)
	}
	return string(body)
}

// subscribe asks for every message at least once.
func (c *mqttClient) subscribe(filter string) {
	c.t.Helper()
	c.send(mqttSubscribe, "\x00\x01"+mqttText(filter)+"\x01")
	if answer := c.await(mqttSubscribed); answer != "\x00\x01\x01" {
		c.t.Fatalf("the subscription to %s is answered %q", filter, answer)
	}
}

// publish returns when the message is acknowledged.
func (c *mqttClient) publish(flags byte, topic, payload string) {
	c.t.Helper()
	c.send(mqttPublish|flags, mqttText(topic)+"\x00\x01"+payload)
	c.await(mqttAck)
}

// receive waits for a message, and acknowledges it.
func (c *mqttClient) receive(topic, payload string) {
	c.t.Helper()
	m := c.await(mqttPublish)
	start := len(mqttText(topic))
	if m[:start] != mqttText(topic) || m[start+2:] != payload {
		c.t.Fatalf("got %q, want %s on %s", m, payload, topic)
	}
	c.send(mqttAck, m[start:start+2])
}

// The manual lists the repeat as a difference from JetStream, and a narrower filter as the remedy.
func TestOnlyAnMQTTFilterThatCoversInboxesSeesPulledMessages(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	address, err := servers.FreeAddress()
	must(t, err)
	n := newCluster(t, 1).configureAll(t, fmt.Sprintf("mqtt { listen: %q }\n", address), "").startFormed(t)
	c := newClient(t, n)
	stream := c.create(jetstream.StreamConfig{Name: "READINGS", Subjects: []string{"readings.>"}})
	worker := c.consumer(stream, jetstream.ConsumerConfig{Durable: "worker"})
	c.mustPublish("readings.a", "old")
	everything, narrow := connectMQTT(t, address, "everything"), connectMQTT(t, address, "narrow")
	everything.subscribe("#")
	narrow.subscribe("readings/#")
	c.fetch(worker, 1)
	c.mustPublish("readings.a", "new")
	check(t, "the first message of readings/#", narrow.await(mqttPublish), mqttText("readings/a")+"new")
	for m := ""; m != mqttText("readings/a")+"old"; {
		m = everything.await(mqttPublish)
		check(t, "# gets the new reading first", m == mqttText("readings/a")+"new", false)
	}
}
