package logspace

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"holdfast/node/machine/internal/checkpoint"
	"holdfast/protocol"
)

// Erasures records which entries have the bytes of an erased message. Such an entry leaves the log like any other, once
// compaction has moved its live messages. The record changes the result of no command. The zero value is ready for use.
//
// Erasures are numbered from 1, in the order of the log.
type Erasures struct {
	count   uint64
	highest uint64 // the last entry with erased bytes
	// beforeMove is count as of the last move. The leader has read the next move after that.
	beforeMove uint64
	// marked has the entries with erased bytes that may still be live, each with the number of earlier erasures.
	marked map[uint64]uint64

	unsaved bool
	parts   int // continuation pages in the checkpoint
}

// Count returns the number of the last erasure.
func (e *Erasures) Count() uint64 { return e.count }

// Highest returns the last entry that has had erased bytes.
func (e *Erasures) Highest() uint64 { return e.highest }

// Len bounds the number of live entries with erased bytes.
func (e *Erasures) Len() int { return len(e.marked) }

// IsMarked reports whether a live entry has erased bytes.
func (e *Erasures) IsMarked(entry uint64) bool {
	_, isMarked := e.marked[entry]
	return isMarked
}

// Add records an erasure of a message in an entry.
func (e *Erasures) Add(entry uint64, isLive bool) { e.add(entry, isLive, e.count) }

func (e *Erasures) add(entry uint64, isLive bool, earlier uint64) {
	e.count, e.highest, e.unsaved = e.count+1, max(e.highest, entry), true
	switch {
	case !isLive:
		delete(e.marked, entry)
	case e.marked == nil:
		e.marked = map[uint64]uint64{entry: earlier}
	case !e.IsMarked(entry):
		e.marked[entry] = earlier
	}
}

// Moved records a move. If it has skipped a message, then one of the erasures since the previous move may have removed
// that message. The move then has its bytes too.
func (e *Erasures) Moved(entry uint64, isLive, hasSkipped bool) {
	if e.count == e.beforeMove {
		return
	}
	if hasSkipped {
		e.add(entry, isLive, e.beforeMove)
	}
	e.beforeMove, e.unsaved = e.count, true
}

// Sweep forgets the entries that have died. It returns the number up to which all erasures have only dead entries.
func (e *Erasures) Sweep(isLive func(entry uint64) bool) (dead uint64) {
	dead = e.count
	for entry, earlier := range e.marked { // the order has no effect
		if isLive(entry) {
			dead = min(dead, earlier)
		} else {
			delete(e.marked, entry)
			e.unsaved = true
		}
	}
	if len(e.marked) == 0 {
		e.marked = nil
	}
	return dead
}

// Append encodes the record. Each entry is the distance from the previous one.
//
//	| count | highest | beforeMove | entry | earlier erasures | entry | ...
func (e *Erasures) Append(dst []byte) []byte {
	for _, n := range []uint64{e.count, e.highest, e.beforeMove} {
		dst = binary.AppendUvarint(dst, n)
	}
	previous := uint64(0)
	for _, entry := range slices.Sorted(maps.Keys(e.marked)) {
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, entry-previous), e.marked[entry])
		previous = entry
	}
	return dst
}

// Checkpoint saves the record if it has changed.
func (e *Erasures) Checkpoint(saved checkpoint.Object) {
	if e.unsaved {
		e.parts = saved.PutParts(checkpoint.KeyErasures, e.Append(nil), e.parts)
	}
	e.unsaved = false
}

// Restore takes the record out of the sorted pairs of a checkpoint, and returns the other pairs.
func (e *Erasures) Restore(all []protocol.Pair) ([]protocol.Pair, error) {
	at := checkpoint.FindKind(all, checkpoint.KeyErasures)
	if at == len(all) || all[at].Key[0] != checkpoint.KeyErasures {
		return all, nil
	}
	p, parts := checkpoint.JoinParts(all[at:])
	r := protocol.Reader{Rest: p.Value}
	*e = Erasures{count: r.Uvarint(), highest: r.Uvarint(), beforeMove: r.Uvarint(), marked: make(map[uint64]uint64), parts: parts}
	for entry := uint64(0); len(r.Rest) > 0 && !r.Failed(); {
		entry += r.Uvarint()
		e.marked[entry] = r.Uvarint()
	}
	if err := r.Done("erasures"); err != nil {
		return nil, fmt.Errorf("restore key %x: %w", p.Key, err)
	}
	return slices.Delete(all, at, at+1+parts), nil
}
