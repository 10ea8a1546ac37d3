package wal

import (
	"errors"
	"slices"

	"holdfast/protocol"
	"holdfast/wal/internal/fsys"
	"holdfast/wal/internal/layout"
	"holdfast/wal/internal/pack"
	"holdfast/wal/internal/seal"
)

// describe returns an entry without its data, the size of its plaintext, and its packing.
func (r *Reader) describe(index uint64) (e protocol.Entry, size uint32, packing layout.Packing, err error) {
	packed, err := r.packed(index)
	if p := &r.packs; packed != nil {
		return protocol.Entry{Index: index, Term: p.Term, Lineage: p.Lineage, Kind: packed.Kind}, packed.Len(), p.Packing, nil
	}
	if err == nil {
		err = r.find(index, 0)
	}
	if err != nil {
		return e, 0, 0, err
	}
	h := r.key.Header // a read of the first piece checks it
	if r.whole != nil {
		h = r.whole.Header
	}
	if r.store.key != nil {
		h.Size = uint32(max(seal.PlainSize(h.Size), 0))
	}
	return h.Protocol(index, nil), h.Size, layout.Unpacked, nil
}

// entry reads a whole entry into memory of its own, unless its data is longer than maxBytes.
func (r *Reader) entry(index uint64, maxBytes int) (e protocol.Entry, fits bool, err error) {
	e, size, _, err := r.describe(index)
	if err != nil || int(size) > maxBytes {
		return e, false, err
	}
	e.Data, err = r.readAll([]byte{}, index, size)
	return e, err == nil, err
}

// readAll is Read for all of the entry that was described last. It overwrites the buffer. An intact
// large entry takes one read and no copy.
func (r *Reader) readAll(buffer []byte, index uint64, size uint32) ([]byte, error) {
	if e := r.whole; e != nil && e.Index == index && len(e.Extents) > 0 {
		data, err := r.source.ReadEntry(buffer[:0], &r.sums, e, 0, layout.Pieces(e.Size)-1)
		if err == nil && r.store.key != nil {
			data, err = r.store.key.OpenPieces(data, index, 0, &e.Header)
		}
		if err == nil {
			return data, nil
		}
	}
	return r.Read(slices.Grow(buffer[:0], int(size)), index, 0, size)
}

// remains are the bytes of an entry that a store can read. Its holes are filled with zeros.
type remains struct {
	protocol.Entry
	layout.Form
	// hole is the error for one of the holes, or nil.
	hole *HoleError
	// readError is an error of the disk among the causes, or nil. The bytes may still be there.
	readError error
}

// rotten reports whether the store has corrupt bytes in a hole, rather than none.
func (m *remains) rotten() bool { return m.hole != nil && !errors.Is(m.hole, pack.ErrNoSection) }

// readRemains reads an entry past its holes into m, whose memory it reuses.
func (r *Reader) readRemains(m *remains, index uint64) error {
	e, size, packing, err := r.describe(index)
	if err != nil {
		return err
	}
	e.Data, err = r.readAll(m.Data, index, size)
	*m = remains{Entry: e, Form: layout.Form{Packing: packing}}
	return r.passHoles(m, layout.Span{To: size}, err)
}

// readSpan is readRemains for a part of an entry. It sets only the index, the data and the holes.
func (r *Reader) readSpan(m *remains, index uint64, want layout.Span) error {
	data, err := r.Read(m.Data[:0], index, want.From, want.Len())
	*m = remains{Entry: protocol.Entry{Index: index, Data: data}}
	return r.passHoles(m, want, err)
}

// passHoles continues a read of a span of an entry into m.Data, which has ended with err.
func (r *Reader) passHoles(m *remains, want layout.Span, err error) error {
	for {
		hole, ok := err.(*HoleError)
		if !ok {
			return err
		}
		if !m.rotten() {
			m.hole = hole
		}
		if fsys.IsMediumError(hole) {
			m.readError = hole.Err
		}
		span, ok := layout.Span{From: want.From + uint32(len(m.Data)), To: hole.To}.Cut(want)
		if !ok { // the piece is shorter than its entry says
			return r.store.fail("a piece of wrong length", hole.Err)
		}
		m.Data, m.Holes = append(m.Data, make([]byte, span.Len())...), layout.AddSpan(m.Holes, span)
		if span.To == want.To {
			return nil
		}
		m.Data, err = r.Read(m.Data, m.Index, span.To, want.To-span.To)
	}
}
