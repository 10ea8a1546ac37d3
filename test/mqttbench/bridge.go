package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"time"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/internal/benchmark"
	"holdfast/test/internal/benchmark/must"
	"holdfast/test/slowline"
)

// threeDays is the backlog of ten messages a second.
const threeDays = 3 * 24 * 60 * 60 * 10

// bridging is a backlog that a bridge collects while its line is cut, and then sends.
type bridging struct {
	messages, kbit int
	roundTrip      time.Duration
}

// openLine opens a line that is cut.
func (t *turn) openLine() {
	t.farSide = must.Get(net.Listen("tcp", "127.0.0.1:0"))
	context.AfterFunc(t.Ctx, func() { t.farSide.Close() })
	t.line = must.Get(slowline.Open("127.0.0.1", t.farSide.Addr().String(), t.load.bridge.kbit, t.load.bridge.roundTrip))
	context.AfterFunc(t.Ctx, t.line.Close)
	t.line.Cut()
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
topic bench/# out 1
`
)

// keptByBridge measures the resident memory with the whole backlog.
func keptByBridge(t *turn) measurement {
	backlog{messages: t.load.bridge.messages}.publish(t)
	resident := t.residentBytes()
	t.receiveBacklog()
	return measurement{figure: resident}
}

// drainBridge measures the messages a second, or on a slow line the share of it that they use.
func drainBridge(t *turn) measurement {
	backlog{messages: t.load.bridge.messages}.publish(t)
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
func (t *turn) receiveBacklog() measurement {
	t.line.Mend()
	c, b, bytes := &client{conn: must.Get(t.farSide.Accept())}, t.load.bridge, 0
	defer c.conn.Close()
	stop, count := t.stopwatch(), b.messages/t.scale
	received := arrivals{hasArrived: make([]bool, count), isOrdered: t.cluster.Target == benchmark.Holdfast}
	for received.count < count {
		switch p, err := c.next(); {
		case err != nil:
			must.Fail("the bridge has left after %d messages: %w", received.count, err)
		case p.Type == packet.Connect:
			c.send(&packet.Packet{Type: packet.ConnAck})
			stop = t.stopwatch()
		case p.Type == packet.PingReq:
			c.send(&packet.Packet{Type: packet.PingResp})
		case p.Type != packet.Publish:
			must.Fail("the bridge has sent a %v after %d messages", p.Type, received.count)
		default:
			must.Do(received.add(binary.BigEndian.Uint64(p.Payload)))
			c.send(&packet.Packet{Type: packet.PubAck, ID: p.ID})
			bytes += packet.Size(version, p)
		}
	}
	m := stop(count)
	if b.kbit > 0 {
		m = measurement{figure: m.figure * float64(bytes) / float64(count) / float64(b.kbit*125)}
	}
	return m
}
