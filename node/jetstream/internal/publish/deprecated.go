package publish

import (
	"holdfast/node/internal/serving/frontend"
	"holdfast/node/machine"
)

// This file serves the deprecated mode in which only the leader listens to clients; see deprecated.go
// in package jetstream. A member never reaches it, because origins resend their messages.

// maxHandoffBytes bounds the bytes of open batches that a handoff forwards, because all publishers
// wait for them.
const maxHandoffBytes = 4 << 20

// HoldBatches passes the unfinished atomic and fast-ingest batches to the Handoff, for the next leader.
// It drops the atomic batches beyond maxHandoffBytes. The messages of the others go without reply
// subjects, because each already got its response.
func (p *Publisher) HoldBatches() {
	left := maxHandoffBytes
	for _, b := range listed[*atomicBatch](&p.atomic.order) {
		p.atomic.remove(b)
		if len(b.arena) <= left {
			left -= len(b.arena)
			p.atomic.hold(b, nil)
		}
	}
	for _, b := range listed[*fastBatch](&p.fast.order) {
		for _, one := range b.steps.held {
			p.Handoff.Hold(one.message)
		}
		if b.steps.end != nil {
			p.Handoff.Hold(b.steps.end.message)
		}
		b.steps.held, b.steps.end = nil, nil
	}
}

// ResumeBatches continues the fast-ingest batches after an abandoned handoff.
func (p *Publisher) ResumeBatches() {
	for _, b := range listed[*fastBatch](&p.fast.order) {
		p.fast.resumeSteps(b)
	}
}

// handsOver leaves a message to the next leader during a handoff, and reports whether it did.
func (p *Publisher) handsOver(m *frontend.Message) bool {
	if !p.Batcher.Leads() {
		p.Handoff.Hold(*m)
	}
	return !p.Batcher.Leads()
}

// handsOver does the same for a committed batch.
func (ab *atomicBatches) handsOver(b *atomicBatch, reply []byte) bool {
	if !ab.Batcher.Leads() {
		ab.hold(b, reply)
	}
	return !ab.Batcher.Leads()
}

// handsOver does the same for a step, once the next leader serves.
func (fb *fastBatches) handsOver(one *step) bool {
	return fb.Handoff.Role() == frontend.Yielding && fb.publisher.handsOver(&one.message)
}

// hold keeps a batch for the next leader. If a message has committed the batch, it gets its response
// at reply.
func (ab *atomicBatches) hold(b *atomicBatch, reply []byte) {
	for i := range b.messages {
		subject, header, payload := b.message(i)
		m := frontend.Message{Subject: subject, Header: header, Payload: payload}
		if i == len(b.messages)-1 && b.end == nil {
			m.Reply = reply
			if b.job != nil {
				m.Header = b.job.header
			}
		}
		ab.Handoff.Hold(m)
	}
	if b.end != nil {
		ab.Handoff.Hold(*b.end)
	}
}

// AppliedLate sends the PubAck.
func (c *pubAckCompletion) AppliedLate(_ *frontend.Waiter, reply []byte, result *machine.Result) {
	(*Publisher)(c).sendPubAck(reply, result, "")
}

// AppliedLate responds to the publisher.
func (c *resultCompletion) AppliedLate(_ *frontend.Waiter, _ []byte, result *machine.Result) {
	c.respond(result)
}
