package mqttclient

import (
	"errors"
	"os"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers"
)

// Client is a connection whose failures end its test. It is closed with the test.
type Client struct {
	*Conn
	owner servers.Owner
	id    string
}

// Connect connects and logs in.
func Connect(owner servers.Owner, address string, o Options) *Client {
	owner.Helper()
	conn, err := Dial(address, o)
	c := &Client{Conn: conn, owner: owner, id: o.ID}
	c.must("connect", err)
	owner.Cleanup(conn.Close)
	return c
}

func (c *Client) must(action string, err error) {
	c.owner.Helper()
	if err != nil {
		c.owner.Fatalf("MQTT client %q: %s: %v", c.id, action, err)
	}
}

// Publishes publishes a message that is not retained.
func (c *Client) Publishes(qos byte, topic, payload string) {
	c.owner.Helper()
	c.must("publish to "+topic, c.Publish(Message(qos, topic, payload)))
}

// Retains publishes a retained message with QoS 1.
func (c *Client) Retains(topic, payload string) {
	c.owner.Helper()
	c.must("retain "+topic, c.Publish(Retained(1, topic, payload)))
}

// Subscribes subscribes, and returns the client.
func (c *Client) Subscribes(qos byte, filters ...string) *Client {
	c.owner.Helper()
	c.must("subscribe", c.Subscribe(qos, filters...))
	return c
}

// Take returns the next message, and acknowledges it.
func (c *Client) Take() *packet.Packet {
	c.owner.Helper()
	p, err := c.Receive()
	c.must("receive", err)
	return p
}

// Gets checks the next messages. Each is given as its topic, a space and its payload.
func (c *Client) Gets(messages ...string) {
	c.owner.Helper()
	for _, want := range messages {
		p, err := c.Receive()
		c.must("receive "+want, err)
		if got := Text(p); got != want {
			c.owner.Fatalf("MQTT client %q got %q, want %q", c.id, got, want)
		}
	}
}

// Text returns a message's topic, a space and its payload.
func Text(p *packet.Packet) string { return p.Topic + " " + string(p.Payload) }

// Leaves sends a DISCONNECT, and waits until the server has closed the connection.
func (c *Client) Leaves() {
	c.owner.Helper()
	c.must("disconnect", c.Send(&packet.Packet{Type: packet.Disconnect}))
	c.Ends()
}

// Ends waits until the server ends the connection, and returns how it did so.
func (c *Client) Ends() error {
	c.owner.Helper()
	_, err := c.Next()
	if errors.Is(err, os.ErrDeadlineExceeded) {
		c.must("wait for the end of the connection", err)
	}
	c.Close()
	return err
}
