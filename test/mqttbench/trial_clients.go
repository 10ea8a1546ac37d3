package main

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"holdfast/internal/mqtt/packet"
)

// check ends the trial at an error, and reports whether it goes on. After its end, all clients fail at once.
func (t *trial) check(err error) bool {
	if err != nil {
		t.fail(err)
	}
	return t.ctx.Err() == nil
}

func (t *trial) scaled(count int) int { return max(count/t.scale, 1) }

// join connects a persistent session, and subscribes with one packet.
func (t *trial) join(id string, filters ...string) (*client, error) {
	c, err := t.connect(t.address(0), id, true)
	if err == nil {
		err = c.subscribeAll(filters, 1)
	}
	if err != nil {
		return nil, fmt.Errorf("client %s: %w", id, err)
	}
	return c, nil
}

// awaitSession connects a persistent session once its node serves. The result may be nil if the trial has ended.
func (t *trial) awaitSession(address, id string) (c *client) {
	t.await(func() (err error) {
		c, err = t.connect(address, id, true)
		return err
	})
	return c
}

// leave is join for a client that crashes after its SUBACK.
func (t *trial) leave(id string, filters ...string) {
	if c, err := t.join(id, filters...); t.check(err) {
		c.conn.Close()
	}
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
	c, err := t.connect(address, "publisher", false)
	if err == nil {
		err = c.publishAll(count, messages)
	}
	if err != nil {
		t.fail(fmt.Errorf("publish on %s: %w", messages(0).Topic, err))
	}
}

// fetch resumes a session that subscribes to a topic, and counts the messages that have waited for it.
func (t *trial) fetch(id, topic string) int {
	t.publish(t.address(0), 1, endOn(topic))
	c, err := t.connect(t.address(0), id, true)
	if !t.check(err) {
		return 0
	}
	return t.countToEnd(c)
}

// countToEnd counts each number once, so that a duplicate hides no loss.
func (t *trial) countToEnd(c *client) int {
	seen := map[uint64]bool{}
	for t.check(c.receive()) && len(c.last.Payload) > 0 {
		seen[binary.BigEndian.Uint64(c.last.Payload)] = true
	}
	return len(seen)
}
