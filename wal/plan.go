package wal

import (
	"fmt"
	"slices"

	"holdfast/protocol"
	"holdfast/wal/internal/layout"
	"holdfast/wal/internal/seal"
)

// plan checks the writes of a commit against what the store holds, before anything is changed.
type plan struct {
	last, commit, packed uint64
	checkpoint, horizon  uint64
	saving               uint64 // the index of a checkpoint that another goroutine is writing
	hardState            protocol.HardState
	// entries are the net change of the log: they replace it from the first of them on.
	entries       []protocol.Entry
	identity      *protocol.Identity
	maxEntryBytes int

	dying       bool // there are entries to drop
	empty       bool // nothing to do
	status      bool // something changes that a status reports (rule P1)
	transaction bool // something changes that no frame can hold
}

func newPlan(st *state) plan {
	maxEntryBytes := MaxEntryBytes
	if st.head.Key != (layout.KeyID{}) {
		maxEntryBytes = seal.MaxEntryBytes
	}
	return plan{
		maxEntryBytes: maxEntryBytes,
		last:          st.head.Last,
		commit:        st.head.HardState.Commit,
		packed:        st.packed,
		checkpoint:    st.checkpoint.Index,
		horizon:       st.checkpoint.Horizon,
		hardState:     st.head.HardState,
		dying:         len(st.dying) > 0,
		empty:         true,
	}
}

func (p *plan) add(w *protocol.Write) error {
	if err := p.addEntries(w.Entries); err != nil {
		return err
	}
	if w.HardState != nil && *w.HardState != p.hardState {
		if w.HardState.Release > w.HardState.Commit {
			return fmt.Errorf("%w: release %d above commit %d", ErrInvalidWrite, w.HardState.Release, w.HardState.Commit)
		}
		p.status = p.status || w.HardState.Term != p.hardState.Term || w.HardState.Vote != p.hardState.Vote
		p.hardState, p.commit = *w.HardState, w.HardState.Commit
		p.empty = false
	}
	if w.Promise != nil || w.Identity != nil {
		p.status, p.empty, p.transaction = true, false, true
	}
	if w.Identity != nil {
		p.identity = w.Identity
	}
	if w.Checkpoint != nil {
		p.empty, p.transaction = false, true
		if err := p.addCheckpoint(w.Checkpoint); err != nil {
			return err
		}
	}
	if w.Drop && p.dying {
		p.empty, p.transaction = false, true
	}
	return nil
}

func (p *plan) addEntries(entries []protocol.Entry) error {
	if len(entries) == 0 {
		return nil
	}
	first := entries[0].Index
	switch protected := max(p.commit, p.checkpoint, p.saving, p.packed); {
	case first == 0 || first > p.last+1:
		return fmt.Errorf("%w: entry %d does not follow the last one, %d", ErrInvalidWrite, first, p.last)
	case first <= min(protected, p.last):
		return fmt.Errorf("%w: entry %d would replace one that is committed (up to %d)", ErrInvalidWrite, first, protected)
	}
	for i := range entries {
		e := &entries[i]
		if e.Index != first+uint64(i) {
			return fmt.Errorf("%w: entry %d after %d", ErrInvalidWrite, e.Index, first+uint64(i)-1)
		}
		if len(e.Data) > p.maxEntryBytes {
			return fmt.Errorf("%w: entry %d has %d bytes, more than %d", ErrInvalidWrite, e.Index, len(e.Data), p.maxEntryBytes)
		}
	}
	if len(p.entries) == 0 || first <= p.entries[0].Index {
		p.entries = slices.Clip(entries)
	} else {
		if first <= p.last { // the slice may be the caller's
			p.entries = slices.Clip(p.entries[:first-p.entries[0].Index])
		}
		p.entries = append(p.entries, entries...)
	}
	p.last = first + uint64(len(entries)) - 1
	p.status, p.empty = true, false
	return nil
}

func (p *plan) addCheckpoint(c *protocol.Checkpoint) error {
	switch {
	case c.Index > p.last || c.Index < p.checkpoint:
		return fmt.Errorf("%w: checkpoint at %d, after one at %d and with the last entry %d", ErrInvalidWrite, c.Index, p.checkpoint, p.last)
	case c.Horizon > c.Index || c.Horizon < p.horizon:
		return fmt.Errorf("%w: horizon %d with a checkpoint at %d, after a horizon of %d", ErrInvalidWrite, c.Horizon, c.Index, p.horizon)
	}
	for _, index := range c.Dead {
		if index == 0 || index > c.Horizon {
			return fmt.Errorf("%w: entry %d is above the horizon %d and must stay", ErrInvalidWrite, index, c.Horizon)
		}
	}
	p.dying = p.dying || len(c.Dead) > 0
	for _, pair := range c.Puts {
		if len(pair.Key) == 0 || len(pair.Key) > layout.MaxPairKeyBytes || len(pair.Value) > layout.MaxPairValueBytes {
			return fmt.Errorf("%w: a pair of the checkpoint is too large, %d and %d bytes", ErrInvalidWrite, len(pair.Key), len(pair.Value))
		}
	}
	p.checkpoint, p.horizon = c.Index, c.Horizon
	return nil
}

// frame returns the change of the log and the hard state. Its entries share the writes' data.
func (p *plan) frame(st *state, sums *layout.Summer) layout.Frame {
	f := layout.Frame{Number: st.head.Frames + 1, Counter: st.head.Counter, HardState: p.hardState}
	if p.status {
		f.Counter++
	}
	f.Entries = make([]layout.Entry, len(p.entries))
	for i := range p.entries {
		f.Entries[i] = sums.Entry(&p.entries[i])
	}
	return f
}
