package main

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"time"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/slowline"
)

// threeDays is the backlog of ten messages a second.
const threeDays = 3 * 24 * 60 * 60 * 10

// bridging is a backlog that a bridge collects while its line is cut, and then sends.
type bridging struct {
	messages, kbit int
	roundTrip      time.Duration
}

// openLine returns the function that closes it.
func (t *turn) openLine() (_ func(), err error) {
	t.farSide, err = net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	t.line, err = slowline.Open("127.0.0.1", t.farSide.Addr().String(), t.load.bridge.kbit, t.load.bridge.roundTrip)
	if err != nil {
		return nil, errors.Join(err, t.farSide.Close())
	}
	t.line.Cut()
	return func() {
		t.farSide.Close()
		t.line.Close()
	}, nil
}

const (
	holdfastBridge = `[mqtt]
max_queued_mb = 1024
[[mqtt.bridge]]
name = "far"
addresses = [%q]
no_tls = true
protocol = "3.1.1"
keep_alive = "5s"
out = ["bench/#"]
`
	mosquittoBridge = `max_queued_messages 0
connection far
address %s
try_private false
notifications false
bridge_attempt_unsubscribe false
restart_timeout 1
topic bench/# out 1`
)

// keptByBridge measures the resident memory with the whole backlog, in MiB.
func keptByBridge(t *turn) (measurement, error) {
	_, err := backlog{messages: t.load.bridge.messages}.publish(t)
	resident, errResident := t.residentBytes()
	if err := cmp.Or(err, errResident); err != nil {
		return measurement{}, err
	}
	_, err = t.receiveBacklog()
	return measurement{figure: float64(resident) / (1 << 20)}, err
}

// drainBridge measures the messages a second, or on a slow line the percentage of it that they use.
func drainBridge(t *turn) (measurement, error) {
	if _, err := (backlog{messages: t.load.bridge.messages}).publish(t); err != nil {
		return measurement{}, err
	}
	return t.receiveBacklog()
}

// arrivals checks the numbers of the messages that reach the far broker.
type arrivals struct {
	hasArrived []bool // by number
	count      int
	isOrdered  bool
}

func (a *arrivals) add(number uint64) error {
	switch {
	case number >= uint64(len(a.hasArrived)):
		return fmt.Errorf("the bridge has sent message %d, which nobody has published", number)
	case a.hasArrived[number]:
		return fmt.Errorf("the bridge has repeated message %d", number)
	case a.isOrdered && number != uint64(a.count):
		return fmt.Errorf("the bridge has sent message %d instead of %d", number, a.count)
	}
	a.hasArrived[number] = true
	a.count++
	return nil
}

// receiveBacklog is the far broker. It fails unless one connection brings each message once, and from Holdfast also in order.
// In Mosquitto, a message that is published during an attempt to connect overtakes the backlog.
func (t *turn) receiveBacklog() (m measurement, err error) {
	t.line.Mend()
	conn, err := t.farSide.Accept()
	if err != nil {
		return m, err
	}
	defer conn.Close()
	c, b, bytes := &client{conn: conn}, t.load.bridge, 0
	stop, count := t.stopwatch(), b.messages/t.scale
	received := arrivals{hasArrived: make([]bool, count), isOrdered: len(t.nodes) > 0}
	for received.count < count {
		switch p, err := c.next(); {
		case err != nil:
			return m, fmt.Errorf("the bridge has left after %d messages: %w", received.count, err)
		case p.Type == packet.Connect:
			c.send(&packet.Packet{Type: packet.ConnAck})
			stop = t.stopwatch()
		case p.Type == packet.PingReq:
			c.send(&packet.Packet{Type: packet.PingResp})
		case p.Type != packet.Publish:
			return m, fmt.Errorf("the bridge has sent a %v after %d messages", p.Type, received.count)
		default:
			if err := received.add(binary.BigEndian.Uint64(p.Payload)); err != nil {
				return m, err
			}
			c.send(&packet.Packet{Type: packet.PubAck, ID: p.ID})
			bytes += packet.Size(version, p)
		}
	}
	m = stop(count)
	if b.kbit > 0 {
		m = measurement{figure: 100 * m.figure * float64(bytes) / float64(count) / float64(b.kbit*125)}
	}
	return m, nil
}
