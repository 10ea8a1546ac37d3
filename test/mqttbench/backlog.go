package main

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/internal/benchmark/must"
	"holdfast/test/servers"
)

// backlog is a load of messages for absent sessions with one filter.
type backlog struct{ sessions, messages int }

const backlogTopics = 1000

// rate measures the publishes.
func (b backlog) rate(t *turn) measurement {
	b.leave(t)
	m := b.publish(t)
	b.fetch(t)
	return m
}

// memory measures the live heap that each waiting message adds, and the processor time of its publish.
func (b backlog) memory(t *turn) measurement {
	b.leave(t)
	before := t.heapBytes()
	m := b.publish(t)
	t.Sleep(2 * t.Length) // an idle node returns its buffers
	m.figure = float64(t.heapBytes()-before) / float64(b.messages/t.scale)
	b.fetch(t)
	return m
}

func (b backlog) leave(t *turn) {
	t.eachDevice(b.sessions, func(id string) { t.leave(id, "bench/#") })
	t.Sleep(t.Length) // the checkpoint of the sessions is no cost of a publish
}

func (b backlog) publish(t *turn) measurement {
	c := t.connect(t.address(0), "publisher", false)
	defer t.profile()()
	stop, count, numbered := t.stopwatch(), b.messages/t.scale, bytes.Clone(payload)
	must.Do(c.publishAll(count, func(n int) packet.Packet {
		binary.BigEndian.PutUint64(numbered, uint64(n))
		return packet.Packet{Topic: fmt.Sprint("bench/", n%backlogTopics), Payload: numbered}
	}))
	return stop(count)
}

// fetch checks that up to ten of the sessions get all messages in order.
func (b backlog) fetch(t *turn) {
	sessions := t.scaled(b.sessions)
	for i := 0; i < sessions; i += (sessions + 9) / 10 {
		c := t.connect(t.address(0), deviceID(i), true)
		for n := range b.messages / t.scale {
			must.Do(c.receive())
			if binary.BigEndian.Uint64(c.last.Payload) != uint64(n) {
				must.Fail("session %d has lost message %d", i, n)
			}
		}
	}
}

// heapBytes returns the heap of Holdfast's leader after a garbage collection.
func (t *turn) heapBytes() (live int) {
	_, body, err := servers.Fetch(t.leader().MonitorURL("/debug/pprof/heap?debug=1&gc=1"), timeout)
	must.Do(err)
	_, figure, _ := bytes.Cut(body, []byte("# HeapAlloc = "))
	must.Get(fmt.Sscan(string(figure), &live))
	return live
}
