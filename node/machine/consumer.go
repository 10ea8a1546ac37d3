package machine

import (
	"cmp"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/idset"
	"holdfast/node/machine/internal/inflight"
	"holdfast/node/machine/internal/nanos"
)

// Consumer is one consumer of a stream: its position and its unacknowledged deliveries. Its methods
// report the state after the last applied entry.
type Consumer struct {
	stream      *Stream
	incarnation Incarnation
	name        string
	config      *server.ConsumerConfig // never changed in place
	encoded     []byte                 // config as JSON
	configSum   uint32                 // checksum of encoded, for Summary
	created     int64                  // timestamp
	deleted     bool
	migrated    bool // see migration.go

	filters []string   // empty: every subject
	indexed []string   // the filters under which consumerSet.filters has the consumer
	matches *idset.Set // IDs of the stream's subjects that the filters cover; nil without filters

	everywhere bool   // the consumer is in consumerSet.watchers
	visit      uint64 // the last consumerSet.visit that yielded the consumer

	// cursor is the lowest sequence that the consumer has not inspected. Every message below it was
	// delivered or passed over, except those in skips.
	cursor uint64
	// peekSeq caches a search: while the cursor is at peekCursor, no message below peekSeq matches
	// the filters. It is not part of the replicated state.
	peekCursor, peekSeq uint64
	// skips are the undelivered sequences below cursor, ascending: the last message of each subject
	// when the consumer was created. A removed message is marked with skipGone. The first element
	// is never marked.
	skips []uint64
	// count is the number of live messages that are still to be delivered, modulo 2^64. Unless
	// watches is set, it is relative to the stream's EverStored, so that a publish costs nothing
	// for each consumer.
	count   uint64
	watches bool

	nextSeq       uint64 // consumer sequence of the next delivery, from 1
	lastGiven     uint64 // stream sequence of the last first delivery, or the start sequence less 1
	floorConsumer uint64 // every delivery up to here is acknowledged
	floorStream   uint64
	lastDelivery  int64 // timestamp, 0 none
	lastAck       int64 // timestamp, 0 none

	unacked inflight.Tracker

	changed consumerChanges

	memory memoryShare
}

// ConsumerState holds the numbers of server.ConsumerInfo.
type ConsumerState struct {
	Delivered      server.SequenceInfo
	AckFloor       server.SequenceInfo
	NumAckPending  int
	NumRedelivered int
	NumPending     uint64
}

// Incarnation distinguishes this consumer from others with the same name.
func (c *Consumer) Incarnation() Incarnation { return c.incarnation }

// Stream returns the consumer's stream.
func (c *Consumer) Stream() *Stream { return c.stream }

// Name is the consumer's name.
func (c *Consumer) Name() string { return c.name }

// Config is the configuration in force. It must not be changed.
func (c *Consumer) Config() *server.ConsumerConfig { return c.config }

// Direct reports whether another stream created the consumer to source through it. The API does not
// show such consumers.
func (c *Consumer) Direct() bool { return c.config.Direct }

// Created is when the consumer was created.
func (c *Consumer) Created() time.Time { return c.stream.messages.Time(c.created) }

// State returns the consumer's numbers as the NATS server reports them.
func (c *Consumer) State() ConsumerState {
	state := ConsumerState{
		Delivered: server.SequenceInfo{Consumer: c.nextSeq - 1, Stream: c.lastGiven},
		AckFloor:  server.SequenceInfo{Consumer: c.floorConsumer, Stream: c.floorStream},
	}
	state.NumPending, state.NumAckPending, state.NumRedelivered = c.Outstanding()
	if c.lastDelivery != 0 {
		last := c.stream.messages.Time(c.lastDelivery)
		state.Delivered.Last = &last
	}
	if c.lastAck != 0 {
		last := c.stream.messages.Time(c.lastAck)
		state.AckFloor.Last = &last
	}
	return state
}

// waiting returns the number of live messages that are still to be delivered.
func (c *Consumer) waiting() uint64 {
	if c.watches {
		return c.count
	}
	return c.count + c.stream.messages.EverStored()
}

func (c *Consumer) setWaiting(n uint64) {
	c.count = n
	if !c.watches {
		c.count -= c.stream.messages.EverStored()
	}
}

func (c *Consumer) wants(subject uint32) bool {
	return len(c.filters) == 0 || c.matches.Has(subject)
}

// see counts a new message for a consumer that watches.
func (c *Consumer) see(seq uint64, subject uint32) {
	if seq >= c.cursor && c.wants(subject) {
		c.count++
		c.touchCount()
	}
}

// needs reports whether a message of an interest or work queue stream must be
// kept for this consumer (consumer.needAck of the NATS server).
func (c *Consumer) needs(seq uint64, subject uint32) bool {
	if !c.wants(subject) {
		return false
	}
	if seq >= c.cursor || c.unacked.At(seq) != nil || c.skipIndex(seq) >= 0 {
		return true
	}
	return c.unacked.IsExhausted(seq)
}

// gone updates the consumer after a message was removed from the stream.
func (c *Consumer) gone(seq uint64, subject uint32) {
	if seq >= c.cursor {
		if c.wants(subject) {
			c.count--
			c.touchCount()
		}
		return
	}
	if d := c.unacked.At(seq); d != nil {
		if !c.stream.purging {
			c.stream.machine.event(Event{
				Kind: EventTerminated, Stream: c.stream, Consumer: c, Seq: seq, ConsumerSeq: d.ConsumerSeq, Deliveries: uint64(d.Count),
			})
		}
		c.settle(d)
		return
	}
	if i := c.skipIndex(seq); i >= 0 {
		c.dropSkip(i)
		c.count--
		c.touch()
		return
	}
	if c.unacked.ForgetExhausted(seq) {
		c.touch()
	}
}

func (c *Consumer) skipIndex(seq uint64) int {
	if len(c.skips) == 0 {
		return -1
	}
	i, ok := slices.BinarySearchFunc(c.skips, seq, func(skip, seq uint64) int { return cmp.Compare(skip&^skipGone, seq) })
	if !ok {
		return -1
	}
	return i
}

const skipGone = 1 << 63

// dropSkip removes element i from skips. It moves no other element, because there can be hundreds of
// thousands.
func (c *Consumer) dropSkip(i int) {
	c.skips[i] |= skipGone
	for len(c.skips) > 0 && c.skips[0]&skipGone != 0 {
		c.skips = c.skips[1:]
	}
	if len(c.skips) == 0 {
		c.skips = nil // frees the memory
	}
}

// liveSkips drops the marked elements from skips, and returns the rest.
func (c *Consumer) liveSkips() []uint64 {
	c.skips = slices.DeleteFunc(c.skips, func(skip uint64) bool { return skip&skipGone != 0 })
	return c.skips
}

// forgetMessages is gone for all messages at once.
func (c *Consumer) forgetMessages() {
	c.unacked.Reset()
	c.skips = nil
	if c.matches != nil {
		*c.matches = idset.Set{}
	}
	c.setWaiting(0)
	c.touch()
}

// skipTo advances the consumer after a purge, so that it delivers no message below start
// (consumer.purge of the NATS server).
func (c *Consumer) skipTo(start uint64) {
	start = max(start, 1)
	c.cursor = max(c.cursor, start)
	if len(c.skips) == 0 {
		c.lastGiven = c.cursor - 1
	}
	c.floorStream = max(c.floorStream, start-1)
	if c.unacked.Len() == 0 {
		c.floorConsumer, c.floorStream = c.nextSeq-1, c.lastGiven
	}
	c.touch()
}

// oldestNeeded returns a sequence below which the consumer needs no message. It may be below the ack
// floor, because the floor passes messages that were given up.
func (c *Consumer) oldestNeeded() uint64 {
	oldest := c.floorStream
	for seq := range c.unacked.Exhausted() {
		oldest = min(oldest, seq)
	}
	return oldest
}

// wait returns the time from a message's delivery with that count to its next delivery.
func (c *Consumer) wait(deliveries uint32) int64 { return waitOf(c.config, deliveries) }

// waitOf is wait for a configuration. A backoff step of 0 lasts as long as the first step, which is
// the ack wait (consumer.ackWait of the NATS server).
func waitOf(config *server.ConsumerConfig, deliveries uint32) int64 {
	if n := len(config.BackOff); n > 0 {
		if step := nanos.Span(config.BackOff[min(max(int(deliveries), 1), n)-1]); step > 0 {
			return step
		}
	}
	return nanos.Span(config.AckWait)
}

// retime adjusts the redelivery times after a change of the configuration. A new deliver subject has
// seen none of the unacknowledged messages, so they are due at once.
func (c *Consumer) retime(old *server.ConsumerConfig) {
	now := c.stream.machine.now
	switch {
	case old.DeliverSubject != c.config.DeliverSubject:
		c.unacked.AllDueAt(now)
	case old.AckWait != c.config.AckWait || !slices.Equal(old.BackOff, c.config.BackOff):
		c.unacked.Retime(func(d *inflight.Delivery) int64 {
			if d.Due <= now { // a message that is due stays due
				return d.Due
			}
			return max(nanos.Add(d.Due-waitOf(old, d.Count), c.wait(d.Count)), 1)
		})
	case old.MaxDeliver != c.config.MaxDeliver:
		c.unacked.Rearm()
	}
}

// stalled reports whether MaxAckPending forbids new deliveries.
func (c *Consumer) stalled() bool {
	limit := c.config.MaxAckPending
	return limit > 0 && c.config.AckPolicy != server.AckNone && c.unacked.Len() >= limit
}

// holdsUnmatched reports whether the consumer still has messages from before a change of its filters
// that the new filters do not cover.
func (c *Consumer) holdsUnmatched() bool {
	stray := func(seq uint64) bool {
		r, ok := c.stream.messages.Index().Get(seq)
		return ok && !c.wants(r.Subject)
	}
	found := slices.ContainsFunc(c.liveSkips(), stray)
	c.unacked.Each(func(d *inflight.Delivery) { found = found || stray(d.Seq) })
	for seq := range c.unacked.Exhausted() {
		found = found || stray(seq)
	}
	return found
}
