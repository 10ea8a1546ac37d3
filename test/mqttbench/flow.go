package main

import (
	"fmt"
	"sync/atomic"
	"time"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/internal/benchmark/must"
)

var payload = make([]byte, 100)

// maxAhead is how many messages the publishers together may be ahead of the average subscriber. Nothing else slows a
// publisher with QoS 0, and a broker would drop its messages.
const maxAhead = 4096

// flow is a load of publishers and subscribers.
type flow struct {
	qos                     byte
	publishers, subscribers int
	inFlight                int // of each publisher; with QoS 0, the messages of one write
}

func (f flow) run(t *turn) measurement {
	var sent, received atomic.Int64
	t.Parallel(f.subscribers, 16, func(i int) {
		c := t.connect(t.address(i), fmt.Sprint("sub", i), true)
		must.Do(c.subscribe(f.qos, "bench/#"))
		go func() {
			for c.receive() == nil {
				received.Add(1)
			}
		}()
	})
	publishers := make([]*client, f.publishers)
	t.Parallel(f.publishers, 16, func(i int) { publishers[i] = t.connect(t.address(i), fmt.Sprint("pub", i), false) })
	// awaitSubscribers returns when they are at most so many messages behind.
	awaitSubscribers := func(behind int64) {
		for sent.Load()-received.Load()/int64(f.subscribers) > behind && t.Ctx.Err() == nil {
			time.Sleep(time.Millisecond)
		}
	}
	// Even the shortest turn may send so many, so they scale too. But the publishers' unwritten messages must fit.
	ahead := min(maxAhead/t.scale+f.publishers*f.inFlight, maxAhead)
	defer t.profile()()
	stop, end := t.stopwatch(), time.Now().Add(t.Length)
	t.Parallel(f.publishers, f.publishers, func(i int) {
		hasSent := false // a pause of the machine must not leave a short turn without a message
		f.publish(publishers[i], fmt.Sprint("bench/", i), func() bool {
			awaitSubscribers(int64(ahead))
			if hasSent && time.Now().After(end) {
				return false
			}
			hasSent = true
			sent.Add(1)
			return true
		})
	})
	awaitSubscribers(0)
	if got, want := received.Load(), sent.Load()*int64(f.subscribers); got != want {
		must.Fail("the subscribers have got %d messages instead of %d", got, want)
	}
	return stop(int(received.Load()))
}

// publish sends messages while more returns true.
func (f flow) publish(c *client, topic string, more func() bool) {
	p := packet.Packet{Type: packet.Publish, Topic: topic, Payload: payload, QoS: f.qos}
	for n := 1; more(); n++ {
		p.ID = uint16(n%60_000+1) * uint16(min(f.qos, 1))
		c.send(&p)
		switch {
		case f.qos == 0 && n%f.inFlight == 0:
			must.Do(c.flush())
		case f.qos > 0 && n >= f.inFlight:
			must.Do(c.awaitAck())
		}
	}
	must.Do(c.flush())
}
