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

// storedEntry is a handle of an entry: it says where the store keeps the data. It is valid until the
// view ends, whatever else the Reader reads meanwhile.
type storedEntry struct {
	protocol.Entry        // without its data
	size           uint32 // of the plaintext

	pack *pack.Reader // nil: the entry is unpacked
	// whole is an unpacked entry that is in the tail or in the segment file.
	whole *layout.Entry
	// pieces is the number of pieces of an unpacked entry.
	pieces uint32
}

// inIndex reports whether the data is in the pages of the index.
func (e *storedEntry) inIndex() bool { return e.pack == nil && e.whole == nil }

// loose reports whether the data is in the index or in a kept frame. A pack would take less space.
func (e *storedEntry) loose() bool { return e.inIndex() || (e.whole != nil && !e.whole.Large()) }

func (e *storedEntry) packing() layout.Packing {
	if e.pack == nil {
		return layout.Unpacked
	}
	return e.pack.Packing
}

// locate finds an entry without reading the segment file.
func (r *Reader) locate(index uint64) (e storedEntry, err error) {
	packed, isPacked, err := r.packed(index, (*Reader).packFrom)
	if isPacked {
		p := packed.pack
		e.Entry = protocol.Entry{Index: index, Term: p.Term, Lineage: p.Lineage, Kind: packed.Kind}
		e.size, e.pack = packed.Len(), p
		return e, nil
	}
	if err == nil {
		err = r.find(index, 0)
	}
	if err != nil {
		return e, err
	}
	h := r.key.Header // a read of the first piece checks it
	if r.whole != nil {
		h, e.whole = r.whole.Header, r.whole
	}
	if e.whole == &r.reference { // the next large entry reuses that memory
		own := r.reference
		own.Extents, own.Sums = slices.Clone(own.Extents), slices.Clone(own.Sums)
		e.whole = &own
	}
	e.Entry, e.size, e.pieces = h.Protocol(index, nil), h.Size, layout.Pieces(h.Size)
	if r.store.key != nil {
		e.size = uint32(max(seal.PlainSize(h.Size), 0))
	}
	return e, nil
}

// entry reads a whole entry into memory of its own, unless its data is longer than maxBytes.
func (r *Reader) entry(index uint64, maxBytes int) (_ protocol.Entry, fits bool, err error) {
	return r.entryInto(nil, index, maxBytes)
}

// entryInto is entry with a buffer to overwrite, which may be nil.
func (r *Reader) entryInto(buffer []byte, index uint64, maxBytes int) (_ protocol.Entry, fits bool, err error) {
	e, err := r.locate(index)
	if err != nil || int(e.size) > maxBytes {
		return e.Entry, false, err
	}
	if buffer == nil { // an entry's data is never nil
		buffer = []byte{}
	}
	e.Data, err = r.readAll(buffer, &e)
	return e.Entry, err == nil, err
}

// readAll is Read for all of an entry. It overwrites the buffer. An intact large entry takes one read
// and no copy.
func (r *Reader) readAll(buffer []byte, e *storedEntry) ([]byte, error) {
	if e.whole != nil && len(e.whole.Extents) > 0 {
		data, err := r.source.ReadEntry(buffer[:0], &r.sums, e.whole, 0, e.pieces-1)
		if err == nil && r.store.key != nil {
			data, err = r.store.key.OpenPieces(data, e.Index, 0, &e.whole.Header)
		}
		if err == nil {
			return data, nil
		}
	}
	return r.Read(slices.Grow(buffer[:0], int(e.size)), e.Index, 0, e.size)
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

// parts returns the readable bytes, after a readSpan of that span.
func (m *remains) parts(read layout.Span) (parts []Part) {
	for _, span := range read.Without(m.Holes) {
		parts = append(parts, Part{m.Index, span.From, m.Data[span.From-read.From : span.To-read.From]})
	}
	return parts
}

// readRemains reads an entry past its holes into m, whose memory it reuses.
func (r *Reader) readRemains(m *remains, index uint64) error {
	e, err := r.locate(index)
	if err != nil {
		return err
	}
	data, err := r.readAll(m.Data, &e)
	*m = remains{Entry: e.Entry, Form: layout.Form{Packing: e.packing()}}
	m.Data = data
	return r.passHoles(m, layout.Span{To: e.size}, err)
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
