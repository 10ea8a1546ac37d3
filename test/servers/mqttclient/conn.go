// Package mqttclient is the MQTT client of the tests, for every version of the protocol.
//
// [Conn] returns errors, for tests that expect failures. [Client] ends its test instead. Neither reconnects, and
// neither keeps a session's state.
package mqttclient

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers"
)

// Options say how to connect. The zero value is an anonymous client of MQTT 3.1.1 with a clean session.
type Options struct {
	Version        packet.Version
	ID             string
	Persistent     bool // the session outlasts the connection; in MQTT 5, by a day
	User, Password string
	KeepAlive      uint16 // seconds; the client sends no pings of its own
	ReceiveMaximum uint16 // only in MQTT 5; 0 for the default
	Will           *packet.Will
	// Dial opens the connection, such as one with TLS; nil: TCP.
	Dial func(address string) (net.Conn, error)
}

// Refusal is a response with a reason code that stands for a failure.
type Refusal struct{ Reason packet.Reason }

func (r Refusal) Error() string {
	return fmt.Sprintf("refused with the reason code %#x", byte(r.Reason))
}

// Conn is a connection. One goroutine uses it at a time, but any may close it.
type Conn struct {
	SessionPresent bool

	socket  net.Conn
	version packet.Version
	lastID  uint16
	unread  []byte
	waiting []*packet.Packet // have arrived while a call waited for another type
	closing sync.Once
}

// Dial connects and logs in.
func Dial(address string, o Options) (*Conn, error) {
	if o.Dial == nil {
		o.Dial = func(address string) (net.Conn, error) { return net.DialTimeout("tcp", address, servers.Timeout) }
	}
	socket, err := o.Dial(address)
	if err != nil {
		return nil, err
	}
	c := Over(socket, cmp.Or(o.Version, packet.V311))
	connect := &packet.Packet{Type: packet.Connect, Login: &packet.Login{
		Version: c.version, ClientID: o.ID, CleanStart: !o.Persistent, KeepAlive: o.KeepAlive, Will: o.Will,
		HasUser: o.User != "", User: o.User, HasPassword: o.Password != "", Password: []byte(o.Password),
	}}
	connect.Properties = &packet.Properties{ReceiveMaximum: o.ReceiveMaximum}
	if o.Persistent {
		connect.Properties.SessionExpiry = new(uint32(24 * 60 * 60))
	}
	response, err := c.Exchange(connect, packet.ConnAck)
	if err != nil {
		c.Close()
		return nil, err
	}
	c.SessionPresent = response.SessionPresent
	return c, nil
}

// Over uses an open socket, and sends nothing. It is for a test that makes its own CONNECT.
func Over(socket net.Conn, version packet.Version) *Conn {
	return &Conn{socket: socket, version: version}
}

// Close ends the connection without a DISCONNECT.
func (c *Conn) Close() { c.closing.Do(func() { _ = c.socket.Close() }) }

// Send sends packets in one write.
func (c *Conn) Send(packets ...*packet.Packet) error {
	var raw []byte
	for _, p := range packets {
		raw = packet.Append(raw, c.version, p)
	}
	_ = c.socket.SetWriteDeadline(time.Now().Add(servers.Timeout)) // the write reports a closed connection
	_, err := c.socket.Write(raw)
	return err
}

// Next returns the oldest packet that has one of the types, and keeps the others for later calls. A DISCONNECT
// from the server gives a Refusal.
func (c *Conn) Next(types ...packet.Type) (*packet.Packet, error) {
	if at := slices.IndexFunc(c.waiting, func(p *packet.Packet) bool { return slices.Contains(types, p.Type) }); at >= 0 {
		p := c.waiting[at]
		c.waiting = slices.Delete(c.waiting, at, at+1)
		return p, nil
	}
	_ = c.socket.SetReadDeadline(time.Now().Add(servers.Timeout)) // the read reports a closed connection
	for {
		p, err := c.read()
		switch {
		case err != nil:
			return nil, err
		case slices.Contains(types, p.Type):
			return p, nil
		case p.Type == packet.Disconnect:
			return nil, Refusal{p.Reason}
		}
		c.waiting = append(c.waiting, p)
	}
}

// Read returns the oldest packet of any type, for a test that checks their order. If the codec refuses a packet,
// Read returns the fields that it has decoded together with the error.
func (c *Conn) Read() (*packet.Packet, error) {
	if len(c.waiting) > 0 {
		return c.Next(c.waiting[0].Type)
	}
	_ = c.socket.SetReadDeadline(time.Now().Add(servers.Timeout)) // the read reports a closed connection
	return c.read()
}

func (c *Conn) read() (*packet.Packet, error) {
	for {
		total, err := packet.Length(c.unread)
		if err != nil {
			return nil, err
		}
		if total > 0 && total <= len(c.unread) {
			raw, p := c.unread[:total:total], &packet.Packet{}
			c.unread = c.unread[total:]
			return p, packet.Decode(c.version, raw, p)
		}
		c.unread = slices.Grow(c.unread, os.Getpagesize())
		count, err := c.socket.Read(c.unread[len(c.unread):cap(c.unread)])
		c.unread = c.unread[:len(c.unread)+count]
		if count == 0 && err != nil {
			return nil, err
		}
	}
}

// Exchange sends a packet, and returns its response.
func (c *Conn) Exchange(p *packet.Packet, want packet.Type) (*packet.Packet, error) {
	if err := c.Send(p); err != nil {
		return nil, err
	}
	response, err := c.Next(want)
	switch {
	case err != nil:
		return nil, err
	case response.ID != p.ID:
		return nil, fmt.Errorf("the response has the packet ID %d, want %d", response.ID, p.ID)
	case response.Reason.Failed():
		return nil, Refusal{response.Reason}
	}
	return response, nil
}

func (c *Conn) nextID() uint16 {
	c.lastID = max(c.lastID+1, 1)
	return c.lastID
}

// Message returns a PUBLISH.
func Message(qos byte, topic, payload string) *packet.Packet {
	return &packet.Packet{Type: packet.Publish, QoS: qos, Topic: topic, Payload: []byte(payload)}
}

// Retained returns a PUBLISH with the retain flag.
func Retained(qos byte, topic, payload string) *packet.Packet {
	p := Message(qos, topic, payload)
	p.Retain = true
	return p
}

// Publish gives a message its packet ID, and returns when the exchange for its QoS is complete.
func (c *Conn) Publish(p *packet.Packet) error {
	if p.QoS == 0 {
		return c.Send(p)
	}
	p.ID = c.nextID()
	if p.QoS == 1 {
		_, err := c.Exchange(p, packet.PubAck)
		return err
	}
	if _, err := c.Exchange(p, packet.PubRec); err != nil {
		return err
	}
	_, err := c.Exchange(&packet.Packet{Type: packet.PubRel, ID: p.ID}, packet.PubComp)
	return err
}

// Subscribe fails unless each filter is granted with the QoS.
func (c *Conn) Subscribe(qos byte, filters ...string) error {
	p := &packet.Packet{Type: packet.Subscribe, ID: c.nextID()}
	for _, filter := range filters {
		p.Filters = append(p.Filters, packet.Filter{Filter: filter, QoS: qos})
	}
	response, err := c.Exchange(p, packet.SubAck)
	if err != nil {
		return err
	}
	if len(response.Reasons) != len(filters) {
		return fmt.Errorf("the SUBACK has %d reason codes, want %d", len(response.Reasons), len(filters))
	}
	for i, reason := range response.Reasons {
		if reason != packet.Reason(qos) {
			return fmt.Errorf("the filter %s: %w", filters[i], Refusal{reason})
		}
	}
	return nil
}

// Receive returns the next message, and acknowledges it. It also completes earlier messages with QoS 2.
func (c *Conn) Receive() (*packet.Packet, error) {
	for {
		p, err := c.Next(packet.Publish, packet.PubRel)
		switch {
		case err != nil:
			return nil, err
		case p.Type == packet.PubRel:
			if err := c.Send(&packet.Packet{Type: packet.PubComp, ID: p.ID}); err != nil {
				return nil, err
			}
		case p.QoS == 1:
			return p, c.Send(&packet.Packet{Type: packet.PubAck, ID: p.ID})
		case p.QoS == 2:
			return p, c.Send(&packet.Packet{Type: packet.PubRec, ID: p.ID})
		default:
			return p, nil
		}
	}
}

// Ping returns when the server has read everything that was sent before.
func (c *Conn) Ping() error {
	_, err := c.Exchange(&packet.Packet{Type: packet.PingReq}, packet.PingResp)
	return err
}
