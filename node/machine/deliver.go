package machine

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/losscause"
	"holdfast/node/machine/internal/deadletter"
	"holdfast/node/machine/internal/msgindex"
	"holdfast/node/machine/internal/workbudget"
)

// deliver applies a deliver command. It delivers the messages that are due again, and then new ones
// (consumer.getNextMsg of the NATS server). With onlyNew, it leaves the due messages for a later command.
func (c *Consumer) deliver(messages int, size int64, onlyNew bool, result *Result) {
	c.giveUp()
	d := dispatch{consumer: c, messages: messages, size: size, start: len(c.stream.machine.out.deliveries)}
	if c.HasKeys() {
		d.searches = c.searchKeys(c.stream.machine.budget.ForKeys())
	}
	if onlyNew || d.redeliver() {
		d.deliverNew()
	}
	out := c.stream.machine.out
	if all := out.deliveries; len(all) > d.start {
		result.Deliveries = all[d.start:len(all):len(all)]
		c.relay(result.Deliveries)
		c.beginWork()
		c.touch()
	}
}

// giveUp ends the deliveries that reached MaxDeliver and whose last ack wait is over. It ends at least
// one, and leaves those beyond the entry's budget to the next Deliver. The messages still count as
// redelivered. An interest or work queue stream keeps them until they are acknowledged or removed.
func (c *Consumer) giveUp() {
	m := c.stream.machine
	for d := c.position.Unacked.NextFinal(); d != nil && d.Due <= m.now; d = c.position.Unacked.NextFinal() {
		m.event(Event{
			Kind: EventMaxDeliveries, Stream: c.stream, Consumer: c, Seq: d.Seq, ConsumerSeq: d.ConsumerSeq, Deliveries: uint64(d.Count),
		})
		if c.hasLetters() {
			c.addLetter(d, deadletter.MaxDeliver)
		} else {
			c.position.Unacked.Exhaust(d.Seq, d.Count)
			c.loseDelivered(losscause.MaxDeliver, d.Seq)
		}
		c.position.Settle(d)
		c.touch()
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
	searches int   // messages that a consumer with keys may still pass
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
		p := c.position.Unacked.NextDue()
		if p == nil || p.Due > m.now {
			return true
		}
		r, _ := c.stream.messages.Index().Get(p.Seq)
		if c.stream.messages.IsReplaced(p.Seq, r.Subject) || !d.take(c.stream.messages.PlainSize(&r)) {
			return false
		}
		consumerSeq := c.position.Redeliver(p, m.now)
		d.send(p.Seq, consumerSeq, &r, uint64(p.Count), c.position.Unacked.Len())
	}
	return false
}

// deliverNew delivers messages for the first time.
func (d *dispatch) deliverNew() {
	c := d.consumer
	s := c.stream
	for d.messages > 0 && !c.position.Stalled() {
		seq, ok := c.position.NextNew()
		if !ok && d.searches > 0 {
			d.searches = c.searchKeys(d.searches)
			seq, ok = c.position.NextNew()
		}
		if !ok {
			if c.position.PassAll() {
				c.touch()
			}
			return
		}
		r, _ := s.messages.Index().Get(seq)
		if s.messages.IsReplaced(seq, r.Subject) || !d.take(s.messages.PlainSize(&r)) { // a replaced message is about to be removed
			return
		}
		unacked := c.position.Unacked.Len()
		d.send(seq, c.position.DeliverNew(seq, s.machine.now), &r, 1, unacked)
		if c.config.AckPolicy == server.AckNone {
			s.released(seq)
		}
	}
}

func (d *dispatch) send(seq, consumerSeq uint64, r *msgindex.Record, deliveries uint64, unacked int) {
	c := d.consumer
	out := c.stream.machine.out
	out.deliveries = append(out.deliveries, Delivery{
		StreamSeq: seq, ConsumerSeq: consumerSeq, Deliveries: deliveries, Pending: c.position.Waiting(), Unacked: unacked,
		Stamp: c.stream.messages.Date(r.Time()), Location: c.stream.messages.Locate(r),
	})
	out.Tally.countDelivery(deliveries)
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
	s.remove(seq, causeUnneeded)
}
