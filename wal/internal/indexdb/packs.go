package indexdb

import (
	"cmp"
	"encoding/binary"
	"fmt"

	"holdfast/wal/internal/layout"
)

// PutPack stores the record of a pack, whose entries the index must not have.
func (w *Writer) PutPack(p *layout.Pack) error {
	if err := w.closePack(); err != nil {
		return err
	}
	return w.putPack(p)
}

func (w *Writer) putPack(p *layout.Pack) error {
	bucket, err := w.tx.CreateBucketIfNotExists([]byte(layout.PacksBucket))
	if err != nil {
		return err
	}
	bucket.FillPercent = 1
	key, value := p.Record()
	stored, saved := p.Bytes()
	w.head.Log.Add(layout.HashKey(key), len(key)+len(value)+int(stored))
	w.Saved += saved
	return bucket.Put(key, value)
}

// DeleteEntry deletes an entry in whatever form the index has it, and returns the number of its keys.
// A packed entry counts as one. The caller calls Finish after the last deletion.
func (w *Writer) DeleteEntry(index uint64) (keys int, err error) {
	if !w.pack.Covers(index) || w.pack.Entry(index) == nil {
		if keys, err = w.DeleteEntries(index, index+1); keys > 0 || err != nil {
			return keys, err
		}
	}
	if !w.pack.Covers(index) {
		if err := w.openPack(index); err != nil {
			return 0, err
		}
	}
	e := w.pack.Entry(index)
	if e == nil {
		return 0, nil
	}
	e.Dropped = true
	return 1, nil
}

// Finish completes the deletions, and with them Freed and Saved.
func (w *Writer) Finish() error { return w.closePack() }

// openPack takes the record of the pack that covers an index out of the bucket, if there is one.
func (w *Writer) openPack(index uint64) error {
	bucket := w.bucket(layout.PacksBucket)
	if err := w.closePack(); err != nil || bucket == nil {
		return err
	}
	key, value := bucket.Cursor().Seek(binary.BigEndian.AppendUint64(w.key[:0], index))
	if key == nil {
		return nil
	}
	if err := w.pack.Decode(key, value); err != nil || !w.pack.Covers(index) {
		w.pack.Entries = w.pack.Entries[:0]
		return err
	}
	stored, saved := w.pack.Bytes()
	w.head.Log.Remove(layout.HashKey(key), len(key)+len(value)+int(stored))
	w.Saved -= saved
	return bucket.Delete(key)
}

// closePack puts back what remains of the open pack, and frees the other blocks.
func (w *Writer) closePack() (err error) {
	if len(w.pack.Entries) == 0 {
		return nil
	}
	before := w.pack.Blocks()
	if w.pack.Prune() {
		err = w.putPack(&w.pack)
	}
	w.Freed = append(w.Freed, layout.Subtract(before, w.pack.Blocks())...)
	w.pack.Entries = w.pack.Entries[:0]
	return err
}

// Packs is what a walk has learned of the packs.
type Packs struct {
	Last  uint64                   // the end of the last pack's range
	Saved int64                    // bytes, by compression
	Holes map[uint64][]layout.Span // by the index of the entry

	newestPacks
	above Presence // the packed entries above the horizon
}

// pack checks the record of a pack. The walk has seen the marks, and no unpacked entry yet.
func (s *Survey) pack(key, value []byte) error {
	p := cmp.Or(s.Packs.spare, &layout.Pack{})
	if err := p.Decode(key, value); err != nil {
		return err
	}
	switch mark, ok := layout.FindMark(s.Marks, p.Last()); {
	case p.First() <= s.Packs.Last || p.Last() > s.Head.Last:
		return fmt.Errorf("the pack of the entries %d to %d is out of place", p.First(), p.Last())
	case !ok || mark.Index > p.First() || mark.Term != p.Term || mark.Lineage != p.Lineage:
		return fmt.Errorf("entry %d: term and lineage are not those of the log", p.Last())
	}
	for e := range p.Remaining {
		if e.Index <= s.Checkpoint.Horizon {
			s.Present.Set(e.Index, e.Index)
		} else {
			s.Packs.above.Set(e.Index, e.Index)
		}
	}
	for index, hole := range p.Holes {
		s.Packs.Holes[index] = append(s.Packs.Holes[index], hole)
	}
	stored, saved := p.Bytes()
	s.log.Add(layout.HashKey(key), len(key)+len(value)+int(stored))
	s.Blocks, s.Packs.Saved, s.Packs.Last = append(s.Blocks, p.Blocks()...), s.Packs.Saved+saved, p.Last()
	s.Packs.add(p, stored)
	return nil
}

// isPacked reports whether a pack has the entry that the walk has just met unpacked.
func (s *Survey) isPacked(index uint64) bool {
	return index <= s.Packs.Last && (s.Present.Has(index) || s.Packs.above.Has(index))
}

// passPacked counts the packed entries that continue the log above the horizon.
func (s *Survey) passPacked() {
	for s.whole < s.Packs.Last && s.Packs.above.Has(s.whole+1) {
		s.whole++
	}
}
