package main

import (
	"fmt"
	"sync/atomic"
	"time"

	"holdfast/internal/mqtt/packet"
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

func (f flow) run(t *turn) (measurement, error) {
	var sent, received atomic.Int64
	t.inParallel(f.subscribers, 16, func(i int) error {
		c, err := t.connect(t.address(i), fmt.Sprint("sub", i), true)
		if err != nil {
			return err
		}
		err = c.subscribe("bench/#", f.qos)
		go func() {
			for c.receive() == nil {
				received.Add(1)
			}
		}()
		return err
	})
	publishers := make([]*client, f.publishers)
	t.inParallel(f.publishers, 16, func(i int) (err error) {
		publishers[i], err = t.connect(t.address(i), fmt.Sprint("pub", i), false)
		return err
	})
	// awaitSubscribers returns when they are at most so many messages behind.
	awaitSubscribers := func(behind int64) {
		for sent.Load()-received.Load()/int64(f.subscribers) > behind && t.ctx.Err() == nil {
			time.Sleep(time.Millisecond)
		}
	}
	// Even the shortest turn may send so many, so they scale too. But the publishers' unwritten messages must fit.
	ahead := min(maxAhead/t.scale+f.publishers*f.inFlight, maxAhead)
	defer t.profile()()
	stop, end := t.stopwatch(), time.Now().Add(t.length)
	t.inParallel(f.publishers, f.publishers, func(i int) error {
		hasSent := false // a pause of the machine must not leave a short turn without a message
		return f.publish(publishers[i], fmt.Sprint("bench/", i), func() bool {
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
		return measurement{}, fmt.Errorf("the subscribers have got %d messages instead of %d", got, want)
	}
	return stop(int(received.Load())), nil
}

// publish sends messages while more returns true.
func (f flow) publish(c *client, topic string, more func() bool) (err error) {
	p := packet.Packet{Type: packet.Publish, Topic: topic, Payload: payload, QoS: f.qos}
	for n := 1; err == nil && more(); n++ {
		p.ID = uint16(n%60_000+1) * uint16(min(f.qos, 1))
		c.send(&p)
		switch {
		case f.qos == 0 && n%f.inFlight == 0:
			err = c.flush()
		case f.qos > 0 && n >= f.inFlight:
			err = c.awaitAck()
		}
	}
	if err != nil {
		return err
	}
	return c.flush()
}
