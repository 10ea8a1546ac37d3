package layout

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"
	"slices"

	"holdfast/protocol"
)

// LargeBytes is the size from which an entry stays in the segment file. It then takes whole
// blocks, which wastes too much for a smaller entry.
const LargeBytes = 16 << 10

// ReferencePiece is the piece number in the key of the reference to an entry in the segment file.
// The key is otherwise
// that of a first piece, and its checksum covers the header and the value:
//
//	| number of extents | offset and length of each extent | checksum of each piece, 4 each |
//
// The first two parts are uvarints. The key sorts behind every piece of its entry, so one seek for
// a piece finds either that piece or the reference.
const ReferencePiece = math.MaxUint32

// Entry is a log entry with the checksums of its pieces. Its bytes are in Extents of the segment
// file if there are any, and otherwise in Data.
type Entry struct {
	Index uint64
	Header
	Sums    []uint32
	Data    []byte
	Extents []Extent
	// InFrame is where the data of a small entry lies, if this process has written it as the only entry
	// of a frame.
	InFrame []Extent
}

// Large reports whether the entry belongs into the segment file.
func (h *Header) Large() bool { return h.Size >= LargeBytes }

// Mark is the mark that the entry would begin.
func (e *Entry) Mark() protocol.Mark {
	return protocol.Mark{Index: e.Index, Term: e.Term, Lineage: e.Lineage}
}

// Key returns the key of one of the entry's pieces.
func (e *Entry) Key(piece uint32) PieceKey {
	return PieceKey{Index: e.Index, Piece: piece, Sum: e.Sums[piece], Header: e.Header}
}

// Protocol returns the entry with the given data.
func (h *Header) Protocol(index uint64, data []byte) protocol.Entry {
	return protocol.Entry{Index: index, Term: h.Term, Lineage: h.Lineage, Kind: h.Kind, Data: data}
}

// Entry computes the checksums of an entry. The result shares the entry's data.
func (s *Summer) Entry(from *protocol.Entry) Entry {
	e := Entry{Index: from.Index, Data: from.Data}
	e.Header = Header{Kind: from.Kind, Size: uint32(len(from.Data)), Term: from.Term, Lineage: from.Lineage}
	e.Sums = make([]uint32, Pieces(e.Size))
	for piece := uint32(1); piece < uint32(len(e.Sums)); piece++ {
		lo, hi := PieceSpan(e.Size, piece)
		e.Sums[piece] = s.Piece(e.Index, piece, e.Term, e.Lineage, Header{}, e.Data[lo:hi])
	}
	e.Rest = s.Rest(e.Sums)
	e.Sums[0] = s.Piece(e.Index, 0, e.Term, e.Lineage, e.Header, e.Data[:min(e.Size, FirstBytes)])
	return e
}

// Rest is the checksum of the checksums of all pieces but the first.
func (s *Summer) Rest(sums []uint32) uint32 {
	s.prefix = AppendSums(s.prefix[:0], sums[1:])
	return crc32.Checksum(s.prefix, Castagnoli)
}

// Verify checks data, which holds whole pieces of an entry from the given one on.
func (s *Summer) Verify(e *Entry, piece uint32, data []byte) error {
	for ; len(data) > 0; piece++ {
		from, to := PieceSpan(e.Size, piece)
		if e.Sums[piece] != s.Piece(e.Index, piece, e.Term, e.Lineage, e.Header, data[:to-from]) {
			return fmt.Errorf("piece %d: %w", piece, ErrChecksum)
		}
		data = data[to-from:]
	}
	return nil
}

// AppendSums appends checksums.
func AppendSums(dst []byte, sums []uint32) []byte {
	for _, sum := range sums {
		dst = binary.LittleEndian.AppendUint32(dst, sum)
	}
	return dst
}

// ReadSums appends the checksums of the pieces of an entry of that size to sums.
func ReadSums(r *protocol.Reader, sums []uint32, size uint32) []uint32 {
	b := r.Bytes(4 * uint64(Pieces(size)))
	for sums = slices.Grow(sums, len(b)/4); len(b) >= 4; b = b[4:] {
		sums = append(sums, binary.LittleEndian.Uint32(b))
	}
	return sums
}

// Reference returns the key and the value that refer to an entry in the segment file.
func (s *Summer) Reference(e *Entry) (key PieceKey, value []byte) {
	value = AppendSums(appendExtents(make([]byte, 0, 16+4*len(e.Sums)), e.Extents), e.Sums)
	key = PieceKey{Index: e.Index, Piece: ReferencePiece, Header: e.Header}
	key.Sum = s.referenceSum(&key, value)
	return key, value
}

func (s *Summer) referenceSum(k *PieceKey, value []byte) uint32 {
	return s.Piece(k.Index, 0, k.Header.Term, k.Header.Lineage, k.Header, value) ^ ReferencePiece
}

// DecodeReference checks a reference and decodes it into e, whose slices it reuses.
func (s *Summer) DecodeReference(e *Entry, k *PieceKey, value []byte) error {
	if k.Sum != s.referenceSum(k, value) {
		return fmt.Errorf("reference: %w", ErrChecksum)
	}
	r := protocol.Reader{Rest: value}
	e.Index, e.Header, e.Data = k.Index, k.Header, nil
	e.Extents = readExtents(&r, e.Extents[:0])
	e.Sums = ReadSums(&r, e.Sums[:0], e.Size)
	if e.Size == 0 || Length(e.Extents) != int64(e.Size) {
		r.Fail()
	}
	return r.Done("reference")
}

// AppendBlocks appends the blocks of the segment file that belong to the entry.
func (e *Entry) AppendBlocks(list []Extent) []Extent {
	for _, extent := range e.Extents {
		list = Extend(list, extent.Blocks())
	}
	return list
}

// Frame is the effect of one commit that changes only the log and the hard state.
type Frame struct {
	Number    uint64
	Counter   uint64
	HardState protocol.HardState
	// Entries are consecutive, and replace the log from the first of them on.
	Entries []Entry
}

// Splice appends consecutive entries to a run, in the place of those from their first index on.
// It never overwrites an element of run, so an earlier reader of run is not disturbed.
func Splice(run, more []Entry) []Entry {
	switch {
	case len(more) == 0:
		return run
	case len(run) == 0 || more[0].Index <= run[0].Index:
		return slices.Clip(more)
	}
	if keep := more[0].Index - run[0].Index; keep < uint64(len(run)) {
		run = run[:keep:keep]
	}
	return append(run, more...)
}
