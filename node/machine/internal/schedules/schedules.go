// Package schedules records when the message schedules of one stream are due (ADR-51).
//
// A schedule is a stored message with the header Nats-Schedule, and a subject has at most one. A Table
// owns the due times and their keys in the checkpoint. The caller must end a subject's schedule when
// it removes the schedule's message.
package schedules

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"

	"holdfast/node/machine/internal/checkpoint"
	"holdfast/node/machine/internal/msgindex"
	"holdfast/node/machine/internal/nanos"
	"holdfast/node/machine/internal/ram"
	"holdfast/node/machine/internal/timers"
	"holdfast/protocol"
)

// Schedule is a schedule with the time at which it is due.
type Schedule struct {
	Seq uint64
	Due int64 // nanoseconds since 1970
}

type schedule struct {
	Schedule
	saved   bool // a checkpoint has written its key
	dirty   bool // it has changed since the last checkpoint
	repeats bool
}

// Table is the schedules of one stream.
type Table struct {
	messages  *msgindex.Index
	bySubject map[uint32]schedule
	queue     timers.Queue
	saved     checkpoint.Object
	changed   []uint64 // sequences for the next checkpoint; some may no longer be schedules
	peak      int      // of bySubject; see ram.Shrunk
}

// New returns an empty table that saves its schedules under a stream's keys.
func New(messages *msgindex.Index, saved checkpoint.Object) Table {
	return Table{messages: messages, saved: saved}
}

// Len returns the number of schedules.
func (t *Table) Len() int { return len(t.bySubject) }

// Of returns the schedule of a subject.
func (t *Table) Of(id uint32) (Schedule, bool) {
	found, ok := t.bySubject[id]
	return found.Schedule, ok
}

// IsDueAt reports whether the message with that sequence is a schedule with that due time.
func (t *Table) IsDueAt(seq uint64, due int64) bool {
	id, ok := t.subjectOf(seq)
	return ok && t.bySubject[id].Due == due
}

// Advance makes the schedule with that sequence due at an earlier date. It reports whether it has.
func (t *Table) Advance(seq, due uint64) bool {
	id, ok := t.subjectOf(seq)
	old, _ := t.Of(id)
	if ok = ok && 0 < due && due < uint64(old.Due); ok {
		t.Set(id, seq, int64(due))
	}
	return ok
}

// subjectOf returns the subject of the schedule in a message, or false if the message is none.
func (t *Table) subjectOf(seq uint64) (uint32, bool) {
	if len(t.bySubject) == 0 {
		return 0, false
	}
	id, ok := t.messages.SubjectOf(seq)
	found, scheduled := t.bySubject[id]
	return id, ok && scheduled && found.Seq == seq
}

// Set makes message seq the schedule of a subject, or changes its due time. The caller must first
// End a schedule in another message.
func (t *Table) Set(id uint32, seq uint64, due int64) {
	old := t.bySubject[id]
	if old.Seq != seq {
		old = schedule{}
	}
	ram.SetIn(&t.bySubject, id, schedule{Schedule: Schedule{seq, due}, saved: old.saved, dirty: true, repeats: old.repeats})
	t.changed = append(t.changed, seq)
	if t.queue.Len() > 2*len(t.bySubject)+64 {
		t.queue.Compact(t.current)
	}
	t.queue.Push(timers.Timer{Due: due, Order: seq, Seq: seq})
}

// MarkRepeating follows a Set, and notes that the schedule fires more than once.
func (t *Table) MarkRepeating(id uint32) {
	one := t.bySubject[id]
	one.repeats = true
	t.bySubject[id] = one
}

// Repeats reports whether the schedule of a subject is marked as repeating.
func (t *Table) Repeats(id uint32) bool { return t.bySubject[id].repeats }

// End ends the schedule of a subject, and reports whether it had one.
func (t *Table) End(id uint32) bool {
	old, ok := t.bySubject[id]
	if old.saved {
		t.saved.DeletePage(checkpoint.KeySchedule, old.Seq)
	}
	delete(t.bySubject, id)
	return ok
}

// Clear ends all schedules.
func (t *Table) Clear() {
	for _, old := range t.bySubject { // the checkpoint sorts its deletions
		if old.saved {
			t.saved.DeletePage(checkpoint.KeySchedule, old.Seq)
		}
	}
	t.bySubject, t.queue, t.changed = nil, timers.Queue{}, nil
}

func (t *Table) current(timer timers.Timer) bool { return t.IsDueAt(timer.Seq, timer.Due) }

// NextDue returns the time at which the first schedule is due, or 0.
func (t *Table) NextDue() int64 {
	for ; t.queue.Len() > 0; t.queue.Pop() {
		if first := t.queue.First(); t.current(first) {
			return first.Due
		}
	}
	return 0
}

// EachDue calls f for the schedules that are due at or before now, in no order, until f returns false.
func (t *Table) EachDue(now int64, f func(Schedule) bool) {
	t.queue.EachDue(now, math.MaxInt, func(timer timers.Timer) bool {
		return !t.current(timer) || f(Schedule{Seq: timer.Seq, Due: timer.Due})
	})
}

// Sorted returns all schedules in the order of their sequences.
func (t *Table) Sorted() []Schedule {
	all := make([]Schedule, 0, len(t.bySubject))
	for _, one := range t.bySubject {
		all = append(all, one.Schedule)
	}
	slices.SortFunc(all, func(a, b Schedule) int { return cmp.Compare(a.Seq, b.Seq) })
	return all
}

// Checkpoint writes the schedules that changed.
func (t *Table) Checkpoint() {
	for _, seq := range t.changed {
		id, ok := t.subjectOf(seq)
		if one := t.bySubject[id]; ok && one.dirty {
			value := binary.AppendUvarint(nil, uint64(one.Due))
			if one.repeats {
				value = append(value, 1)
			}
			t.saved.PutPage(checkpoint.KeySchedule, seq, value)
			one.saved, one.dirty = true, false
			t.bySubject[id] = one
		}
	}
	t.changed = nil
}

// Restore decodes one schedule. The message index must be restored already.
func (t *Table) Restore(seq uint64, body *protocol.Reader) error {
	due := body.Uvarint()
	repeats := len(body.Rest) > 0 && body.Byte() == 1
	id, ok := t.messages.SubjectOf(seq)
	if _, twice := t.bySubject[id]; !ok || twice || due > nanos.Max {
		body.Fail()
	}
	if err := body.Done("schedule"); err != nil {
		return err
	}
	ram.SetIn(&t.bySubject, id, schedule{Schedule: Schedule{seq, int64(due)}, saved: true, repeats: repeats})
	t.queue.Push(timers.Timer{Due: int64(due), Order: seq, Seq: seq})
	return nil
}

// Shrink frees memory that the table no longer needs.
func (t *Table) Shrink() { t.bySubject = ram.Shrunk(t.bySubject, &t.peak) }

// Memory returns the estimated RAM in bytes.
func (t *Table) Memory() int64 { return int64(t.peak*ram.ScheduleBytes) + t.queue.Memory() }
