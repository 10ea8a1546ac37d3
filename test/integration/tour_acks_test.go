package integration

import (
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/servers"
)

var ackFeatures = []feature{
	{"ack explicit", ackExplicit},
	{"ack all", ackAll},
	{"ack none", ackNone},
	{"ack wait", ackWait},
	{"max deliver", maxDeliver},
	{"max ack pending", maxAckPending},
	{"nak", nak},
	{"nak with delay", nakWithDelay},
	{"in progress", inProgress},
	{"term", term},
}

func ackExplicit(c *client) {
	s := c.create(jetstream.StreamConfig{})
	c.publish("a", "1", "2", "3")
	consumer := c.consumer(s, jetstream.ConsumerConfig{Durable: "d", AckPolicy: jetstream.AckExplicitPolicy})
	messages := c.fetch(consumer, 3)
	c.fetchNothing(consumer)
	c.acknowledge(messages[1])
	info := c.consumerInfo(consumer)
	check(c.t, "awaiting acks", info.NumAckPending, 2)
	check(c.t, "ack floor", info.AckFloor.Stream, 0)
	c.acknowledge(messages[0])
	check(c.t, "ack floor", c.consumerInfo(consumer).AckFloor.Stream, 2)
	// An ack that nobody confirms counts as well.
	if err := messages[2].Ack(); err != nil {
		c.t.Fatal(err)
	}
	c.wantAcked(consumer, 3)
	c.wantError(messages[2].Ack(), jetstream.ErrMsgAlreadyAckd, "the second ack")
}

// wantAcked waits until everything up to a sequence is acknowledged.
func (c *client) wantAcked(consumer jetstream.Consumer, sequence uint64) {
	c.t.Helper()
	eventually(c.t, readyLimit, "acks do not arrive", func() error {
		if info := c.consumerInfo(consumer); info.AckFloor.Stream != sequence || info.NumAckPending != 0 {
			return fmt.Errorf("ack floor %d, awaiting %d; want %d, 0", info.AckFloor.Stream, info.NumAckPending, sequence)
		}
		return nil
	})
}

func ackAll(c *client) {
	s := c.create(jetstream.StreamConfig{})
	c.publish("a", numbered("m", 5)...)
	consumer := c.consumer(s, jetstream.ConsumerConfig{Durable: "d", AckPolicy: jetstream.AckAllPolicy})
	messages := c.fetch(consumer, 5)
	c.acknowledge(messages[2])
	info := c.consumerInfo(consumer)
	check(c.t, "ack floor", info.AckFloor.Stream, 3)
	check(c.t, "awaiting acks", info.NumAckPending, 2)
	c.acknowledge(messages[4])
	check(c.t, "awaiting acks", c.consumerInfo(consumer).NumAckPending, 0)
}

func ackNone(c *client) {
	s := c.create(jetstream.StreamConfig{})
	c.publish("a", "1", "2", "3")
	consumer := c.consumer(s, jetstream.ConsumerConfig{Durable: "d", AckPolicy: jetstream.AckNonePolicy})
	c.fetch(consumer, 2)
	c.wantAcked(consumer, 2)
	check(c.t, "next", string(c.fetch(consumer, 1)[0].Data()), "3")
	c.fetchNothing(consumer)
}

func ackWait(c *client) {
	s := c.create(jetstream.StreamConfig{})
	c.publish("a", "1", "2")
	const wait = 3 * time.Second
	consumer := c.consumer(s, jetstream.ConsumerConfig{Durable: "d", AckWait: wait})
	before := time.Now()
	first := c.fetch(consumer, 2)
	c.acknowledge(first[1])
	// The one that was not acknowledged comes again, to a pull that waits.
	again := c.fetch(consumer, 1)[0]
	if took := time.Since(before); took < servers.Shortest(wait) {
		c.t.Errorf("redelivered after %v, want at least %v", took, servers.Shortest(wait))
	}
	m := c.metadata(again)
	check(c.t, "redelivered", string(again.Data()), "1")
	check(c.t, "deliveries", m.NumDelivered, 2)
	check(c.t, "stream sequence", m.Sequence.Stream, 1)
	check(c.t, "consumer sequence", m.Sequence.Consumer, 3)
	check(c.t, "number redelivered", c.consumerInfo(consumer).NumRedelivered, 1)
	// Its first delivery may still be acknowledged.
	c.acknowledge(again)
	c.wantAcked(consumer, 2)
	check(c.t, "number redelivered", c.consumerInfo(consumer).NumRedelivered, 0)
}

func maxDeliver(c *client) {
	s := c.create(jetstream.StreamConfig{})
	c.publish("a", "1", "2")
	consumer := c.consumer(s, jetstream.ConsumerConfig{Durable: "d", AckWait: 300 * time.Millisecond, MaxDeliver: 2})
	deliveries := map[string]int{}
	for _, m := range c.fetch(consumer, 4) {
		deliveries[string(m.Data())]++
	}
	check(c.t, "deliveries of 1", deliveries["1"], 2)
	check(c.t, "deliveries of 2", deliveries["2"], 2)
	eventually(c.t, readyLimit, "messages are not given up", func() error {
		if n := c.consumerInfo(consumer).NumAckPending; n != 0 {
			return fmt.Errorf("%d await acks", n)
		}
		return nil
	})
	c.publish("a", "3")
	check(c.t, "next", string(c.fetch(consumer, 1)[0].Data()), "3")
}

func maxAckPending(c *client) {
	s := c.create(jetstream.StreamConfig{})
	c.publish("a", numbered("m", 5)...)
	consumer := c.consumer(s, jetstream.ConsumerConfig{Durable: "d", MaxAckPending: 2})
	first := c.fetch(consumer, 2)
	c.pull(consumer, `{"batch":3,"expires":500000000}`, 0)
	c.acknowledge(first[0])
	check(c.t, "next", string(c.fetch(consumer, 1)[0].Data()), "m3")
}

func nak(c *client) {
	s := c.create(jetstream.StreamConfig{})
	c.publish("a", "1", "2")
	consumer := c.consumer(s, jetstream.ConsumerConfig{Durable: "d"})
	first := c.fetch(consumer, 2)
	if err := first[0].Nak(); err != nil {
		c.t.Fatal(err)
	}
	again := c.fetch(consumer, 1)[0]
	check(c.t, "redelivered", string(again.Data()), "1")
	check(c.t, "deliveries", c.metadata(again).NumDelivered, 2)
}

func nakWithDelay(c *client) {
	s := c.create(jetstream.StreamConfig{})
	c.publish("a", "1")
	consumer := c.consumer(s, jetstream.ConsumerConfig{Durable: "d"})
	const delay = 700 * time.Millisecond
	before := time.Now()
	if err := c.fetch(consumer, 1)[0].NakWithDelay(delay); err != nil {
		c.t.Fatal(err)
	}
	again := c.fetch(consumer, 1)[0]
	check(c.t, "deliveries", c.metadata(again).NumDelivered, 2)
	if took := time.Since(before); took < servers.Shortest(delay) {
		c.t.Errorf("redelivered after %v, want at least %v", took, servers.Shortest(delay))
	}
}

func inProgress(c *client) {
	s := c.create(jetstream.StreamConfig{})
	c.publish("a", "1")
	const wait = 900 * time.Millisecond
	consumer := c.consumer(s, jetstream.ConsumerConfig{Durable: "d", AckWait: wait})
	last, longest := time.Now(), time.Duration(0)
	message := c.fetch(consumer, 1)[0]
	for begin := last; time.Since(begin) < 2*wait; time.Sleep(wait / 9) {
		sent := time.Now()
		if err := errors.Join(message.InProgress(), c.nc.Flush()); err != nil {
			c.t.Fatal(err)
		}
		last, longest = sent, max(longest, time.Since(last))
	}
	// Without the signs of life it would come at once, as it may if the machine was too busy for them.
	again := c.fetch(consumer, 1)[0]
	if took := time.Since(last); took < servers.Shortest(wait) && longest < servers.Shortest(wait) {
		c.t.Errorf("redelivered %v after a sign of life, want at least %v", took, servers.Shortest(wait))
	}
	check(c.t, "deliveries", c.metadata(again).NumDelivered, 2)
}

func term(c *client) {
	s := c.create(jetstream.StreamConfig{})
	c.publish("a", "1", "2")
	consumer := c.consumer(s, jetstream.ConsumerConfig{Durable: "d", AckWait: 300 * time.Millisecond})
	messages := c.fetch(consumer, 2)
	if err := messages[0].Term(); err != nil {
		c.t.Fatal(err)
	}
	if err := messages[1].TermWithReason("cannot be read"); err != nil {
		c.t.Fatal(err)
	}
	c.wantAcked(consumer, 2)
	// The marker's ack wait ends after theirs, so they would come before its second delivery.
	c.publish("a", "marker")
	for range 2 {
		check(c.t, "delivered", string(c.fetch(consumer, 1)[0].Data()), "marker")
	}
}
