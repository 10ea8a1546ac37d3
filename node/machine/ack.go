package machine

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/inflight"
	"holdfast/node/machine/internal/nanos"
	"holdfast/protocol"
)

// acks applies an acks command.
func (m *Machine) acks(body *protocol.Reader, result *Result) {
	c := m.namedConsumer(body, result)
	for len(body.Rest) > 0 {
		a := command.ReadAck(body)
		if body.Failed() {
			return
		}
		if c == nil {
			continue
		}
		m.out.Tally.Acks[a.Kind]++
		switch a.Kind {
		case AckDone, AckTerm:
			c.ack(&a)
		case AckNak:
			c.nak(&a)
		case AckProgress:
			c.progress(&a)
		case AckReturn:
			c.takeBack(&a)
		}
	}
}

// ack applies a positive ack or a termination (consumer.processAckMsg of the NATS server).
func (c *Consumer) ack(a *Ack) {
	if a.StreamSeq > c.lastGiven {
		return
	}
	c.touch()
	switch c.config.AckPolicy {
	case server.AckExplicit:
		if d := c.unacked.At(a.StreamSeq); d != nil {
			c.lastAck = c.stream.machine.now
			c.settle(d)
		}
		c.unacked.ForgetExhausted(a.StreamSeq)
		// This also releases a message that a reset skipped while a client had it.
		c.stream.released(a.StreamSeq)
	case server.AckAll, server.AckFlowControl:
		c.ackUpTo(a)
	}
}

// ackUpTo acknowledges all deliveries up to one, except earlier messages that were given up. An
// interest stream leaves to the review the messages that the entry's budget cannot remove.
func (c *Consumer) ackUpTo(a *Ack) {
	if a.ConsumerSeq <= c.floorConsumer || a.StreamSeq <= c.floorStream || a.ConsumerSeq >= c.nextSeq {
		return
	}
	c.lastAck = c.stream.machine.now
	c.floorConsumer, c.floorStream = a.ConsumerSeq, a.StreamSeq
	s, left := c.stream, uint64(0)
	m, inSteps := s.machine, s.config.Retention == server.InterestPolicy
	for d := c.unacked.After(0); d != nil && d.Seq <= a.StreamSeq; d = c.unacked.After(0) {
		seq := d.Seq
		c.unacked.Remove(d)
		c.touch()
		switch {
		case !inSteps:
			s.released(seq)
		case m.budget.Commands > 0:
			m.budget.Commands -= s.removeCost()
			s.released(seq)
		case left == 0:
			left = seq
		}
	}
	if c.unacked.ForgetExhausted(a.StreamSeq) {
		s.released(a.StreamSeq)
	}
	if left > 0 {
		s.reviewPart(left, a.StreamSeq+1, true)
	}
}

// progress restarts the ack wait of a message, unless its redelivery is already due
// (consumer.progressUpdate of the NATS server).
func (c *Consumer) progress(a *Ack) {
	d := c.unacked.At(a.StreamSeq)
	if d == nil || c.isDue(d) {
		return
	}
	c.unacked.Arm(d, c.dueAfter(d.Count))
	c.touch()
}

func (c *Consumer) isDue(d *inflight.Delivery) bool {
	return d.Due > 0 && d.Due <= c.stream.machine.now
}

// nak makes a message due again (consumer.processNak of the NATS server).
func (c *Consumer) nak(a *Ack) {
	if a.ConsumerSeq <= c.floorConsumer || a.ConsumerSeq >= c.nextSeq {
		return
	}
	d := c.unacked.At(a.StreamSeq)
	if d == nil {
		return
	}
	if a.Delay == 0 && c.isDue(d) {
		return // it is due already, and keeps its turn
	}
	c.unacked.Arm(d, nanos.Add(c.stream.machine.now, a.Delay))
	c.touch()
}

// takeBack undoes a delivery that reached no client (consumer.didNotDeliver of the NATS server).
func (c *Consumer) takeBack(a *Ack) {
	d := c.unacked.At(a.StreamSeq)
	if d == nil || uint64(d.Count) != a.Deliveries || d.Count == 0 {
		return
	}
	c.unacked.Return(d, c.stream.machine.now)
	c.touch()
}

// settle removes an unacknowledged delivery, and advances the ack floor as far as possible
// (consumer.moveAckFloor of the NATS server).
func (c *Consumer) settle(d *inflight.Delivery) {
	seq, first := d.Seq, d.ConsumerSeq
	c.unacked.Remove(d)
	c.touch()
	if c.unacked.Len() == 0 {
		c.floorConsumer, c.floorStream = c.nextSeq-1, c.lastGiven
		return
	}
	if first != c.floorConsumer+1 {
		return
	}
	c.floorConsumer, c.floorStream = first, seq
	if next := c.unacked.After(seq); next != nil {
		c.floorConsumer, c.floorStream = next.ConsumerSeq-1, next.Seq-1
	}
}

// FloorFor returns the consumer sequence to propose with a positive ack. Where an ack covers all
// earlier messages, that sequence becomes the ack floor, and acks at or below the floor are
// ignored. A redelivery has a higher sequence than later messages that are still pending, so it
// counts with the sequence of its first delivery. The ack of the last pending message covers
// every delivery.
func (c *Consumer) FloorFor(a Ack) uint64 {
	policy := c.config.AckPolicy
	if policy != server.AckAll && policy != server.AckFlowControl || a.ConsumerSeq <= c.floorConsumer || a.ConsumerSeq >= c.nextSeq {
		return a.ConsumerSeq
	}
	if c.unacked.Last() <= a.StreamSeq {
		return c.nextSeq - 1
	}
	if d := c.unacked.At(a.StreamSeq); d != nil && d.ConsumerSeq > c.floorConsumer {
		return d.ConsumerSeq
	}
	return a.ConsumerSeq
}
