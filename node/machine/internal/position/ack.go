package position

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/inflight"
	"holdfast/node/machine/internal/nanos"
)

// Acknowledge is Settle for a delivery that the client has acknowledged.
func (p *Position) Acknowledge(d *inflight.Delivery, now int64) {
	p.lastAck = now
	p.Settle(d)
}

// Settle removes an unacknowledged delivery, and advances the ack floor as far as possible
// (consumer.moveAckFloor of the NATS server).
func (p *Position) Settle(d *inflight.Delivery) {
	seq, first := d.Seq, d.ConsumerSeq
	p.Unacked.Remove(d)
	if p.keys != nil {
		p.ReleaseKey(seq)
		return
	}
	if p.Unacked.Len() == 0 {
		p.floorConsumer, p.floorStream = p.nextSeq-1, p.lastGiven
		return
	}
	if first != p.floorConsumer+1 {
		return
	}
	p.floorConsumer, p.floorStream = first, seq
	if next := p.Unacked.After(seq); next != nil {
		p.floorConsumer, p.floorStream = next.ConsumerSeq-1, next.Seq-1
	}
}

// RaiseFloor makes an ack the ack floor, and reports whether it could. The caller must then remove the
// deliveries up to the ack.
func (p *Position) RaiseFloor(a *command.Ack, now int64) bool {
	if a.ConsumerSeq <= p.floorConsumer || a.StreamSeq <= p.floorStream || a.ConsumerSeq >= p.nextSeq {
		return false
	}
	p.lastAck = now
	p.floorConsumer, p.floorStream = a.ConsumerSeq, a.StreamSeq
	return true
}

// FloorFor returns the consumer sequence to propose with a positive ack.
func (p *Position) FloorFor(a command.Ack) uint64 {
	if p.config.AckPolicy != server.AckAll && p.config.AckPolicy != server.AckFlowControl {
		return a.ConsumerSeq
	}
	if a.ConsumerSeq == 0 && p.config.AckPolicy == server.AckAll { // a script has built the ack from the stream's sequence
		a.ConsumerSeq = p.floorConsumer + 1
	}
	if a.ConsumerSeq <= p.floorConsumer || a.ConsumerSeq >= p.nextSeq {
		return a.ConsumerSeq
	}
	if p.Unacked.Last() <= a.StreamSeq {
		return p.nextSeq - 1
	}
	if d := p.Unacked.At(a.StreamSeq); d != nil && d.ConsumerSeq > p.floorConsumer {
		return d.ConsumerSeq
	}
	return a.ConsumerSeq
}

// Progress restarts the ack wait of a message, unless its redelivery is already due
// (consumer.progressUpdate of the NATS server). It reports whether the position changed.
func (p *Position) Progress(a *command.Ack, now int64) bool {
	d := p.Unacked.At(a.StreamSeq)
	if d == nil || isDue(d, now) {
		return false
	}
	p.Unacked.Arm(d, p.dueAfter(d.Count, now))
	return true
}

func isDue(d *inflight.Delivery, now int64) bool { return d.Due > 0 && d.Due <= now }

// Nak makes a message due again (consumer.processNak of the NATS server). It reports whether the
// position changed.
func (p *Position) Nak(a *command.Ack, now int64) bool {
	if a.ConsumerSeq <= p.floorConsumer || a.ConsumerSeq >= p.nextSeq {
		return false
	}
	d := p.Unacked.At(a.StreamSeq)
	if d == nil {
		return false
	}
	if a.Delay == 0 && isDue(d, now) {
		return false // it is due already, and keeps its turn
	}
	p.Unacked.Arm(d, nanos.Add(now, a.Delay))
	return true
}

// TakeBack undoes a delivery that reached no client (consumer.didNotDeliver of the NATS server). It
// reports whether the position changed.
func (p *Position) TakeBack(a *command.Ack, now int64) bool {
	d := p.Unacked.At(a.StreamSeq)
	if d == nil || uint64(d.Count) != a.Deliveries || d.Count == 0 {
		return false
	}
	p.Unacked.Return(d, now)
	return true
}
