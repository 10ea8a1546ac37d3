package publish

import (
	"cmp"
	"encoding/json"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/counter"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

// In a counter stream, each message of a fast-ingest batch is an increment too. The leader computes
// its sum, and the machine stores it only if the sum was computed from the last message of its subject
// (see package counter). Otherwise the machine also skips the later messages of the batch
// (machine.FastMember.Resumes), so that the batch keeps its order. The leader holds all of them until
// no message of the batch is in flight, and then proposes them again in order.

// step is a message of a batch for a counter stream, as it arrived.
type step struct {
	message frontend.Message
	seq     uint64 // its number in the batch
	last    bool   // it ends the batch
	total   *counter.Total
	batch   *fastBatch
	ticket  frontend.Ticket // while the message is held
}

// steps tracks the messages of a batch for a counter stream.
type steps struct {
	begun    bool    // a message was proposed, which announces the batch to the machine
	inFlight int     // proposed messages without a result
	held     []*step // wait to be proposed, ordered by number
	end      *step   // ends the batch once no message waits; nil if none has arrived
}

func (s *steps) waiting() bool { return s.inFlight > 0 || len(s.held) > 0 }

// takeStep takes a message that is in order.
func (fb *fastBatches) takeStep(s *machine.Stream, b *fastBatch, m *frontend.Message, fast *fastSubject, reply []byte) {
	one := &step{message: frontend.CloneMessage(m), seq: fast.seq, last: fast.operation == server.FastBatchOpCommit}
	b.committing = one.last
	b.pending++
	fb.confirmStart(b, fast, reply)
	if len(b.steps.held) > 0 || !fb.proposeStep(s, b, one) {
		fb.hold(b, one)
	}
}

// dropSteps gives up the messages of a batch that wait.
func (fb *fastBatches) dropSteps(b *fastBatch) {
	for _, one := range b.steps.held {
		fb.dropStep(one, b.cancelled && one.last)
	}
	if end := b.steps.end; end != nil {
		fb.dropStep(end, b.cancelled)
	}
	b.steps.held, b.steps.end = nil, nil
}

// dropStep settles a message that waits. respond says that its publisher has not heard of the batch's end.
func (fb *fastBatches) dropStep(one *step, respond bool) {
	fb.Requests.Resume(one.ticket, one.message.Reply, func() {
		if respond {
			fb.reportCancelled(one.message.Reply)
		}
	})
}

// hold keeps the current message, which has to wait, in order with the others.
func (fb *fastBatches) hold(b *fastBatch, one *step) {
	s := &b.steps
	one.ticket = fb.Requests.Keep()
	at, _ := slices.BinarySearchFunc(s.held, one.seq, func(held *step, seq uint64) int { return cmp.Compare(held.seq, seq) })
	s.held = slices.Insert(s.held, at, one)
}

// proposeStep proposes a message or refuses it. It returns false if the message has to wait for other
// increments of its counter. The batch is resumed after those.
func (fb *fastBatches) proposeStep(s *machine.Stream, b *fastBatch, one *step) bool {
	m := &one.message
	header, _ := wire.StripAPILevel(fb.publisher.publishedHeader(s, m))
	header = withLeastTTL(s, header)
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
	fb.Batcher.MakeRoom(sum.Size() + len(subject) + len(b.id) + len(member.Reply) + 3*frontend.CommandOverhead)
	fb.Batcher.Builder().Fast(s.Incarnation(), &member)
	fb.counters.AddToBatch(s, subject, &sum)
	fb.publisher.NoteWrite(s)
	one.total = sum.Total
	b.steps.inFlight++
	one.batch = b
	fb.waitForMember(fastMessage{batch: b, seq: one.seq, last: one.last, step: one}, m.Reply)
	return true
}

// stepRefused refuses a message that was not proposed. A batch that forbids gaps ends before that
// message, once its messages in flight are decided.
func (fb *fastBatches) stepRefused(s *machine.Stream, b *fastBatch, one *step, apiErr *server.ApiError) {
	fb.publisher.Admission.Rejected(apiErr)
	b.pending--
	if one.seq == 1 && !b.gapOk {
		fb.close(b, true)
		fb.publisher.refusePublish(one.message.Reply, s, nil, apiErr)
		return
	}
	if body, err := json.Marshal(server.BatchFlowErr{Sequence: one.seq, Error: apiErr}); err == nil {
		fb.Bus.Publish(one.message.Reply, nil, nil, body)
	}
	if b.gapOk && !one.last {
		if b.pending == 0 {
			b.decided = b.received
		}
		return
	}
	b.received = one.seq - 1
	b.pending = b.steps.inFlight
	fb.dropSteps(b)
	fb.end(b, &one.message)
}

// holdStep takes back a message that was not stored, because its sum was out of date or because an
// earlier message of its batch was not stored.
func (fb *fastBatches) holdStep(b *fastBatch, one *step) {
	fb.hold(b, one)
	fb.resumeSteps(b)
}

// resumeSteps proposes the held messages again once no message of their batch is in flight. When none
// is left and the end has arrived, it ends the batch.
func (fb *fastBatches) resumeSteps(b *fastBatch) {
	s := fb.Machine.StreamOf(b.stream)
	if b.over || b.steps.inFlight > 0 || s == nil {
		return
	}
	requests := fb.Requests
	for waits := false; len(b.steps.held) > 0 && !b.over && !waits; {
		one := b.steps.held[0]
		b.steps.held = b.steps.held[1:] // a refusal drops the rest too, unless the batch allows gaps
		requests.Resume(one.ticket, one.message.Reply, func() {
			if waits = !fb.proposeStep(s, b, one); waits {
				fb.hold(b, one)
			}
		})
	}
	if end := b.steps.end; end != nil && !b.over && !b.steps.waiting() {
		b.steps.end = nil
		requests.Resume(end.ticket, end.message.Reply, func() { fb.end(b, &end.message) })
	}
}
