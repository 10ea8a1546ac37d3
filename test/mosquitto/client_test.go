package mosquitto

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"testing"
	"time"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers"
	"holdfast/test/servers/mqttclient"
)

// client records what one client ID gets from one broker. It acknowledges messages only when it is told to.
type client struct {
	t       *testing.T
	address string
	version packet.Version
	conn    *mqttclient.Conn
	socket  *net.TCPConn // for bytes that the codec does not write, and to close one direction

	responses []string
	messages  []packet.Packet // since the last call of received
	open      []packet.Packet // the messages with QoS 1 or 2 that it has not acknowledged
	released  []uint16        // the packet IDs that wait for its PUBCOMP
}

func (c *client) dial() {
	socket, err := net.Dial("tcp", c.address)
	must(c.t, err)
	c.socket, c.conn = socket.(*net.TCPConn), mqttclient.Over(socket, c.version)
	c.t.Cleanup(c.conn.Close)
}

func (c *client) send(p packet.Packet) { must(c.t, c.conn.Send(&p)) }

func (c *client) read() packet.Packet {
	p, err := c.conn.Read()
	if err != nil {
		c.t.Fatalf("read from %s: %v; the client has received %v", c.address, err, c.received())
	}
	return *p
}

// await reads up to a packet of that type, and notes all that it reads.
func (c *client) await(wanted packet.Type) {
	for {
		p := c.read()
		c.note(p)
		if p.Type == wanted {
			return
		}
	}
}

// note leaves out what a broker may choose; see differences.md.
func (c *client) note(p packet.Packet) {
	if p.Reason == packet.NoMatchingSubscribers {
		p.Reason = packet.Success
	}
	switch p.Type {
	case packet.PingResp:
	case packet.Publish:
		c.messages = append(c.messages, p)
		if p.QoS > 0 {
			c.open = append(c.open, p)
		}
	case packet.PubRel:
		c.released = append(c.released, p.ID)
		c.responses = append(c.responses, fmt.Sprintf("PUBREL %v", p.Reason))
	default:
		c.responses = append(c.responses, fmt.Sprintf("%v id=%d %v %d session=%t", p.Type, p.ID, p.Reason, p.Reasons, p.SessionPresent && c.version > packet.V31))
	}
}

func (c *client) request(p packet.Packet, response packet.Type) {
	c.send(p)
	c.await(response)
}

func (c *client) ping() { c.request(packet.Packet{Type: packet.PingReq}, packet.PingResp) }

// connect leaves an earlier connection open, so that the broker has to end it.
func (c *client) connect(p packet.Packet) {
	old := c.socket
	c.dial()
	c.open = nil
	c.released = nil
	c.request(p, packet.ConnAck)
	if old != nil {
		c.awaitEnd(old)
	}
}

// hangUp returns when the broker has seen the end of the connection.
func (c *client) hangUp() {
	must(c.t, c.socket.CloseWrite())
	c.awaitEnd(c.socket)
	c.socket = nil
}

func (c *client) awaitEnd(conn net.Conn) {
	must(c.t, conn.SetReadDeadline(time.Now().Add(servers.Timeout)))
	_, err := io.Copy(io.Discard, conn)
	must(c.t, errors.Join(err, conn.Close()))
}

// acknowledge responds to all open messages. Unless it completes them, those with QoS 2 stay behind their PUBREL.
func (c *client) acknowledge(completes bool) {
	open := c.open
	c.open = nil
	for _, p := range open {
		if p.QoS == 1 {
			c.send(packet.Packet{Type: packet.PubAck, ID: p.ID})
		} else {
			c.request(packet.Packet{Type: packet.PubRec, ID: p.ID}, packet.PubRel)
		}
	}
	if completes {
		for _, id := range c.released {
			c.send(packet.Packet{Type: packet.PubComp, ID: id})
		}
		c.released = nil
	}
}

// received returns and forgets what the client has received. MQTT orders only the messages of one topic, QoS and subscription.
func (c *client) received() []string {
	key := func(p packet.Packet) []byte {
		return fmt.Append(append([]byte(p.Topic), 0, p.QoS), cmp.Or(p.Properties, &packet.Properties{}).SubscriptionIDs)
	}
	slices.SortStableFunc(c.messages, func(a, b packet.Packet) int { return slices.Compare(key(a), key(b)) })
	all := c.responses
	for _, p := range c.messages {
		all = append(all, fmt.Sprintf("PUBLISH %s %q qos=%d retain=%t dup=%t %s", p.Topic, p.Payload, p.QoS, p.Retain, p.Duplicate, c.describe(p.Properties)))
	}
	c.responses = nil
	c.messages = nil
	return all
}

func (c *client) describe(p *packet.Properties) []byte {
	if p == nil {
		return nil
	}
	expires := p.MessageExpiry != nil // the rest of the time depends on the clock
	text, err := json.Marshal([]any{p.PayloadFormat, expires, p.ContentType, p.ResponseTopic, p.CorrelationData, p.SubscriptionIDs, p.TopicAlias, p.User})
	must(c.t, err)
	return text
}
