package machine

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/inflight"
)

// NextDue is the timestamp at which a message that was delivered before may be
// delivered again; 0 when there is none.
func (c *Consumer) NextDue() int64 { return dueOf(c.unacked.NextDue()) }

// NextGiveUp returns the time at which a Deliver gives up a message that reached MaxDeliver, or 0.
func (c *Consumer) NextGiveUp() int64 { return dueOf(c.unacked.NextFinal()) }

func dueOf(d *inflight.Delivery) int64 {
	if d == nil {
		return 0
	}
	return d.Due
}

// LastDue returns the time at which the last unacknowledged message is due again or given up, or 0. It
// visits all unacknowledged messages.
func (c *Consumer) LastDue() int64 {
	last := int64(0)
	c.unacked.Each(func(d *inflight.Delivery) { last = max(last, d.Due) })
	return last
}

// maxReadyRedeliveries bounds the redeliveries that Ready counts.
const maxReadyRedeliveries = 1024

// Ready returns how many messages an unlimited Deliver at time now would deliver. It counts at most
// 1,024 redeliveries.
func (c *Consumer) Ready(now int64) int {
	ready := uint64(c.Redeliveries(now))
	fresh := c.waiting()
	if limit := c.config.MaxAckPending; limit > 0 && c.config.AckPolicy != server.AckNone {
		fresh = min(fresh, uint64(max(limit-c.unacked.Len(), 0)))
	}
	return int(min(ready+fresh, 1<<30))
}

// Redeliveries returns how many of the Ready messages were delivered before. They go first.
func (c *Consumer) Redeliveries(now int64) int {
	return c.unacked.CountDue(now, 2*maxReadyRedeliveries)
}

// NextSize returns the size of subject, header and payload of the message that a Deliver at time now
// would deliver first, or 0.
func (c *Consumer) NextSize(now int64) int {
	seq := uint64(0)
	if d := c.unacked.NextDue(); d != nil && d.Due <= now {
		seq = d.Seq
	} else if !c.stalled() {
		seq, _ = c.nextNew()
	}
	r, ok := c.stream.messages.Index().Get(seq)
	if !ok {
		return 0
	}
	return c.stream.messages.PlainSize(&r)
}

// Backlog returns NumPending and NumAckPending of State: the undelivered and the unacknowledged messages.
func (c *Consumer) Backlog() (pending uint64, unacked int) { return c.waiting(), c.unacked.Len() }

// NextSeq is the consumer sequence of the next delivery.
func (c *Consumer) NextSeq() uint64 { return c.nextSeq }

// LastGiven returns the stream sequence of the last first delivery, or the sequence before the
// consumer's start. A reset lowers it. Acks of later messages are ignored.
func (c *Consumer) LastGiven() uint64 { return c.lastGiven }

// LastDelivery returns the last delivery of a consumer without acks, if its message still exists.
func (c *Consumer) LastDelivery() (Delivery, bool) {
	s := c.stream
	r, ok := s.messages.Index().Get(c.lastGiven)
	if !ok || s.messages.IsReplaced(c.lastGiven, r.Subject) || !c.wants(r.Subject) { // a purge can move lastGiven to a message of another subject
		return Delivery{}, false
	}
	return Delivery{
		StreamSeq: c.lastGiven, ConsumerSeq: c.nextSeq - 1, Deliveries: 1, Pending: c.waiting(),
		Stamp: s.messages.Date(r.Time()), Location: s.messages.Locate(&r),
	}, true
}

// LastSeen returns the stream sequence before the consumer's next message. If MaxAckPending stalls the
// consumer, it returns the sequence of the last delivery.
func (c *Consumer) LastSeen() uint64 {
	if c.stalled() {
		return c.lastGiven
	}
	if next, ok := c.nextNew(); ok {
		return next - 1
	}
	return max(c.stream.messages.LastSeq(), c.cursor-1)
}

// Upcoming is a message that a Deliver would deliver.
type Upcoming struct {
	Seq   uint64
	Size  int   // of subject, header and payload
	Stamp int64 // of the message, nanoseconds since 1970
	Location
}

// Upcoming visits the messages that a Deliver at time now would deliver, in order, until visit returns
// false. It visits either the first due redelivery or the new messages. It is for consumers that the
// front end paces or limits. Its cost grows with the number of visited messages.
func (c *Consumer) Upcoming(now int64, visit func(u Upcoming) bool) {
	s := c.stream
	show := func(seq uint64) bool {
		r, ok := s.messages.Index().Get(seq)
		return ok && visit(Upcoming{Seq: seq, Size: s.messages.PlainSize(&r), Stamp: s.messages.Date(r.Time()), Location: s.messages.Locate(&r)})
	}
	if d := c.unacked.NextDue(); d != nil && d.Due <= now {
		show(d.Seq)
		return
	}
	left := c.waiting()
	if limit := c.config.MaxAckPending; limit > 0 && c.config.AckPolicy != server.AckNone {
		left = min(left, uint64(max(limit-c.unacked.Len(), 0)))
	}
	for _, seq := range c.skips {
		if seq&skipGone != 0 {
			continue
		}
		if left == 0 || !show(seq) {
			return
		}
		left--
	}
	for seq := c.cursor; left > 0; left-- {
		var ok bool
		if seq, ok = c.search(seq); !ok || !show(seq) {
			return
		}
		seq++
	}
}

// Unanswered reports whether a message is unacknowledged, and when it was last delivered. As in the
// NATS server, a nak with a delay shifts that time.
func (c *Consumer) Unanswered(seq uint64) (given int64, ok bool) {
	d := c.unacked.At(seq)
	if d == nil {
		return 0, false
	}
	return d.Due - c.wait(d.Count), true
}
