package wal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"runtime/debug"

	"holdfast/wal/internal/fsys"
	"holdfast/wal/internal/layout"
	"holdfast/wal/internal/pack"
)

// packSearch is a Reader's position among the packs. It outlasts a View, because a consumer of small
// entries has a View for each message.
type packSearch struct {
	pack.Reader
	cursor cursor // nil until it is needed
	record []byte // the key and the value, copied out of the memory map
	asked  uint64 // the index of the last call of Store.Intact

	// In this transaction, a search for any index from from to to finds the Reader's pack, or none.
	transaction, from, to uint64
	none                  bool
}

// packFrom returns the first pack whose range ends at or above an index, or nil. It is valid until the
// reader's next call.
func (r *Reader) packFrom(index uint64) (*layout.Pack, error) {
	p := &r.packs
	if p.transaction != r.st.head.Transaction || index < p.from || index > p.to {
		p.transaction = 0
		if err := r.seekPack(index); err != nil {
			return nil, r.store.fail(fmt.Sprintf("entry %d", index), err)
		}
		p.transaction, p.from, p.to = r.st.head.Transaction, index, math.MaxUint64
		if !p.none {
			p.from, p.to = min(index, p.First()), p.Last()
		}
	}
	if p.none {
		return nil, nil
	}
	return &p.Pack, nil
}

func (r *Reader) seekPack(index uint64) (err error) {
	defer fsys.Catch(&err, debug.SetPanicOnFault(true))
	p := &r.packs
	if p.cursor == nil {
		p.cursor = r.now.cursor(layout.PacksBucket, r.device)
	}
	var key, value []byte
	if p.cursor != nil {
		p.record = binary.BigEndian.AppendUint64(p.record[:0], index)
		key, value = p.cursor.Seek(p.record)
	}
	if p.none = key == nil; p.none || p.Has(key) {
		return nil
	}
	if len(key) != layout.PackKeyBytes || len(value) > 2*maxValueBytes {
		return errors.New("a pack record of wrong length")
	}
	p.record = append(append(p.record[:0], key...), value...)
	return p.Load(p.record[:len(key)], p.record[len(key):])
}

// packed returns an entry if it is in a pack, and otherwise nil.
func (r *Reader) packed(index uint64) (*layout.PackedEntry, error) {
	if index > r.st.packed {
		return nil, nil
	}
	p, err := r.packFrom(index)
	if p == nil {
		return nil, err
	}
	return p.Entry(index), nil
}

// readPacked is Read for an entry of the pack that was found last.
func (r *Reader) readPacked(dst []byte, e *layout.PackedEntry, offset, size uint32) ([]byte, error) {
	end := uint64(offset) + uint64(size)
	want := layout.Span{From: e.From + min(offset, e.Len()), To: e.From + uint32(min(end, uint64(e.Len())))}
	dst, failed, err := r.packs.Append(dst, r.source, r.store.key, want)
	switch {
	case err != nil:
		return dst, r.sectionFailed(e, failed, err)
	case end > uint64(e.Len()):
		return dst, &beyondEndError{e.Index, e.Len()}
	}
	return dst, nil
}

// sectionFailed notes a hole in every entry that has bytes in an unreadable span of a pack, so that
// they are repaired together. It returns the error for one of them. Above the checkpoint there are no holes.
func (r *Reader) sectionFailed(wanted *layout.PackedEntry, span layout.Span, cause error) (err error) {
	if wanted.Index > r.st.checkpoint.Index || !isRot(cause) {
		return r.store.fail(fmt.Sprintf("segment file, entry %d", wanted.Index), cause)
	}
	for e := range r.packs.Remaining {
		if hole, ok := e.Within(span); ok && e.Index <= r.st.checkpoint.Index {
			if found := r.store.holes.found(r.st, e.Index, hole, cause); e == wanted {
				err = found
			}
		}
	}
	return err
}
