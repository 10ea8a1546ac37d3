package main

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"net/url"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers"
)

// backlog is a load of messages for absent sessions with one filter.
type backlog struct{ sessions, messages int }

const backlogTopics = 1000

// rate measures the publishes.
func (b backlog) rate(t *turn) (measurement, error) {
	b.leave(t)
	m, err := b.publish(t)
	if err != nil {
		return m, err
	}
	return m, b.fetch(t)
}

// memory measures the live heap that each waiting message adds, and the processor time of its publish.
func (b backlog) memory(t *turn) (measurement, error) {
	b.leave(t)
	before, errBefore := t.heapBytes()
	m, err := b.publish(t)
	servers.Wait(t.ctx, 2*t.length) // an idle node returns its buffers
	after, errAfter := t.heapBytes()
	if err := cmp.Or(errBefore, err, errAfter); err != nil {
		return m, err
	}
	m.figure = float64(after-before) / float64(b.messages/t.scale)
	return m, b.fetch(t)
}

func (b backlog) leave(t *turn) {
	t.inParallel(max(b.sessions/t.scale, 1), 64, func(i int) error {
		c, err := t.connect(t.address(0), fmt.Sprint("device", i), true)
		if err != nil {
			return err
		}
		defer c.conn.Close()
		return c.subscribe("bench/#", 1)
	})
	servers.Wait(t.ctx, t.length) // the checkpoint of the sessions is no cost of a publish
}

func (b backlog) publish(t *turn) (measurement, error) {
	c, err := t.connect(t.address(0), "publisher", false)
	if err != nil {
		return measurement{}, err
	}
	defer t.profile()()
	stop, count, numbered := t.stopwatch(), b.messages/t.scale, bytes.Clone(payload)
	err = c.publishAll(count, func(n int) packet.Packet {
		binary.BigEndian.PutUint64(numbered, uint64(n))
		return packet.Packet{Topic: fmt.Sprint("bench/", n%backlogTopics), Payload: numbered}
	})
	return stop(count), err
}

// fetch checks that up to ten of the sessions get all messages in order.
func (b backlog) fetch(t *turn) error {
	sessions := max(b.sessions/t.scale, 1)
	for i := 0; i < sessions; i += (sessions + 9) / 10 {
		c, err := t.connect(t.address(0), fmt.Sprint("device", i), true)
		for n := 0; n < b.messages/t.scale && err == nil; n++ {
			err = c.receive()
			if err == nil && binary.BigEndian.Uint64(c.last.Payload) != uint64(n) {
				err = fmt.Errorf("session %d has lost message %d", i, n)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// heapBytes returns the heap of Holdfast's leader after a garbage collection.
func (t *turn) heapBytes() (live int, err error) {
	query := url.Values{"gc": {"1"}, "debug": {"1"}}
	_, body, err := servers.Fetch(t.nodes[0].MonitorURL("/debug/pprof/heap?"+query.Encode()), timeout)
	if err != nil {
		return 0, err
	}
	_, figure, _ := bytes.Cut(body, []byte("# HeapAlloc = "))
	_, err = fmt.Sscan(string(figure), &live)
	return live, err
}
