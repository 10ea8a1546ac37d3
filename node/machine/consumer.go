package machine

import (
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/losscause"
	"holdfast/node/machine/internal/consumerloss"
	"holdfast/node/machine/internal/deadletter"
	"holdfast/node/machine/internal/position"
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
	intended    losscause.Set          // the causes that config declares as intended
	created     int64                  // timestamp
	deleted     bool
	migrated    bool // see migration.go
	resumption  resumption
	receiver    receiverState

	position       position.Position
	letters        *deadletter.Record  // nil without the metadata; see deadletter.go
	losses         consumerloss.Record // see consumer_loss.go
	standing       standing
	workerWaitedAt int64           // not replicated, see vitals.go
	progress       progress        // see vitals.go
	watchedLetters map[uint64]bool // not replicated; see WatchLetter
	smallPull      *smallPull      // nil until there is one; not replicated, see vitals.go
	cursor         *cursorState    // nil for a consumer of the replicated state; see cursor.go

	indexed    []string // the filters under which consumerSet.filters has the consumer
	everywhere bool     // the consumer is in consumerSet.watchers
	visit      uint64   // the last consumerSet.visit that yielded the consumer

	changed   consumerChanges
	touchedIn uint64 // the last entry that listed the consumer in keyedConsumers.touched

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
func (c *Consumer) State() (state ConsumerState) {
	c.catchUp()
	state.Delivered, state.AckFloor = c.position.Sequences()
	state.NumPending, state.NumAckPending, state.NumRedelivered = c.Outstanding()
	return state
}

// see counts a new message for a consumer that watches.
func (c *Consumer) see(seq uint64, subject uint32) {
	switch {
	case !c.position.See(seq, subject, c.stream.machine.Level()):
	case c.HasKeys():
		c.touch()
	default:
		c.touchCount()
	}
}

// needs reports whether an interest or work queue stream must keep a message for this consumer. A
// letter waits even if the filters no longer cover it.
func (c *Consumer) needs(seq uint64, subject uint32) bool {
	return c.position.Needs(seq, subject) || c.letterWaits(seq)
}

// gone updates the consumer after a message was removed from the stream.
func (c *Consumer) gone(r consumerloss.Removal, id uint32, subject string) {
	p, seq := &c.position, r.Seq
	if !p.Reached(seq) {
		if p.GoneAhead(id) {
			c.touchCount()
			c.loseUndelivered(r)
		}
		return
	}
	d, isLetter := p.Unacked.At(seq), c.letterWaits(seq)
	if isLetter {
		c.loseLetter(seq)
	}
	if d != nil || isLetter {
		c.loseDelivered(r.Cause, seq)
	}
	if d != nil {
		if !c.stream.purging {
			c.stream.machine.event(Event{
				Kind: EventTerminated, Stream: c.stream, Consumer: c, Seq: seq, ConsumerSeq: d.ConsumerSeq, Deliveries: uint64(d.Count),
			})
		}
		p.Settle(d)
		c.touch()
		return
	}
	waiting := p.Waiting()
	if p.GoneBehind(seq, id, subject) {
		c.touch()
	}
	if p.Waiting() < waiting {
		c.loseUndelivered(r)
	}
}

// skipTo advances the consumer after a purge, so that it delivers no message below start.
func (c *Consumer) skipTo(start uint64) {
	c.position.SkipTo(start)
	c.touch()
}
