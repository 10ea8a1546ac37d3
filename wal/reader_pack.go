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

// packSearch remembers the result of a Reader's last search among the packs. It outlasts a View, because
// a consumer of small entries has a View for each message.
type packSearch struct {
	cursor cursor // nil until it is needed
	record []byte // the key and the value, copied out of the memory map

	found *pack.Reader // nil until a search has found a pack
	// shared: a caller may have found as a handle, so the next pack must not reuse its memory.
	shared bool

	// In this transaction, a search for any index from from to to yields found, or no pack.
	transaction, from, to uint64
	none                  bool
}

// packFrom returns a handle of the first pack whose range ends at or above an index, or nil. The handle
// is valid until the view ends.
func (r *Reader) packFrom(index uint64) (*pack.Reader, error) {
	p, err := r.searchPack(index)
	if p != nil {
		r.packs.shared = true
	}
	return p, err
}

// searchPack is packFrom for a caller that is done with the pack before the next search. So a random
// read allocates nothing.
func (r *Reader) searchPack(index uint64) (*pack.Reader, error) {
	s := &r.packs
	if s.transaction != r.st.head.Transaction || index < s.from || index > s.to {
		s.transaction = 0
		if err := r.seekPack(index); err != nil {
			return nil, r.store.fail(fmt.Sprintf("entry %d", index), err)
		}
		s.transaction, s.from, s.to = r.st.head.Transaction, index, math.MaxUint64
		if !s.none {
			s.from, s.to = min(index, s.found.First()), s.found.Last()
		}
	}
	if s.none {
		return nil, nil
	}
	return s.found, nil
}

func (r *Reader) seekPack(index uint64) (err error) {
	defer fsys.Catch(&err, debug.SetPanicOnFault(true))
	s := &r.packs
	if s.cursor == nil {
		s.cursor = r.now.cursor(layout.PacksBucket, r.device)
	}
	var key, value []byte
	if s.cursor != nil {
		s.record = binary.BigEndian.AppendUint64(s.record[:0], index)
		key, value = s.cursor.Seek(s.record)
	}
	s.none = key == nil
	switch {
	case s.none:
		return nil
	case s.found == nil:
		s.found = &pack.Reader{}
	case s.found.Has(key):
		return nil
	case s.shared:
		s.found, s.shared = s.found.Successor(), false
	}
	if len(key) != layout.PackKeyBytes || len(value) > 2*maxValueBytes {
		return errors.New("a pack record of wrong length")
	}
	s.record = append(append(s.record[:0], key...), value...)
	return s.found.Load(s.record[:len(key)], s.record[len(key):])
}

// packedEntry is a handle of an entry in a pack.
type packedEntry struct {
	*layout.PackedEntry
	pack *pack.Reader
}

// packed looks for an entry in the packs, with packFrom or searchPack.
func (r *Reader) packed(index uint64, search func(*Reader, uint64) (*pack.Reader, error)) (e packedEntry, found bool, err error) {
	if index > r.st.packed {
		return e, false, nil
	}
	p, err := search(r, index)
	if p == nil {
		return e, false, err
	}
	if place := p.Entry(index); place != nil {
		return packedEntry{place, p}, true, nil
	}
	return e, false, nil
}

// readPacked is Read for an entry in a pack.
func (r *Reader) readPacked(dst []byte, e packedEntry, offset, size uint32) ([]byte, error) {
	end := uint64(offset) + uint64(size)
	want := layout.Span{From: e.From + min(offset, e.Len()), To: e.From + uint32(min(end, uint64(e.Len())))}
	dst, failed, err := e.pack.Append(dst, r.source, r.store.key, want)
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
func (r *Reader) sectionFailed(wanted packedEntry, span layout.Span, cause error) (err error) {
	if wanted.Index > r.st.checkpoint.Index || !isRot(cause) {
		return r.store.fail(fmt.Sprintf("segment file, entry %d", wanted.Index), cause)
	}
	for e := range wanted.pack.Remaining {
		if hole, ok := e.Within(span); ok && e.Index <= r.st.checkpoint.Index {
			found := r.store.holes.found(r.st, e.Index, hole, cause)
			if e.Index == wanted.Index {
				err = found
			}
		}
	}
	return err
}
