package wal

import (
	"fmt"
	"slices"

	"holdfast/wal/internal/indexdb"
	"holdfast/wal/internal/layout"
	"holdfast/wal/internal/pack"
	"holdfast/wal/internal/segment"
)

// relocation stores entries again, in other blocks and perhaps in another form. Repair, packing and
// compression all end in one. The entries are packed or at or below the checkpoint, so no
// commit can replace them. A relocation is a transaction, and so a crash leaves the old form or the new one.
// The packs of a backlog take the same way, but have no old form.
type relocation struct {
	entries []layout.Entry  // to be stored unpacked, in their stored form
	packs   []*pack.Builder // encoded
	placed  []*layout.Pack  // the packs, once they are written
}

func (x *relocation) empty() bool { return len(x.entries) == 0 && len(x.packs) == 0 }

// relocate leaves out the entries that were dropped since they were read. The caller has held
// relocating since then. The errors are those of Commit.
func (s *Store) relocate(x relocation) error {
	s.lockIndex()
	defer s.writing.Unlock()
	st := s.states.Load().durable
	x.entries = slices.DeleteFunc(x.entries, func(e layout.Entry) bool { return !s.has(st, e.Index) })
	x.packs = slices.DeleteFunc(x.packs, func(p *pack.Builder) bool {
		for e := range p.Remaining {
			e.Dropped = !s.has(st, e.Index)
		}
		return !p.Prune()
	})
	if err := s.usable(); err != nil || x.empty() {
		return err
	}
	defer s.requestTrim()
	// Unpacked entries are written with the buffer of the frames.
	return s.committed(s.transact(&transaction{frame: s.unchanged(), relocation: x, upkeep: len(x.entries) == 0}))
}

// allotPacks takes free blocks for the packs of a transaction.
func (s *Store) allotPacks(t *transaction) (list []layout.Extent, err error) {
	bytes := int64(0)
	for _, p := range t.relocation.packs {
		bytes += p.BlockBytes()
	}
	if bytes == 0 {
		return nil, nil
	}
	list, err = s.space.allotPacks(bytes)
	if err != nil {
		return nil, fmt.Errorf("store packs of %d bytes: %w", bytes, err)
	}
	t.taken, s.space.unsynced = append(t.taken, list...), true
	return list, nil
}

// writePacks writes the packs to the blocks that allotPacks has taken.
func (x *relocation) writePacks(file *segment.File, list []layout.Extent) error {
	x.placed = nil
	at := int64(0)
	for _, p := range x.packs {
		blocks := layout.Slice(nil, list, at, at+p.BlockBytes())
		if err := file.WriteCached(blocks, p.Stored); err != nil {
			return err
		}
		x.placed, at = append(x.placed, p.Place(blocks)), at+p.BlockBytes()
	}
	return nil
}

// indices yields the index of every entry.
func (x *relocation) indices(yield func(uint64) bool) {
	for i := range x.entries {
		if !yield(x.entries[i].Index) {
			return
		}
	}
	for _, p := range x.placed {
		for e := range p.Remaining {
			if !yield(e.Index) {
				return
			}
		}
	}
}

// deleteOld deletes the old forms of the entries from the index.
func (x *relocation) deleteOld(w *indexdb.Writer) error {
	for index := range x.indices {
		if keys, err := w.DeleteEntry(index); err != nil {
			return err
		} else if keys == 0 {
			return fmt.Errorf("entry %d is missing", index)
		}
	}
	return nil
}

// put adds the new forms to the index, and to the state that the transaction makes.
func (x *relocation) put(w *indexdb.Writer, next *state) error {
	for i := range x.entries {
		if err := w.PutEntry(&x.entries[i]); err != nil {
			return err
		}
	}
	for _, p := range x.placed {
		if err := w.PutPack(p); err != nil {
			return err
		}
		next.packed = max(next.packed, p.Last())
	}
	return nil
}

// appendBlocks appends the blocks of the segment file that the entries have now.
func (x *relocation) appendBlocks(list []layout.Extent) []layout.Extent {
	for i := range x.entries {
		list = x.entries[i].AppendBlocks(list)
	}
	for _, p := range x.placed {
		list = append(list, p.Blocks()...)
	}
	return list
}

// updateHoles leaves the entries only the holes that their packs record.
func (x *relocation) updateHoles(holes *holeSet, next *state) {
	holes.forget(next, slices.Collect(x.indices)...)
	for _, p := range x.placed {
		for index, span := range p.Holes {
			holes.found(next, index, span, pack.ErrNoSection)
		}
	}
}
