package machine

import "holdfast/node/machine/internal/inflight"

// NextDue is the timestamp at which a message that was delivered before may be
// delivered again; 0 when there is none.
func (c *Consumer) NextDue() int64 { return dueOf(c.position.Unacked.NextDue()) }

// NextGiveUp returns the time at which a Deliver gives up a message that reached MaxDeliver, or 0.
func (c *Consumer) NextGiveUp() int64 { return dueOf(c.position.Unacked.NextFinal()) }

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
	c.position.Unacked.Each(func(d *inflight.Delivery) { last = max(last, d.Due) })
	return last
}

// maxReadyRedeliveries bounds the redeliveries that Ready counts.
const maxReadyRedeliveries = 1024

// Ready returns how many messages an unlimited Deliver at time now would deliver. It counts at most
// 1,024 redeliveries. For a consumer with keys, a result above 1 is an upper bound.
func (c *Consumer) Ready(now int64) int {
	c.catchUp()
	return int(min(uint64(c.Redeliveries(now))+c.position.Deliverable(), 1<<30))
}

// Redeliveries returns how many of the Ready messages were delivered before. They go first.
func (c *Consumer) Redeliveries(now int64) int {
	return c.position.Unacked.CountDue(now, 2*maxReadyRedeliveries)
}

// NextSize returns the size of subject, header and payload of the message that a Deliver at time now
// would deliver first, or 0.
func (c *Consumer) NextSize(now int64) int {
	c.catchUp()
	seq := uint64(0)
	if d := c.position.Unacked.NextDue(); d != nil && d.Due <= now {
		seq = d.Seq
	} else if !c.position.Stalled() {
		seq, _ = c.position.NextNew()
	}
	r, ok := c.stream.messages.Index().Get(seq)
	if !ok {
		return 0
	}
	return c.stream.messages.PlainSize(&r)
}

// Backlog returns NumPending and NumAckPending of State: the undelivered and the unacknowledged messages.
func (c *Consumer) Backlog() (pending uint64, unacked int) {
	c.catchUp()
	return c.position.Waiting(), c.position.Unacked.Len()
}

// NextSeq is the consumer sequence of the next delivery.
func (c *Consumer) NextSeq() uint64 { return c.position.NextSeq() }

// LastGiven returns the highest stream sequence that was delivered, or the sequence before the
// consumer's start. A reset lowers it. Acks of later messages are ignored.
func (c *Consumer) LastGiven() uint64 {
	c.catchUp()
	return c.position.LastGiven()
}

// LastDeliveryTime returns the log's time of the last delivery, or 0.
func (c *Consumer) LastDeliveryTime() int64 { return c.position.LastDelivery() }

// LastDelivery returns the last delivery of a consumer without acks, if its message still exists.
func (c *Consumer) LastDelivery() (Delivery, bool) {
	c.catchUp()
	s := c.stream
	r, ok := s.messages.Index().Get(c.position.LastGiven())
	if !ok || s.messages.IsReplaced(c.position.LastGiven(), r.Subject) || !c.position.Wants(r.Subject) { // a purge can move lastGiven to a message of another subject
		return Delivery{}, false
	}
	return Delivery{
		StreamSeq: c.position.LastGiven(), ConsumerSeq: c.position.NextSeq() - 1, Deliveries: 1, Pending: c.position.Waiting(),
		Stamp: s.messages.Date(r.Time()), Location: s.messages.Locate(&r),
	}, true
}

// LastSeen returns the stream sequence before the consumer's next message. If MaxAckPending stalls the
// consumer, it returns the sequence of the last delivery.
func (c *Consumer) LastSeen() uint64 {
	c.catchUp()
	return c.position.LastSeen()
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
	c.catchUp()
	show := func(seq uint64) bool { return c.showUpcoming(seq, visit) }
	if d := c.position.Unacked.NextDue(); d != nil && d.Due <= now {
		show(d.Seq)
		return
	}
	c.position.EachNew(show)
}

// UpcomingAgain is Upcoming for all redeliveries that are due at time now, and for no new message.
func (c *Consumer) UpcomingAgain(now int64, visit func(u Upcoming) bool) {
	c.position.Unacked.EachDue(now, func(seq uint64) bool { return c.showUpcoming(seq, visit) })
}

func (c *Consumer) showUpcoming(seq uint64, visit func(u Upcoming) bool) bool {
	s := c.stream
	r, ok := s.messages.Index().Get(seq)
	return ok && visit(Upcoming{Seq: seq, Size: s.messages.PlainSize(&r), Stamp: s.messages.Date(r.Time()), Location: s.messages.Locate(&r)})
}

// Unanswered reports whether a message is unacknowledged, and when it was last delivered. As in the
// NATS server, a nak with a delay shifts that time.
func (c *Consumer) Unanswered(seq uint64) (given int64, ok bool) {
	d := c.position.Unacked.At(seq)
	if d == nil {
		return 0, false
	}
	return c.position.DeliveredAt(d), true
}
