package wal

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"runtime/debug"
	"sync/atomic"

	bolt "go.etcd.io/bbolt"

	"holdfast/protocol"
	"holdfast/wal/internal/fsys"
	"holdfast/wal/internal/indexdb"
	"holdfast/wal/internal/layout"
	"holdfast/wal/internal/seal"
)

// Reader reads messages as they were at one moment. It remembers the pieces that it checked last,
// so reading one message after the other costs a copy each, and one search and checksum for every piece.
type Reader struct {
	store  *Store
	st     *state
	cursor *bolt.Cursor
	sums   layout.Summer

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

// errUnmatched cannot happen: commits take far longer than a reader's start.
var errUnmatched = errors.New("no transaction of a known state")

// view is a read transaction with the state that it sees.
type view struct {
	db      *indexdb.DB
	tx      *bolt.Tx
	st      *state
	counted *atomic.Int64
}

func (v *view) end() {
	v.db.End(v.tx)
	v.counted.Add(-1)
}

// begin starts a read transaction. The caller ends it.
func (s *Store) begin() (view, error) {
	if damage := s.damage.Load(); damage != nil {
		return view{}, damage
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.closed {
		return view{}, fmt.Errorf("read store %s: %w", s.path, ErrClosed)
	}
	counted := s.reading.enter()
	err := errUnmatched
	for try := 0; try < 1000 && err == errUnmatched; try++ {
		tx, failed := s.db.Begin()
		if failed != nil {
			err = failed
		} else if st := s.states.Load().of(uint64(tx.ID())); st != nil {
			return view{s.db, tx, st, counted}, nil
		} else {
			s.db.End(tx)
		}
	}
	counted.Add(-1)
	return view{}, s.fail("begin to read", err)
}

// View calls fn with a reader of what the store has now, as of one Commit. The
// reader is valid inside fn only. fn must not call Commit, View or Close, and
// should be done in milliseconds.
func (s *Store) View(fn func(*Reader) error) error {
	now, err := s.begin()
	if err != nil {
		return err
	}
	defer now.end()
	r, _ := s.readers.Get().(*Reader)
	if r == nil {
		r = &Reader{}
	}
	if err := r.reset(s, now.tx, now.st); err != nil {
		return s.fail("begin to read", err)
	}
	defer func() {
		r.store, r.st, r.cursor, r.whole, r.data = nil, nil, nil, nil, nil
		s.readers.Put(r)
	}()
	return fn(r)
}

// reset points the reader at a transaction.
func (r *Reader) reset(s *Store, tx *bolt.Tx, st *state) (err error) {
	defer fsys.Catch(&err, debug.SetPanicOnFault(true))
	bucket := tx.Bucket([]byte(layout.PiecesBucket))
	if bucket == nil {
		return errors.New("the log's bucket is missing")
	}
	r.store, r.st, r.cursor = s, st, bucket.Cursor()
	r.index, r.opened.index, r.found = 0, 0, r.found[:0]
	return nil
}

// Read appends size bytes of the data of the entry at index, from offset on, to
// dst. ErrNotPresent: the entry was deleted, or it has no such bytes; those up to its end are
// appended. *DamageError: the store has lost or changed them.
func (r *Reader) Read(dst []byte, index uint64, offset, size uint32) ([]byte, error) {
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
			return dst, fmt.Errorf("read entry %d at %d: %w", index, offset, ErrNotPresent)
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
		r.offset, _ = layout.PieceSpan(0, piece)
		r.data = r.value
	case len(e.Extents) == 0:
		r.offset, r.data = 0, e.Data
	default:
		last = min(last, piece+maxReadPieces-1, layout.Pieces(e.Size)-1)
		if r.buffer, err = r.store.file.ReadEntry(r.buffer[:0], &r.sums, e, piece, last); err != nil {
			return r.store.fail(fmt.Sprintf("segment file, entry %d", index), err)
		}
		r.offset, _ = layout.PieceSpan(e.Size, piece)
		r.data = r.buffer
	}
	r.index = index
	return nil
}

// errNoPiece: the transaction does not have the piece, for whatever reason.
var errNoPiece = errors.New("missing")

// find sets whole to the entry that has a piece. If the index has the piece by value instead, it
// sets whole to nil, and key and value to the checked piece.
func (r *Reader) find(index uint64, piece uint32) error {
	r.index = 0
	err := r.lookUp(index, piece)
	if err == nil && (r.whole == nil || piece < layout.Pieces(r.whole.Size)) {
		return nil
	}
	gone := err == nil
	if err == errNoPiece {
		gone = index == 0 || index > r.st.head.Last || index <= r.st.checkpoint.Horizon && !r.store.present.Has(index)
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
	case k.Sum != r.sums.Piece(index, piece, mark.Term, mark.Lineage, k.Header, r.value):
		return layout.ErrChecksum
	case piece == 0 && len(r.value) != min(int(k.Header.Size), layout.FirstBytes):
		return errors.New("wrong length")
	}
	return nil
}

// maxValueBytes bounds a value of the log: the reference to the largest entry, in single blocks.
const maxValueBytes = MaxEntryBytes / layout.BlockBytes * 32

// copyPiece copies the key and the value of a piece, or of the reference to its entry. It alone
// touches the memory map.
func (r *Reader) copyPiece(index uint64, piece uint32) (err error) {
	defer fsys.Catch(&err, debug.SetPanicOnFault(true))
	r.prefix = layout.PiecePrefix(r.prefix[:0], index, piece)
	matches := func(key []byte) bool {
		return len(key) >= len(r.prefix) && binary.BigEndian.Uint64(key) == index &&
			(binary.BigEndian.Uint32(key[8:]) == piece || binary.BigEndian.Uint32(key[8:]) == layout.ReferencePiece)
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

// header returns the header of an entry.
func (r *Reader) header(index uint64) (layout.Header, error) {
	if err := r.find(index, 0); err != nil {
		return layout.Header{}, err
	}
	if r.whole != nil {
		return r.whole.Header, nil
	}
	r.index, r.offset, r.data = index, 0, r.value
	return r.key.Header, nil
}

// eachPiece calls fn with the checked, stored bytes of every piece of an entry.
func (r *Reader) eachPiece(index uint64, h *layout.Header, fn func(piece uint32, data []byte) error) error {
	rest := uint32(0)
	for piece := range layout.Pieces(h.Size) {
		k, data, err := r.piece(index, piece, math.MaxUint32)
		if err != nil {
			return err
		}
		if from, to := layout.PieceSpan(h.Size, piece); len(data) != int(to-from) {
			return r.store.fail(fmt.Sprintf("entry %d, piece %d", index, piece), errors.New("wrong length"))
		}
		if piece > 0 {
			rest = r.sums.Follow(rest, k.Sum)
		}
		if err := fn(piece, data); err != nil {
			return err
		}
	}
	if rest != h.Rest {
		return r.store.fail(fmt.Sprintf("entry %d", index), layout.ErrChecksum)
	}
	return nil
}

// verify checks all of an entry, and returns its size.
func (r *Reader) verify(index uint64) (int, error) {
	h, err := r.header(index)
	if err != nil {
		return 0, err
	}
	return int(h.Size), r.eachPiece(index, &h, func(piece uint32, stored []byte) error {
		if r.store.key == nil {
			return nil
		}
		return r.open(index, piece, &h, stored)
	})
}

// entry reads a whole entry into memory of its own, unless its data is longer than maxBytes.
func (r *Reader) entry(index uint64, maxBytes int) (e protocol.Entry, fits bool, err error) {
	return r.entryInto(nil, index, maxBytes)
}

// entryInto is entry with a buffer that it overwrites, if that is large enough.
func (r *Reader) entryInto(buffer []byte, index uint64, maxBytes int) (e protocol.Entry, fits bool, err error) {
	h, err := r.header(index)
	size, key := int(h.Size), r.store.key
	if key != nil {
		size = seal.PlainSize(h.Size)
	}
	if err != nil || size > maxBytes {
		return e, false, err
	}
	data := buffer[:0]
	if buffer == nil || cap(buffer) < int(h.Size) {
		data = make([]byte, 0, h.Size)
	}
	if r.whole == nil || len(r.whole.Extents) == 0 {
		err = r.eachPiece(index, &h, func(_ uint32, piece []byte) error {
			data = append(data, piece...)
			return nil
		})
	} else if data, err = r.store.file.ReadEntry(data, &r.sums, r.whole, 0, layout.Pieces(h.Size)-1); err != nil {
		err = r.store.fail(fmt.Sprintf("segment file, entry %d", index), err)
	}
	if err != nil {
		return e, false, err
	}
	if key != nil {
		if data, err = key.OpenPieces(data, index, 0, &h); err != nil {
			return e, false, r.store.fail(fmt.Sprintf("entry %d", index), err)
		}
	}
	return h.Protocol(index, data), true, nil
}
