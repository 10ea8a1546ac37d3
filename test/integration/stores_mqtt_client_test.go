package integration

import (
	"bufio"
	"encoding/binary"
	"io"
	"net"
	"testing"
	"time"
)

// More packets of MQTT, and the flag of a clean session.
const (
	mqttReceived = 0x50
	mqttRelease  = 0x62
	mqttComplete = 0x70
	mqttClean    = 0x02
)

// mqttClient writes the bytes of MQTT 3.1.1 itself, for the kept stores. Other tests use package mqttclient.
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
