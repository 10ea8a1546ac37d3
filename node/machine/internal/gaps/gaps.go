// Package gaps records the messages that a source or mirror could not copy, because its origin had removed
// them. The record has the 32 newest gaps. It remembers a gap that the operator has cleared, because the copy
// finds the same gap whenever it connects, until it has taken a later message.
package gaps

import (
	"encoding/binary"
	"fmt"
	"slices"

	"holdfast/node/machine/internal/checkpoint"
	"holdfast/node/machine/internal/command"
	"holdfast/protocol"
)

// maxGaps is part of the meaning of an entry.
const maxGaps = 32

// Noted is a gap with the log index of the entry that recorded it.
type Noted struct {
	command.Gap
	Index uint64
}

// Record is the replicated state. The zero value is ready for use.
type Record struct {
	all     []Noted // oldest first
	cleared uint64  // the operator has cleared the gaps up to this log index
	unsaved bool
}

// find returns the place of the gap that differs from g at most in its end, or -1.
func (r *Record) find(g command.Gap) int {
	return slices.IndexFunc(r.all, func(n Noted) bool {
		n.Last = g.Last
		return n.Gap == g
	})
}

// Has reports whether the record covers a gap.
func (r *Record) Has(g command.Gap) bool {
	at := r.find(g)
	return at >= 0 && r.all[at].Last >= g.Last
}

// Add records a gap for the entry at index. A gap that has grown counts as a new one.
func (r *Record) Add(index uint64, g command.Gap) {
	if r.Has(g) {
		return
	}
	if at := r.find(g); at >= 0 {
		r.all = slices.Delete(r.all, at, at+1)
	} else if len(r.all) == maxGaps {
		r.all = slices.Delete(r.all, 0, 1)
	}
	r.all, r.unsaved = append(r.all, Noted{g, index}), true
}

// Open returns the gaps that the operator has not cleared, oldest first. The caller must not change or keep them.
func (r *Record) Open() []Noted {
	at := slices.IndexFunc(r.all, func(n Noted) bool { return n.Index > r.cleared })
	if at < 0 {
		return nil
	}
	return r.all[at:]
}

// Joined is Open with one gap in place of those of a copy that overlap. That gap has the index of the newest. The record
// keeps them apart, so that it knows each one when the copy finds it again.
func (r *Record) Joined() (joined []Noted) {
	for _, n := range r.Open() {
		for at := n.firstOverlap(joined); at >= 0; at = n.firstOverlap(joined) {
			n.First = min(n.First, joined[at].First)
			n.Last = max(n.Last, joined[at].Last)
			joined = slices.Delete(joined, at, at+1)
		}
		joined = append(joined, n)
	}
	return joined
}

// firstOverlap returns the place of the first gap of the same copy that shares a sequence with n, or -1.
func (n Noted) firstOverlap(others []Noted) int {
	return slices.IndexFunc(others, func(other Noted) bool {
		overlaps := other.First <= n.Last && n.First <= other.Last
		other.First, other.Last = n.First, n.Last
		return overlaps && other.Gap == n.Gap
	})
}

// Clear closes the gaps that were recorded up to the entry at index.
func (r *Record) Clear(index uint64) {
	if open := r.Open(); len(open) > 0 && open[0].Index <= index {
		r.cleared, r.unsaved = min(index, open[len(open)-1].Index), true
	}
}

// Append encodes the record. It appends nothing for an empty one.
func (r *Record) Append(dst []byte) []byte {
	if len(r.all) == 0 {
		return dst
	}
	dst = binary.AppendUvarint(dst, r.cleared)
	for _, n := range r.all {
		dst = n.Gap.Append(binary.AppendUvarint(dst, n.Index))
	}
	return dst
}

// Checkpoint saves the record if it has changed.
func (r *Record) Checkpoint(saved checkpoint.Object) {
	if r.unsaved {
		saved.Put(checkpoint.KeyGaps, r.Append(nil))
	}
	r.unsaved = false
}

// Restore takes the record out of the sorted pairs of a checkpoint, and returns the other pairs.
func (r *Record) Restore(all []protocol.Pair) ([]protocol.Pair, error) {
	at := checkpoint.FindKind(all, checkpoint.KeyGaps)
	if at == len(all) || all[at].Key[0] != checkpoint.KeyGaps {
		return all, nil
	}
	in := protocol.Reader{Rest: all[at].Value}
	r.cleared = in.Uvarint()
	for len(in.Rest) > 0 && !in.Failed() && len(r.all) < maxGaps {
		index := in.Uvarint()
		r.all = append(r.all, Noted{command.ReadGap(&in), index})
	}
	if err := in.Done("gaps"); err != nil {
		return nil, fmt.Errorf("restore key %x: %w", all[at].Key, err)
	}
	return slices.Delete(all, at, at+1), nil
}
