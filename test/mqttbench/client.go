package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/internal/benchmark/must"
)

const version = packet.V311

var errRefused = errors.New("refused")

// client is a connection that costs little, because it shares the processors with the server. Unlike package mqttclient, it
// writes only when it has read all that has arrived, and allocates no packet. One goroutine uses it at a time.
type client struct {
	conn     net.Conn
	in, rest []byte
	out      []byte
	last     packet.Packet
}

// connect returns a client that has its CONNACK. The end of the turn closes it.
func (t *turn) connect(address, id string, persistent bool) *client {
	return must.Get(t.tryConnect(address, id, persistent))
}

func (t *turn) tryConnect(address, id string, persistent bool) (*client, error) {
	conn, err := t.dialer.DialContext(t.Ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	if t.tls != nil {
		conn = tls.Client(conn, t.tls)
	}
	return t.logIn(conn, id, persistent)
}

func (t *turn) probe(address string) error {
	_, err := t.tryConnect(address, "probe", false)
	return err
}

func (t *turn) logIn(conn net.Conn, id string, persistent bool) (*client, error) {
	context.AfterFunc(t.Ctx, func() { conn.Close() })
	c := &client{conn: conn}
	c.send(&packet.Packet{Type: packet.Connect, Login: &packet.Login{Version: version, ClientID: id, CleanStart: !persistent}})
	p, err := c.expect(packet.ConnAck)
	if err == nil && p.Reason.Failed() {
		err = fmt.Errorf("connect: %w: %v", errRefused, p.Reason)
	}
	return c, err
}

func (c *client) send(p *packet.Packet) { c.out = packet.Append(c.out, version, p) }

func (c *client) flush() (err error) {
	if len(c.out) > 0 {
		_, err = c.conn.Write(c.out)
		c.out = c.out[:0]
	}
	return err
}

// next returns the next packet, which is valid until the next call.
func (c *client) next() (*packet.Packet, error) {
	for {
		total, err := packet.Length(c.rest)
		if err != nil {
			return nil, err
		}
		if total > 0 && total <= len(c.rest) {
			raw := c.rest[:total]
			c.rest = c.rest[total:]
			return &c.last, packet.Decode(version, raw, &c.last)
		}
		if err := c.fill(); err != nil {
			return nil, err
		}
	}
}

func (c *client) fill() error {
	const firstBytes, mostBytes = 256, 64 << 10
	if err := c.flush(); err != nil {
		return err
	}
	if len(c.in) == cap(c.in) && (cap(c.in) < mostBytes || len(c.rest) == cap(c.in)) {
		c.in = make([]byte, 0, max(4*cap(c.in), firstBytes))
	}
	kept := copy(c.in[:cap(c.in)], c.rest)
	n, err := c.conn.Read(c.in[kept:cap(c.in)])
	c.in = c.in[:kept+n]
	c.rest = c.in
	return err
}

func (c *client) expect(want packet.Type) (*packet.Packet, error) {
	p, err := c.next()
	if err == nil && p.Type != want {
		err = fmt.Errorf("got a %v instead of a %v", p.Type, want)
	}
	return p, err
}

func (c *client) subscribe(qos byte, filters ...string) error {
	request := &packet.Packet{Type: packet.Subscribe, ID: 1}
	for _, filter := range filters {
		request.Filters = append(request.Filters, packet.Filter{Filter: filter, QoS: qos})
	}
	c.send(request)
	p, err := c.expect(packet.SubAck)
	if err != nil {
		return err
	}
	for _, reason := range p.Reasons {
		if reason != packet.Reason(qos) {
			return fmt.Errorf("subscribe: %w: %v", errRefused, reason)
		}
	}
	return nil
}

// series returns the topic, the payload and the retain flag of the message with a number.
type series func(n int) packet.Packet

// publishAll returns when so many messages with QoS 1 have their acks.
func (c *client) publishAll(count int, messages series) (err error) {
	const inFlight = 200
	for n := 0; n < count+inFlight && err == nil; n++ {
		if n < count {
			p := messages(n)
			p.Type, p.QoS, p.ID = packet.Publish, 1, uint16(n%60_000+1)
			c.send(&p)
		}
		if n >= inFlight {
			err = c.awaitAck()
		}
	}
	return err
}

// receive returns when a message has arrived. It responds to the packets on the way.
func (c *client) receive() error {
	for {
		p, err := c.next()
		switch {
		case err != nil:
			return err
		case p.Type == packet.PubRel:
			c.send(&packet.Packet{Type: packet.PubComp, ID: p.ID})
			continue
		case p.QoS == 1:
			c.send(&packet.Packet{Type: packet.PubAck, ID: p.ID})
		case p.QoS == 2:
			c.send(&packet.Packet{Type: packet.PubRec, ID: p.ID})
		}
		return nil
	}
}

// awaitAck returns when one publish is complete.
func (c *client) awaitAck() error {
	for {
		p, err := c.next()
		if err != nil || p.Type != packet.PubRec {
			return err
		}
		c.send(&packet.Packet{Type: packet.PubRel, ID: p.ID})
	}
}
