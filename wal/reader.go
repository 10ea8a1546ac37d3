package wal

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"runtime/debug"

	"holdfast/wal/internal/fsys"
	"holdfast/wal/internal/layout"
	"holdfast/wal/internal/seal"
	"holdfast/wal/internal/segment"
)

// Reader reads messages as they were at one moment. It remembers the pieces that it checked last,
// so reading one message after the other costs a copy each, and one search and checksum for every piece.
type Reader struct {
	store  *Store
	source *segment.Source
	device *indexDevice // nil: the index is read through the memory map
	now    view
	st     *state
	cursor cursor // in the unpacked entries; nil until it is needed
	sums   layout.Summer
	packs  packSearch

	// data are the checked bytes of the entry at index, from an offset on. Index zero: there are none.
	index  uint64
	offset uint32
	data   []byte
	buffer []byte // the memory of data, unless that is in the tail
	opened openedPiece

	// whole is the entry that was found last, if it is in the tail or in the segment file.
	whole     *layout.Entry
	reference layout.Entry    // the memory of whole, for an entry that the index refers to
	key       layout.PieceKey // of the piece that was found last in the index
	prefix    []byte          // the key that is looked for
	found     []byte          // the key that the cursor is at, copied
	value     []byte          // its value, copied
}

// maxReadPieces bounds one read of the segment file, and so the memory that a Reader keeps.
const maxReadPieces = 64

// Read appends size bytes of the data of the entry at index, from offset on, to
// dst. ErrNotPresent: the entry was deleted, or it has no such bytes; those up to its end are
// appended. *HoleError: some of them are unreadable; those before the hole are appended.
// *DamageError: the store cannot be trusted.
func (r *Reader) Read(dst []byte, index uint64, offset, size uint32) ([]byte, error) {
	e, isPacked, err := r.packed(index, (*Reader).searchPack)
	if err != nil {
		return dst, err
	}
	if isPacked {
		return r.readPacked(dst, e, offset, size)
	}
	bytesAt := (*Reader).storedAt
	if r.store.key != nil {
		bytesAt = (*Reader).plaintextAt
	}
	for {
		// An empty read at the end of a piece needs no further piece.
		first := offset - min(offset, 1-min(size, 1))
		start, data, err := bytesAt(r, index, first, first+min(max(size, 1)-1, math.MaxUint32-first))
		if err != nil {
			return dst, err
		}
		within := uint64(offset - start)
		if within+min(uint64(size), 1) > uint64(len(data)) {
			return dst, &beyondEndError{index, offset}
		}
		part := data[within:min(uint64(len(data)), within+uint64(size))]
		dst = append(dst, part...)
		offset += uint32(len(part))
		if size -= uint32(len(part)); size == 0 {
			return dst, nil
		}
	}
}

// storedAt returns checked bytes of an entry, and the offset at which they start. They include the
// piece with the byte at first, and the later pieces up to the byte at last if that saves a read.
func (r *Reader) storedAt(index uint64, first, last uint32) (start uint32, data []byte, err error) {
	if !r.holds(index, first) {
		firstPiece, _ := layout.Locate(first)
		lastPiece, _ := layout.Locate(last)
		err = r.load(index, firstPiece, lastPiece)
	}
	return r.offset, r.data, err
}

// holds reports whether the checked bytes include the one at offset.
func (r *Reader) holds(index uint64, offset uint32) bool {
	return r.index == index && offset >= r.offset && offset-r.offset < uint32(len(r.data))
}

// load makes the checked bytes include a piece, and the later ones up to last if that saves a read.
func (r *Reader) load(index uint64, piece, last uint32) (err error) {
	if err := r.find(index, piece); err != nil {
		return err
	}
	switch e := r.whole; {
	case e == nil:
		if mark, _ := r.st.mark(index); r.key.Sum != r.sums.Piece(index, piece, mark.Term, mark.Lineage, r.key.Header, r.value) {
			r.store.holes.suspectPages.Store(true)
			return r.pieceFailed(index, piece, uint32(len(r.value)), layout.ErrChecksum)
		}
		r.offset, _ = layout.PieceSpan(0, piece)
		r.data = r.value
	case len(e.Extents) == 0:
		r.offset, r.data = 0, e.Data
	default:
		last = min(last, piece+maxReadPieces-1, layout.Pieces(e.Size)-1)
		if r.buffer, err = r.source.ReadEntry(r.buffer[:0], &r.sums, e, piece, last); err != nil && last > piece {
			return r.load(index, piece, piece) // a later piece may be the cause
		}
		from, to := layout.PieceSpan(e.Size, piece)
		if err != nil {
			return r.pieceFailed(index, piece, to-from, fmt.Errorf("segment file: %w", err))
		}
		r.offset, r.data = from, r.buffer
	}
	r.index = index
	return nil
}

// pieceFailed returns the error for a stored piece of so many bytes that cannot be read.
func (r *Reader) pieceFailed(index uint64, piece, stored uint32, err error) error {
	from, _ := layout.PieceSpan(0, piece)
	span := layout.Span{From: from, To: from + stored}
	if r.store.key != nil {
		span = seal.PlainSpan(piece, stored)
	}
	if index > r.st.checkpoint.Index || span.Len() == 0 || !isRot(err) {
		return r.store.fail(fmt.Sprintf("entry %d, piece %d", index, piece), err)
	}
	return r.store.holes.found(r.st, index, span, err)
}

// errNoPiece: the transaction does not have the piece, for whatever reason.
var errNoPiece = errors.New("missing")

// find sets whole to the entry that has a piece. If the index has the piece by value instead, it
// sets whole to nil, and key and value to the piece, whose checksum it does not check.
func (r *Reader) find(index uint64, piece uint32) error {
	r.index = 0
	err := r.lookUp(index, piece)
	if err == nil && (r.whole == nil || piece < layout.Pieces(r.whole.Size)) {
		return nil
	}
	gone := err == nil
	if err == errNoPiece {
		gone = !r.store.has(r.st, index)
		if !gone && piece > 0 && r.lookUp(index, 0) == nil {
			gone = piece >= layout.Pieces(r.key.Header.Size) // beyond the end of the entry
		}
	}
	if gone {
		return fmt.Errorf("read entry %d: %w", index, ErrNotPresent)
	}
	return r.store.fail(fmt.Sprintf("entry %d, piece %d", index, piece), err)
}

func (r *Reader) lookUp(index uint64, piece uint32) error {
	if r.whole != nil && r.whole.Index == index {
		return nil
	}
	mark, ok := r.st.mark(index)
	if !ok || index == 0 {
		return errNoPiece
	}
	if r.whole = r.st.inTail(index); r.whole != nil {
		return nil
	}
	if err := r.copyPiece(index, piece); err != nil {
		return err
	}
	r.key, ok = layout.ParsePieceKey(r.found)
	switch k := &r.key; {
	case !ok:
		return errors.New("malformed key")
	case k.HasHeader() && (k.Header.Term != mark.Term || k.Header.Lineage != mark.Lineage):
		return fmt.Errorf("it is of term %d of lineage %v, not of term %d of %v", k.Header.Term, k.Header.Lineage, mark.Term, mark.Lineage)
	case k.Piece == layout.ReferencePiece:
		if err := r.sums.DecodeReference(&r.reference, k, r.value); err != nil {
			return err
		}
		r.whole = &r.reference
	case len(r.value) > layout.PieceBytes, piece == 0 && len(r.value) != min(int(k.Header.Size), layout.FirstBytes):
		return errors.New("wrong length")
	}
	return nil
}

// maxValueBytes bounds a value of the log: the reference to the largest entry, in single blocks.
const maxValueBytes = MaxEntryBytes / layout.BlockBytes * 32

// copyPiece copies the key and the value of a piece, or of the reference to its entry.
func (r *Reader) copyPiece(index uint64, piece uint32) (err error) {
	defer fsys.Catch(&err, debug.SetPanicOnFault(true))
	if r.cursor == nil {
		if r.cursor = r.now.cursor(layout.PiecesBucket, r.device); r.cursor == nil {
			return errors.New("the log's bucket is missing")
		}
	}
	r.prefix = layout.PiecePrefix(r.prefix[:0], index, piece)
	matches := func(key []byte) bool {
		return len(key) >= len(r.prefix) && binary.BigEndian.Uint64(key) == index &&
			(binary.BigEndian.Uint32(key[8:]) == piece || binary.BigEndian.Uint32(key[8:]) == layout.ReferencePiece)
	}
	if matches(r.found) {
		return nil
	}
	var key, value []byte
	if len(r.found) > 0 && bytes.Compare(r.found, r.prefix) < 0 { // it may be the next key
		key, value = r.cursor.Next()
	}
	if !matches(key) {
		if key, value = r.cursor.Seek(r.prefix); !matches(key) {
			return errNoPiece
		}
	}
	if len(key) > layout.FirstKeyBytes || len(value) > maxValueBytes {
		return errors.New("wrong length")
	}
	r.found, r.value = append(r.found[:0], key...), append(r.value[:0], value...)
	return nil
}

// piece returns the key and the checked bytes of a piece, which are valid until the next call. It
// may read ahead up to the piece last.
func (r *Reader) piece(index uint64, piece, last uint32) (layout.PieceKey, []byte, error) {
	if from, _ := layout.PieceSpan(0, piece); !r.holds(index, from) {
		if err := r.load(index, piece, last); err != nil {
			return layout.PieceKey{}, nil, err
		}
	}
	if r.whole == nil {
		return r.key, r.data, nil
	}
	from, to := layout.PieceSpan(r.whole.Size, piece)
	return r.whole.Key(piece), r.data[from-r.offset : to-r.offset], nil
}
