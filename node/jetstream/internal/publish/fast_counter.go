package publish

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/frontend"
	"holdfast/node/jetstream/internal/counter"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// A message of a fast-ingest batch for a stream of counters is an increment as well:
// its sum is made here, and it is stored only if that was made from the last message
// of its subject (see counter.go). If it was not, the machine stores nothing of the
// batch behind it either (machine.FastMember.Resumes), so that the batch keeps its
// order. All of them are held here until nothing of the batch is on its way any more,
// and begin anew then, in their order.

// step is a message of a batch as it came.
type step struct {
	message frontend.Message
	seq     uint64 // its number in the batch
	last    bool   // it ends the batch
	total   *counter.Total
	batch   *fastBatch
}

// steps are the messages of a batch for a stream of counters.
type steps struct {
	begun    bool              // the machine hears of the batch with the first one that is proposed
	inFlight int               // in the log, outcome not known
	held     []*step           // wait to be proposed; numbers rise
	end      *frontend.Message // ends the batch when nothing waits any more; nil: none has come
}

func (s *steps) waiting() bool { return s.inFlight > 0 || len(s.held) > 0 }

// takeStep takes a message that is in order.
func (fb *fastBatches) takeStep(s *machine.Stream, b *fastBatch, m *frontend.Message, fast *fastSubject, reply []byte) {
	one := &step{
		message: frontend.Message{Subject: bytes.Clone(m.Subject), Reply: bytes.Clone(m.Reply), Header: bytes.Clone(m.Header), Payload: bytes.Clone(m.Payload)},
		seq:     fast.seq, last: fast.operation == server.FastBatchOpCommit,
	}
	b.committing = one.last
	b.pending++
	fb.confirmStart(b, fast, reply)
	if len(b.steps.held) > 0 || !fb.proposeStep(s, b, one) {
		b.steps.hold(one)
	}
}

// hold keeps a message that has to wait, in its place.
func (s *steps) hold(one *step) {
	at, _ := slices.BinarySearchFunc(s.held, one.seq, func(held *step, seq uint64) int {
		if held.seq < seq {
			return -1
		}
		return 1
	})
	s.held = slices.Insert(s.held, at, one)
}

// proposeStep proposes to store a message, or refuses it. It reports false if the
// message has to wait for others of its counter; then it will be resumed.
func (fb *fastBatches) proposeStep(s *machine.Stream, b *fastBatch, one *step) bool {
	m := &one.message
	header, _ := wire.StripAPILevel(fb.publisher.storedHeader(m.Header))
	if leavesMarkers(s) {
		header = fb.publisher.withLeastTTL(s, header)
	}
	subject := b.of.transforms.storedSubject(m.Subject)
	sum, apiErr := fb.counters.Add(s, subject, header, m.Payload)
	if apiErr != nil {
		fb.stepRefused(s, b, one, apiErr)
		return true
	}
	if sum.Total.Broken() {
		sum.Total.RunLater(func() { fb.resumeSteps(b) })
		return false
	}
	member := machine.FastMember{ID: []byte(b.id), Seq: one.seq, Last: one.last, GapOk: b.gapOk, Resumes: b.steps.inFlight == 0}
	if !b.steps.begun {
		b.steps.begun = true
		member.Begin, member.Flow, member.Reply = true, b.most, m.Reply
	}
	fb.batcher.MakeRoom(sum.Size() + len(subject) + len(b.id) + len(member.Reply) + 3*frontend.CommandOverhead)
	fb.addMember(s, &member)
	fb.counters.AddToBatch(s, subject, &sum)
	fb.publisher.NoteWrite(s)
	one.total = sum.Total
	b.steps.inFlight++
	one.batch = b
	fb.waitForMember(fastMessage{batch: b, seq: one.seq, last: one.last, step: one}, m.Reply)
	return true
}

// stepRefused refuses a message that was not proposed. A batch without gaps ends
// before it, when what is on its way is decided.
func (fb *fastBatches) stepRefused(s *machine.Stream, b *fastBatch, one *step, apiErr *server.ApiError) {
	b.pending--
	if one.seq == 1 && !b.gapOk {
		fb.close(b, true)
		fb.publisher.refusePublish(one.message.Reply, s, nil, apiErr)
		return
	}
	if body, err := json.Marshal(server.BatchFlowErr{Sequence: one.seq, Error: apiErr}); err == nil {
		fb.bus.Publish(one.message.Reply, nil, nil, body)
	}
	if b.gapOk && !one.last {
		if b.pending == 0 {
			b.decided = b.received
		}
		return
	}
	b.received = one.seq - 1
	b.pending, b.steps.held = b.steps.inFlight, nil
	fb.end(b, &one.message)
}

// holdStep takes a message back that was not stored because of what its sum was made
// from, or because one before it in its batch was not.
func (fb *fastBatches) holdStep(b *fastBatch, one *step) {
	if fb.handoff.Role() == frontend.Yielding {
		fb.handoff.Hold(&one.message)
		return
	}
	b.steps.hold(one)
	fb.resumeSteps(b)
}

// resumeSteps begins anew with messages that wait, once nothing of their batch is on
// its way, and ends the batch when none is left and it is time to.
func (fb *fastBatches) resumeSteps(b *fastBatch) {
	s := fb.machine.StreamOf(b.stream)
	if b.over || b.steps.inFlight > 0 || s == nil || fb.handoff.Role() != frontend.Leading {
		return
	}
	for len(b.steps.held) > 0 && !b.over {
		one := b.steps.held[0]
		b.steps.held = b.steps.held[1:] // all of them go when it is refused, unless gaps do not matter
		if !fb.proposeStep(s, b, one) {
			b.steps.hold(one)
			return
		}
	}
	if end := b.steps.end; end != nil && !b.over && !b.steps.waiting() {
		b.steps.end = nil
		fb.end(b, end)
	}
}

// resumeAllSteps goes on after an abandoned hand-over.
func (fb *fastBatches) resumeAllSteps() {
	for _, b := range fb.allBatches() {
		fb.resumeSteps(b)
	}
}

// holdSteps leaves what waits to the next leader.
func (fb *fastBatches) holdSteps() {
	for _, b := range fb.allBatches() {
		for _, one := range b.steps.held {
			fb.handoff.Hold(&one.message)
		}
		if b.steps.end != nil {
			fb.handoff.Hold(b.steps.end)
		}
		b.steps.held, b.steps.end = nil, nil
	}
}

// all returns the batches, the one that was heard from last at the end.
func (fb *fastBatches) allBatches() []*fastBatch {
	var all []*fastBatch
	for e := fb.order.Front(); e != nil; e = e.Next() {
		all = append(all, e.Value.(*fastBatch))
	}
	return all
}
