package deadletter

import (
	"errors"
	"fmt"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
	"holdfast/node/serving/rights"
)

// round is one attempt to store the first letters of a backlog.
type round struct {
	*Mover
	*backlog
	into     *machine.Stream
	subject  []byte // under which into stores the copies
	cost     int
	proposed bool
}

// run proposes copies, and returns the obstacle that remains.
func (r *round) run() error {
	c := r.consumer
	t, known := r.targets[c.Incarnation()]
	if !known {
		t.stream, t.err = findTarget(c.Stream(), c.Config())
		r.targets[c.Incarnation()] = t
		r.queue, r.oversized, r.grown = nil, nil, true
	}
	if t.err != nil {
		return t.err
	}
	if err := rights.CheckDeadLetters(r.Rights, c); err != nil {
		return err
	}
	if r.Incomplete(t.stream) {
		return fmt.Errorf("stream %q waits for its declared consumers; if that lasts, correct their definitions", t.stream.Name())
	}
	r.into, r.subject = t.stream, r.publisher.StoredSubject(t.stream, []byte(c.DeadLetters().Subject))
	r.fillQueue()
	for i := 0; i < len(r.queue) && r.cost < roundBytes; i++ {
		if r.into.AwaitsOutbox() {
			break
		}
		switch err := r.propose(r.queue[i]); {
		case err == errOversized:
			at, _ := slices.BinarySearch(r.oversized, r.queue[i])
			r.oversized = slices.Insert(r.oversized, at, r.queue[i])
		case err != nil:
			return err
		}
	}
	if len(r.oversized) > 0 {
		return fmt.Errorf("the copy of message %d is too large for stream %q; raise that stream's limits, or delete the message", r.oversized[0], r.into.Name())
	}
	return nil
}

// fillQueue drops the settled letters at the head of the queue, and fills an empty queue again.
func (r *round) fillQueue() {
	for len(r.oversized) > 0 && !r.waits(r.oversized[0]) {
		r.oversized = r.oversized[1:]
	}
	for len(r.queue) > 0 && (!r.waits(r.queue[0]) || r.isOversized(r.queue[0])) {
		r.queue = r.queue[1:]
	}
	if len(r.queue) == 0 && r.grown {
		r.queue, r.grown = slices.DeleteFunc(r.consumer.WaitingLetters(), r.isOversized), false
	}
}

func (r *round) waits(seq uint64) bool {
	_, ok := r.consumer.Letter(seq)
	return ok
}

func (r *round) isOversized(seq uint64) bool {
	_, found := slices.BinarySearch(r.oversized, seq)
	return found
}

var errOversized = errors.New("the copy is too large")

// propose adds the copy of a letter to the open batch, unless the letter no longer waits. It leaves out a
// copy that the target would refuse, so that a full target does not fill the log.
func (r *round) propose(seq uint64) error {
	letter, ok := r.consumer.Letter(seq)
	if !ok || r.isOversized(seq) {
		return nil
	}
	r.cost += max(int(letter.Size), letterCost)
	r.Batcher.MakeRoom(int(letter.Size) + letterCost)
	original, ok := r.Reader.Read(letter.Location)
	if !ok {
		return fmt.Errorf("message %d is corrupt and waits for its repair; see holdfast status", seq)
	}
	original.Header = r.publisher.VouchedHeader(r.consumer.Stream(), seq, original.Header)
	r.header = appendHeader(r.header[:0], r.consumer, &letter, &original)
	if refusal := r.into.CheckLetter(&machine.Message{Subject: r.subject, Header: r.header, Payload: original.Payload}); refusal != nil {
		if isAboutSize(refusal) {
			return errOversized
		}
		return fmt.Errorf("stream %q refuses them (%s); make space in that stream, or change its configuration", r.into.Name(), refusal.Description)
	}
	disk := frontend.DiskBytes(len(r.header)+len(original.Payload), len(r.subject))
	if r.Admission.FreeDiskFor(r.into) < disk {
		return errors.New("the cluster has no free disk space; delete messages, or add space")
	}
	if !r.Admission.For(frontend.Messages, r.into).TakeMemory(frontend.MessageMemory(r.into, r.subject, nil), frontend.ForReplacing) { // no header has an effect
		return errors.New("the memory budget is used up; delete messages, or raise the budget")
	}
	r.Admission.ChargeDisk(disk)
	r.Batcher.Builder().DeadLetter(r.consumer.Incarnation(), seq)
	r.Batcher.Builder().Publish(r.into.Incarnation(), r.subject, r.header, original.Payload)
	r.publisher.NoteWrite(r.into)
	r.publisher.NoteWrite(r.consumer.Stream()) // a later read must not see the original
	r.proposed = true
	return nil
}

// isAboutSize reports whether a stream refuses a message because of its size alone.
func isAboutSize(refusal *server.ApiError) bool {
	return server.IsNatsErr(refusal, server.JSStreamMessageExceedsMaximumErr, server.JSStreamHeaderExceedsMaximumErr) ||
		refusal.Description == server.ErrMsgTooLarge.Error()
}
