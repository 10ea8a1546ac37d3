package machine

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/inflight"
	"holdfast/node/machine/internal/msgindex"
	"holdfast/node/machine/internal/nanos"
	"holdfast/node/machine/internal/tally"
	"holdfast/node/machine/internal/workbudget"
)

// deliver applies a deliver command. It delivers the messages that are due again, and then new ones
// (consumer.getNextMsg of the NATS server).
func (c *Consumer) deliver(messages int, size int64, result *Result) {
	c.giveUp()
	d := dispatch{consumer: c, messages: messages, size: size, start: len(c.stream.machine.out.deliveries)}
	if d.redeliver() {
		d.deliverNew()
	}
	out := c.stream.machine.out
	if all := out.deliveries; len(all) > d.start {
		result.Deliveries = all[d.start:len(all):len(all)]
		c.relay(result.Deliveries)
		c.lastDelivery = c.stream.machine.now
		c.touch()
	}
}

// giveUp ends the deliveries that reached MaxDeliver and whose last ack wait is over. It ends at least
// one, and leaves those beyond the entry's budget to the next Deliver. The messages still count as
// redelivered. An interest or work queue stream keeps them until they are acknowledged or removed.
func (c *Consumer) giveUp() {
	m := c.stream.machine
	for d := c.unacked.NextFinal(); d != nil && d.Due <= m.now; d = c.unacked.NextFinal() {
		m.event(Event{
			Kind: EventMaxDeliveries, Stream: c.stream, Consumer: c, Seq: d.Seq, ConsumerSeq: d.ConsumerSeq, Deliveries: uint64(d.Count),
		})
		c.unacked.Exhaust(d.Seq, d.Count)
		c.settle(d)
		if m.budget.Commands -= workbudget.Remove; m.budget.Commands <= 0 {
			return
		}
	}
}

// dispatch is the progress of one deliver command.
type dispatch struct {
	consumer *Consumer
	messages int   // still wanted
	size     int64 // bytes still wanted; 0 for no limit
	start    int   // of its deliveries in Results.deliveries
}

// take reports whether a message of that size may still be delivered, and counts it.
func (d *dispatch) take(size int) bool {
	if d.messages == 0 {
		return false
	}
	if d.size > 0 {
		first := len(d.consumer.stream.machine.out.deliveries) == d.start
		if int64(size) > d.size && !first {
			d.messages = 0
			return false
		}
		if d.size -= int64(size); d.size <= 0 {
			d.size, d.messages = 0, 1 // this was the last one
		}
	}
	d.messages--
	return true
}

// redeliver delivers the messages that are due again. It returns false if the command is finished.
func (d *dispatch) redeliver() bool {
	c := d.consumer
	m := c.stream.machine
	for d.messages > 0 {
		p := c.unacked.NextDue()
		if p == nil || p.Due > m.now {
			return true
		}
		r, _ := c.stream.messages.Index().Get(p.Seq)
		if c.stream.messages.IsReplaced(p.Seq, r.Subject) || !d.take(c.stream.messages.PlainSize(&r)) {
			return false
		}
		c.unacked.Redeliver(p)
		c.unacked.Arm(p, c.dueAfter(p.Count))
		d.send(p.Seq, &r, uint64(p.Count), c.unacked.Len())
	}
	return false
}

func (c *Consumer) dueAfter(deliveries uint32) int64 {
	if wait := c.wait(deliveries); wait > 0 {
		return nanos.Add(c.stream.machine.now, wait)
	}
	return 0
}

// deliverNew delivers messages for the first time.
func (d *dispatch) deliverNew() {
	c := d.consumer
	s := c.stream
	for d.messages > 0 && !c.stalled() {
		seq, ok := c.nextNew()
		if !ok {
			if c.cursor <= s.messages.LastSeq() { // no message up to the last one matches
				c.cursor = s.messages.LastSeq() + 1
				c.touch()
			}
			return
		}
		r, _ := s.messages.Index().Get(seq)
		if s.messages.IsReplaced(seq, r.Subject) || !d.take(s.messages.PlainSize(&r)) { // a replaced message is about to be removed
			return
		}
		if len(c.skips) > 0 {
			c.dropSkip(0)
		} else {
			c.cursor = seq + 1
		}
		c.count--
		c.lastGiven = seq
		unacked := c.unacked.Len()
		if c.config.AckPolicy == server.AckNone {
			c.floorConsumer, c.floorStream = c.nextSeq, seq
		} else {
			c.unacked.Add(inflight.Delivery{Seq: seq, ConsumerSeq: c.nextSeq, Count: 1, Due: c.dueAfter(1)})
		}
		d.send(seq, &r, 1, unacked)
		if c.config.AckPolicy == server.AckNone {
			s.released(seq)
		}
	}
}

func (d *dispatch) send(seq uint64, r *msgindex.Record, deliveries uint64, unacked int) {
	c := d.consumer
	out := c.stream.machine.out
	out.deliveries = append(out.deliveries, Delivery{
		StreamSeq: seq, ConsumerSeq: c.nextSeq, Deliveries: deliveries, Pending: c.waiting(), Unacked: unacked,
		Stamp: c.stream.messages.Date(r.Time()), Location: c.stream.messages.Locate(r),
	})
	tally.Delivery(&out.Tally, deliveries)
	c.nextSeq++
}

// nextNew finds the next message to deliver for the first time.
func (c *Consumer) nextNew() (uint64, bool) {
	if c.waiting() == 0 {
		return 0, false
	}
	if len(c.skips) > 0 {
		return c.skips[0], true
	}
	from := c.cursor
	if c.peekCursor == from {
		from = max(from, c.peekSeq)
	}
	seq, ok := c.search(from)
	if ok && len(c.filters) > 0 {
		c.peekCursor, c.peekSeq = c.cursor, seq
	}
	return seq, ok
}

// search finds the first message from a sequence on that the filters match.
func (c *Consumer) search(from uint64) (uint64, bool) {
	s := c.stream
	if len(c.filters) == 0 {
		return s.messages.Index().Next(from)
	}
	if id, ok := s.messages.Subjects().Literal(c.filters[0]); ok && len(c.filters) == 1 {
		return s.messages.NextOf(from, id)
	}
	return s.messages.Index().NextIn(from, c.matches)
}

// released is called when a consumer no longer needs a message. An interest or work queue stream
// removes the message if no other consumer needs it.
func (s *Stream) released(seq uint64) {
	if s.config.Retention == server.LimitsPolicy {
		return
	}
	subject, live := s.messages.Index().SubjectOf(seq)
	if !live {
		return
	}
	for c := range s.consumers.concerned(s.messages.Subjects().Name(subject)) {
		if c.needs(seq, subject) {
			return
		}
	}
	s.remove(seq)
}
