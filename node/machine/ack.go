package machine

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/losscause"
	"holdfast/node/machine/internal/command"
	"holdfast/protocol"
)

// acks applies an acks command. The reason belongs to the last ack.
func (m *Machine) acks(body *protocol.Reader, reason []byte, result *Result) {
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
		changed := false
		switch a.Kind {
		case AckDone:
			c.acknowledge(&a)
		case AckTerm:
			switch {
			case !c.hasLetters():
				c.discard(&a)
			case len(body.Rest) == 0:
				c.terminate(&a, reason)
			default:
				c.terminate(&a, nil)
			}
		case AckNak:
			changed = c.position.Nak(&a, m.now)
		case AckProgress:
			changed = c.position.Progress(&a, m.now)
			if changed {
				c.progress = progress{seq: a.StreamSeq, due: c.position.Unacked.At(a.StreamSeq).Due}
			}
		case AckReturn:
			changed = c.position.TakeBack(&a, m.now)
		}
		if changed {
			c.touch()
		}
	}
}

// acknowledge applies an AckDone.
func (c *Consumer) acknowledge(a *Ack) {
	if c.confirmsCopies() {
		c.ack(a)
		c.revokeCopied(a)
		return
	}
	c.revokeAcknowledged(a)
	c.ack(a)
}

// ack applies a positive ack or a termination (consumer.processAckMsg of the NATS server).
func (c *Consumer) ack(a *Ack) {
	if a.StreamSeq > c.position.LastGiven() {
		return
	}
	c.touch()
	switch c.config.AckPolicy {
	case server.AckExplicit:
		if d := c.position.Unacked.At(a.StreamSeq); d != nil {
			c.position.Acknowledge(d, c.stream.machine.now)
		}
		if !c.hasLetters() { // only its copy ends the wait of a letter
			c.position.Unacked.ForgetExhausted(a.StreamSeq)
		}
		// This also releases a message that a reset skipped while a client had it.
		c.stream.released(a.StreamSeq)
	case server.AckAll, server.AckFlowControl:
		c.ackUpTo(a)
	}
}

// discard applies an AckTerm to a consumer without dead letters.
func (c *Consumer) discard(a *Ack) {
	wasOpen := c.position.Unacked.At(a.StreamSeq) != nil
	c.ack(a)
	if wasOpen && c.position.Unacked.At(a.StreamSeq) == nil { // AckAll ignores an ack at or below its floor
		c.loseDelivered(losscause.Term, a.StreamSeq)
	}
}

// ackUpTo acknowledges all deliveries up to one, except earlier messages that were given up. An
// interest stream leaves to the review the messages that the entry's budget cannot remove.
func (c *Consumer) ackUpTo(a *Ack) {
	if !c.position.RaiseFloor(a, c.stream.machine.now) {
		return
	}
	s, left := c.stream, uint64(0)
	m, inSteps := s.machine, s.config.Retention == server.InterestPolicy
	for d := c.position.Unacked.After(0); d != nil && d.Seq <= a.StreamSeq; d = c.position.Unacked.After(0) {
		seq := d.Seq
		c.position.Unacked.Remove(d)
		c.confirm(seq)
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
	if !c.hasLetters() && c.position.Unacked.ForgetExhausted(a.StreamSeq) {
		s.released(a.StreamSeq)
	}
	if left > 0 {
		s.reviewPart(left, a.StreamSeq+1, true)
	}
}

// FloorFor returns the consumer sequence to propose with a positive ack. Where an ack covers all
// earlier messages, that sequence becomes the ack floor, and acks at or below the floor are
// ignored. A redelivery has a higher sequence than later messages that are still pending, so it
// counts with the sequence of its first delivery. The ack of the last pending message covers
// every delivery.
func (c *Consumer) FloorFor(a Ack) uint64 { return c.position.FloorFor(a) }
