package main

import (
	"bytes"
	"encoding/binary"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/internal/benchmark/must"
)

func (t *turn) scaled(count int) int { return max(count/t.scale, 1) }

func (t *turn) eachDevice(count int, do func(id string)) {
	t.Parallel(t.scaled(count), clientsAtOnce, func(i int) { do(deviceID(i)) })
}

// join connects a persistent session, and subscribes with one packet.
func (t *turn) join(id string, filters ...string) *client {
	c, err := t.tryConnect(t.address(0), id, true)
	if err == nil {
		err = c.subscribe(1, filters...)
	}
	if err != nil {
		must.Fail("client %s: %w", id, err)
	}
	return c
}

// leave is join for a client that crashes after its SUBACK.
func (t *turn) leave(id string, filters ...string) { t.join(id, filters...).conn.Close() }

// await repeats an attempt as a client does that waits for its node.
func (t *trial) await(attempt func() error) { t.Await(fleetTimeout, 10*pollInterval, attempt) }

// awaitSession connects a persistent session once its node serves.
func (t *trial) awaitSession(address, id string) (c *client) {
	t.await(func() (err error) {
		c, err = t.tryConnect(address, id, true)
		return err
	})
	return c
}

// on returns a series of numbered messages on one topic.
func on(topic string) series {
	return func(n int) packet.Packet {
		numbered := bytes.Clone(payload)
		binary.BigEndian.PutUint64(numbered, uint64(n))
		return packet.Packet{Topic: topic, Payload: numbered}
	}
}

// endOn returns empty messages, at which countToEnd stops. A full queue drops its oldest messages, so the end arrives.
func endOn(topic string) series {
	return func(int) packet.Packet { return packet.Packet{Topic: topic} }
}

func (t *trial) publish(address string, count int, messages series) {
	if err := t.connect(address, "publisher", false).publishAll(count, messages); err != nil {
		must.Fail("publish on %s: %w", messages(0).Topic, err)
	}
}

// fetch resumes a session that subscribes to a topic, and counts the messages that have waited for it.
func (t *trial) fetch(id, topic string) int {
	t.publish(t.address(0), 1, endOn(topic))
	return t.connect(t.address(0), id, true).countToEnd()
}

// countToEnd counts each number once, so that a duplicate hides no loss.
func (c *client) countToEnd() int {
	seen := map[uint64]bool{}
	for {
		must.Do(c.receive())
		if len(c.last.Payload) == 0 {
			return len(seen)
		}
		seen[binary.BigEndian.Uint64(c.last.Payload)] = true
	}
}
