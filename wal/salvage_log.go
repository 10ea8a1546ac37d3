package wal

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"holdfast/wal/internal/fsys"
	"holdfast/wal/internal/layout"
	"holdfast/wal/internal/pack"
	"holdfast/wal/internal/pagecheck"
	"holdfast/wal/internal/seal"
	"holdfast/wal/internal/segment"
)

// salvagedLog is everything that a Salvage has found of the log. A corrupt store may have several
// versions of an entry, of different terms.
type salvagedLog struct {
	data     []byte // the memory map of the index
	segments *segment.File
	key      *seal.Key                 // nil: the store is not encrypted
	pieces   []savedPiece              // in the index, ascending after sort
	framed   map[uint64][]layout.Entry // in frames
	reading  reading
	pack     pack.Reader
	sums     layout.Summer
}

// savedPiece is where the key and the value of a piece or reference are in the index.
type savedPiece struct {
	index      uint64
	piece      uint32
	size       uint32
	key, value int64
}

// reading is what Salvage.Read has read last: the bytes of an entry from an offset on.
type reading struct {
	index    uint64
	versions []layout.Entry
	offset   uint64
	data     []byte
}

var (
	errMissing    = errors.New("missing or corrupt")
	errNoSegments = errors.New("it is in the segment file, which is missing")
)

func (l *salvagedLog) takePiece(key, value []byte) {
	if len(key) == layout.PackKeyBytes {
		l.takePack(key, value)
		return
	}
	k, ok := layout.ParsePieceKey(key)
	if !ok || len(value) > maxValueBytes {
		return
	}
	p := savedPiece{index: k.Index, piece: k.Piece, size: uint32(len(value)), key: pagecheck.Offset(l.data, key)}
	if len(value) > 0 {
		p.value = pagecheck.Offset(l.data, value)
	}
	l.pieces = append(l.pieces, p)
}

func comparePieces(a, b savedPiece) int {
	return cmp.Or(cmp.Compare(a.index, b.index), cmp.Compare(a.piece, b.piece))
}

func (l *salvagedLog) sort() { slices.SortStableFunc(l.pieces, comparePieces) }

// from returns the pieces from a given one on.
func (l *salvagedLog) from(index uint64, piece uint32) []savedPiece {
	at, _ := slices.BinarySearchFunc(l.pieces, savedPiece{index: index, piece: piece}, comparePieces)
	return l.pieces[at:]
}

// replace puts entries in the place of the log from the first of them up to last.
func (l *salvagedLog) replace(entries []layout.Entry, last uint64) {
	first := entries[0].Index
	l.pieces = l.pieces[:len(l.pieces)-len(l.from(first, 0))]
	if first <= last {
		maps.DeleteFunc(l.framed, func(index uint64, _ []layout.Entry) bool { return index >= first })
	}
	for _, e := range entries {
		l.framed[e.Index] = []layout.Entry{e}
	}
}

// offer adds the intact entries of an old frame, which the index may have lost.
func (l *salvagedLog) offer(entries []layout.Entry) {
	for _, e := range entries {
		if len(e.Extents) == 0 && len(e.Data) == int(e.Size) || len(e.Extents) > 0 && l.segments.VerifyEntry(&e) == nil {
			l.framed[e.Index] = append(l.framed[e.Index], e)
		}
	}
}

func (l *salvagedLog) indices(fn func(index uint64) error) error {
	indices := slices.Collect(maps.Keys(l.framed))
	for _, p := range l.pieces {
		indices = append(indices, p.index)
	}
	slices.Sort(indices)
	for _, index := range slices.Compact(indices) {
		if err := fn(index); err != nil {
			return err
		}
	}
	return nil
}

// eachCopy calls fn with a copy of the key and value of every version of a piece that the disk can
// read, until fn returns true. It reports whether that happened.
func (l *salvagedLog) eachCopy(index uint64, piece uint32, fn func(k *layout.PieceKey, value []byte) bool) bool {
	for _, p := range l.from(index, piece) {
		if p.index != index || p.piece != piece {
			break
		}
		length := int64(layout.PieceKeyBytes)
		if piece == 0 || piece == layout.ReferencePiece {
			length = layout.FirstKeyBytes
		}
		var key, value []byte
		err := fsys.Guard(func() error {
			key, value = bytes.Clone(l.data[p.key:p.key+length]), bytes.Clone(l.data[p.value:p.value+int64(p.size)])
			return nil
		})
		if k, ok := layout.ParsePieceKey(key); err == nil && ok && fn(&k, value) {
			return true
		}
	}
	return false
}

// versions returns every version of an entry whose header is intact, the newest first. A version in
// pieces has no checksums.
func (l *salvagedLog) versions(index uint64) []layout.Entry {
	versions := slices.Clone(l.framed[index])
	l.eachCopy(index, layout.ReferencePiece, func(k *layout.PieceKey, value []byte) bool {
		var e layout.Entry
		if l.sums.DecodeReference(&e, k, value) == nil {
			versions = append(versions, e)
		}
		return false
	})
	l.eachCopy(index, 0, func(k *layout.PieceKey, value []byte) bool {
		if k.Sum == l.sums.Piece(index, 0, k.Header.Term, k.Header.Lineage, k.Header, value) {
			versions = append(versions, layout.Entry{Index: index, Header: k.Header})
		}
		return false
	})
	slices.SortStableFunc(versions, func(a, b layout.Entry) int {
		return cmp.Or(cmp.Compare(b.Lineage.Epoch, a.Lineage.Epoch), cmp.Compare(b.Term, a.Term))
	})
	return versions
}

// whyNoVersion is the error for an entry of which no version counts.
func (l *salvagedLog) whyNoVersion(index uint64) error {
	exists := func(*layout.PieceKey, []byte) bool { return true }
	switch {
	case len(l.versions(index)) > 0:
		return errors.New("it was replaced")
	case l.eachCopy(index, 0, exists):
		return fmt.Errorf("piece 0: %w", layout.ErrChecksum)
	case l.eachCopy(index, layout.ReferencePiece, exists):
		return fmt.Errorf("reference: %w", layout.ErrChecksum)
	}
	return fmt.Errorf("piece 0: %w", errMissing)
}

// read returns the plaintext of the pieces first to last of one version of an entry. It uses the
// memory of an empty buffer.
func (l *salvagedLog) read(buffer []byte, e *layout.Entry, first, last uint32) ([]byte, error) {
	stored, err := l.readStored(buffer, e, first, last)
	if err != nil || l.key == nil {
		return stored, err
	}
	return l.key.OpenPieces(stored, e.Index, first, &e.Header)
}

// locate returns the piece that holds the plaintext at offset, and the offset at which it starts.
func (l *salvagedLog) locate(offset uint64) (piece, start uint32) {
	if l.key != nil {
		return seal.Locate(uint32(offset))
	}
	piece, within := layout.Locate(uint32(offset))
	return piece, uint32(offset) - within
}

// readStored appends the pieces first to last of one version of an entry to dst.
func (l *salvagedLog) readStored(dst []byte, e *layout.Entry, first, last uint32) ([]byte, error) {
	switch {
	case len(e.Extents) > 0 && l.segments == nil:
		return dst, errNoSegments
	case len(e.Extents) > 0:
		return l.segments.ReadEntry(dst, &l.sums, e, first, last)
	case len(e.Sums) > 0:
		from, _ := layout.PieceSpan(e.Size, first)
		_, to := layout.PieceSpan(e.Size, last)
		if int(to) > len(e.Data) { // its frame was cut off
			return dst, errMissing
		}
		return append(dst, e.Data[from:to]...), nil
	}
	rest := uint32(0)
	for piece := first; piece <= last; piece++ {
		if !l.eachCopy(e.Index, piece, func(k *layout.PieceKey, value []byte) bool {
			if k.Sum != l.sums.Piece(e.Index, piece, e.Term, e.Lineage, k.Header, value) {
				return false
			}
			if dst = append(dst, value...); piece > 0 {
				rest = l.sums.Follow(rest, k.Sum)
			}
			return true
		}) {
			return dst, fmt.Errorf("piece %d: %w", piece, errMissing)
		}
	}
	if first == 0 && last == layout.Pieces(e.Size)-1 && rest != e.Rest {
		return dst, layout.ErrChecksum
	}
	return dst, nil
}

// readPart returns the bytes from from up to to of the entry that is being read.
func (l *salvagedLog) readPart(from, to uint64) (_ []byte, err error) {
	r := &l.reading
	err = errMissing
	for i := 0; from < r.offset || to > r.offset+uint64(len(r.data)); i++ {
		if i == len(r.versions) {
			return nil, err
		}
		e := &r.versions[i]
		size := int(e.Size)
		if l.key != nil {
			size = max(seal.PlainSize(e.Size), 0)
		}
		if to > uint64(size) {
			err = fmt.Errorf("it has only %d bytes", size)
			continue
		}
		last, _ := l.locate(max(to, 1) - 1)
		first, start := l.locate(min(from, max(to, 1)-1))
		var wrong error
		if r.data, wrong = l.read(r.data[:0], e, first, last); wrong != nil {
			r.data, err = r.data[:0], wrong
		}
		r.offset = uint64(start)
	}
	return r.data[from-r.offset : to-r.offset], nil
}
