package wal

import (
	"slices"

	"holdfast/protocol"
	"holdfast/wal/internal/layout"
)

// Meta is what a store knows about itself.
type Meta struct {
	Owner    Owner
	Identity protocol.Identity
	// Boot rises with every opening, before anything else can be done with the
	// store. Counter rises with every Commit that changes what a status tells.
	Boot, Counter uint64
	HardState     protocol.HardState
	Promise       protocol.Attempt
	// Granted lists the attempts that this very store promised, oldest first
	// (rule P4); a promise is its last.
	Granted []protocol.Attempt
	// Replaced is the lineage that was lost with the quarantined store before
	// this one; blank once this one holds a lineage. UnknownLineage: it could
	// not be read any more.
	Replaced protocol.Lineage
	// CheckpointIndex is the last index that the checkpoint contains; zero: there
	// is none. Entries at or below Horizon <= CheckpointIndex may be gone.
	CheckpointIndex, Horizon uint64
	// What the log says up to CheckpointIndex.
	Configuration protocol.Configuration
	Epoch         uint64
	Foundings     []protocol.Founding
	Stamp         int64 // nanoseconds since 1970
}

func (st *state) meta() Meta {
	return Meta{
		Owner:           Owner(st.checkpoint.Owner),
		Identity:        st.head.Identity,
		Boot:            st.head.Boot,
		Counter:         st.head.Counter,
		HardState:       st.head.HardState,
		Promise:         st.head.Promise,
		Granted:         slices.Clone(st.checkpoint.Granted),
		Replaced:        st.checkpoint.Replaced,
		CheckpointIndex: st.checkpoint.Index,
		Horizon:         st.checkpoint.Horizon,
		Configuration:   st.checkpoint.Configuration.Clone(),
		Epoch:           st.checkpoint.Epoch,
		Foundings:       slices.Clone(st.checkpoint.Foundings),
		Stamp:           st.checkpoint.Stamp,
	}
}

// state is what a store keeps in memory about one commit. It never changes once it is published,
// because the readers of that commit use it.
type state struct {
	// head has the totals and segments of the last transaction, and everything else as of this commit.
	head       layout.Head
	checkpoint layout.Checkpoint
	// marks begin at index 1 and ascend. A longer slice may share the memory.
	marks []protocol.Mark
	// tail is the end of the log as far as the index does not have it yet. It replaces whatever the
	// index has from its first entry on.
	tail []layout.Entry
	// framed: frames were written since the last transaction. tailCost is what they will add to the index.
	framed   bool
	tailCost indexCost
	// packed: no entry above this index is in a pack. A backlog or a snapshot can take it beyond the checkpoint.
	packed uint64
	// saved is how many bytes compression saves.
	saved int64
	// checkpoints counts the checkpoints and drops since the store was opened.
	checkpoints uint64
	// dying are the entries that those checkpoints declared dead and that are still there. A shorter
	// or longer slice may share the memory.
	dying []uint64
}

// mark returns the run that holds an index of the log.
func (st *state) mark(index uint64) (protocol.Mark, bool) {
	if index == 0 || index > st.head.Last {
		return protocol.Mark{}, index == 0
	}
	return layout.FindMark(st.marks, index)
}

// bytes is about the size of the entries and the pairs.
func (st *state) bytes() int64 {
	bytes := int64(st.head.Log.Bytes + st.head.Pairs.Bytes)
	for i := range st.tail {
		bytes += int64(st.tail[i].Size)
	}
	return bytes
}

// inTail returns the entry at an index of the log if the tail has it.
func (st *state) inTail(index uint64) *layout.Entry {
	if len(st.tail) == 0 || index < st.tail[0].Index {
		return nil
	}
	return &st.tail[index-st.tail[0].Index]
}

// with returns the state after a change of the log and the hard state.
func (st *state) with(f *layout.Frame) *state {
	next := *st
	next.head.Frames, next.head.Counter, next.head.HardState = f.Number, f.Counter, f.HardState
	next.framed, next.tailCost = true, st.tailCost.plus(costOf(f.Entries, false))
	if len(f.Entries) > 0 {
		next.marks = spliceMarks(st.marks, f.Entries)
		next.tail = layout.Splice(st.tail, f.Entries)
		next.head.Last = f.Entries[len(f.Entries)-1].Index
	}
	return &next
}

// spliceMarks returns the marks of a log in which entries replace everything from the first of them
// on. It overwrites no element of marks.
func spliceMarks(marks []protocol.Mark, entries []layout.Entry) []protocol.Mark {
	for n := len(marks); n > 0 && marks[n-1].Index >= entries[0].Index; n-- {
		marks = marks[: n-1 : n-1]
	}
	for i := range entries {
		if e, n := &entries[i], len(marks); n == 0 || marks[n-1].Term != e.Term || marks[n-1].Lineage != e.Lineage {
			marks = append(marks, e.Mark())
		}
	}
	return marks
}

// apply changes an unpublished state by the parts of a write that no frame can hold.
func (st *state) apply(w *protocol.Write) {
	record := &st.checkpoint
	if w.Promise != nil {
		st.head.Promise = *w.Promise
		if *w.Promise != (protocol.Attempt{}) && !slices.Contains(record.Granted, *w.Promise) {
			kept := record.Granted[max(0, len(record.Granted)+1-layout.MaxGranted):]
			record.Granted = append(slices.Clip(kept), *w.Promise)
		}
	}
	if w.Identity != nil {
		st.head.Identity = *w.Identity
		record.Granted = nil // a fresh store has granted nothing
		if !w.Identity.Lineage.Blank() {
			record.Replaced = protocol.Lineage{}
		}
	}
	if c := w.Checkpoint; c != nil {
		record.Index, record.Horizon = c.Index, c.Horizon
		record.Configuration = c.Configuration.Clone()
		record.Epoch, record.Stamp = c.Epoch, c.Stamp
		record.Foundings = slices.Clone(c.Foundings)
		st.dying = append(st.dying, c.Dead...) // readers of the old state do not see that far
		st.checkpoints++
	}
}

// states are the durable state and, during a transaction, the state that it makes. A read
// transaction can already see the latter, because bbolt writes the meta page before it syncs.
type states struct {
	durable *state
	next    *state // nil between transactions
}

// of returns the state that a read transaction sees, or nil if commits have passed since it began.
func (s *states) of(transaction uint64) *state {
	switch {
	case s.durable.head.Transaction == transaction:
		return s.durable
	case s.next != nil && s.next.head.Transaction == transaction:
		return s.next
	}
	return nil
}
