package layout

import (
	"encoding/binary"
	"hash/crc32"

	"holdfast/protocol"
)

// An entry is cut into pieces, one key and value of the database each. The
// value is nothing but the piece's bytes, so that they reach the database
// without a copy of our own; everything about them is in the key:
//
//	index     8 bytes big-endian
//	piece     4 bytes big-endian, 0 is the first
//	checksum  4 bytes little-endian, CRC32C
//
// and in the key of piece 0 only, little-endian:
//
//	kind 1, size of the entry's data 4, term 8, lineage epoch 8, lineage ID 8,
//	checksum of the checksums of the pieces after this one 4
//
// The checksum of a piece covers the identity of its entry (index, piece
// number, term, lineage; for piece 0 the whole header) before the bytes. A
// piece that was written for another place, or for an entry that was replaced,
// is therefore as wrong as one with a flipped bit.
const (
	PieceKeyBytes = 16
	FirstKeyBytes = PieceKeyBytes + 33

	// Two pieces fill one page of the database exactly: 16 bytes of page header
	// and for each 16 bytes of element header, the key and the value. bbolt
	// takes pages of more than one block from the garbage collector instead of
	// its pool, so pieces of twice the size cost 3.5 times the allocation at
	// the same number of bytes written.
	PieceBytes = (PageSize-16)/2 - 16 - PieceKeyBytes
	FirstBytes = (PageSize-16)/2 - 16 - FirstKeyBytes

	// MaxEntryBytes bounds the data of one entry.
	MaxEntryBytes = 256 << 20
)

var Castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Header is what the key of an entry's first piece says about the entry.
type Header struct {
	Kind    protocol.Kind
	Size    uint32
	Term    uint64
	Lineage protocol.Lineage
	Rest    uint32 // checksum of the checksums of the later pieces
}

// Pieces is the number of pieces of an entry with size bytes of data; at least 1.
func Pieces(size uint32) uint32 {
	if size <= FirstBytes {
		return 1
	}
	return 1 + (size-FirstBytes+PieceBytes-1)/PieceBytes
}

// PieceSpan says which bytes of an entry of that size a piece holds.
func PieceSpan(size, piece uint32) (from, to uint32) {
	if piece == 0 {
		return 0, min(size, FirstBytes)
	}
	from = FirstBytes + (piece-1)*PieceBytes
	return from, min(size, from+PieceBytes)
}

// Locate says which piece holds the byte at offset, and where in it.
func Locate(offset uint32) (piece, within uint32) {
	if offset < FirstBytes {
		return 0, offset
	}
	offset -= FirstBytes
	return 1 + offset/PieceBytes, offset % PieceBytes
}

// PieceKey is a key cut into its parts.
type PieceKey struct {
	Index  uint64
	Piece  uint32
	Sum    uint32
	Header Header // of piece 0 and of a reference
}

// HasHeader reports whether the key is the first one of its entry.
func (k *PieceKey) HasHeader() bool { return k.Piece == 0 || k.Piece == ReferencePiece }

// ParsePieceKey reads a key; it reports false for anything that is not one.
func ParsePieceKey(key []byte) (PieceKey, bool) {
	if len(key) < PieceKeyBytes {
		return PieceKey{}, false
	}
	k := PieceKey{
		Index: binary.BigEndian.Uint64(key),
		Piece: binary.BigEndian.Uint32(key[8:]),
		Sum:   binary.LittleEndian.Uint32(key[12:]),
	}
	if k.Index == 0 {
		return PieceKey{}, false
	}
	if !k.HasHeader() {
		return k, len(key) == PieceKeyBytes
	}
	if len(key) != FirstKeyBytes {
		return PieceKey{}, false
	}
	r := protocol.Reader{Rest: key[PieceKeyBytes:]}
	k.Header = Header{
		Kind:    protocol.Kind(r.Byte()),
		Size:    r.Uint32(),
		Term:    r.Uint64(),
		Lineage: r.Lineage(),
		Rest:    r.Uint32(),
	}
	return k, k.Header.Size <= MaxEntryBytes
}

// AppendPieceKey appends the key's bytes to dst.
func AppendPieceKey(dst []byte, k PieceKey) []byte {
	dst = binary.BigEndian.AppendUint64(dst, k.Index)
	dst = binary.BigEndian.AppendUint32(dst, k.Piece)
	dst = binary.LittleEndian.AppendUint32(dst, k.Sum)
	if !k.HasHeader() {
		return dst
	}
	dst = append(dst, byte(k.Header.Kind))
	dst = binary.LittleEndian.AppendUint32(dst, k.Header.Size)
	dst = binary.LittleEndian.AppendUint64(dst, k.Header.Term)
	dst = protocol.AppendLineage(dst, k.Header.Lineage)
	return binary.LittleEndian.AppendUint32(dst, k.Header.Rest)
}

// PiecePrefix is the part of a key that is known without its content.
func PiecePrefix(dst []byte, index uint64, piece uint32) []byte {
	dst = binary.BigEndian.AppendUint64(dst, index)
	return binary.BigEndian.AppendUint32(dst, piece)
}

// Summer computes checksums. It keeps the bytes before the data in memory of
// its own, because what is given to the checksum's assembly escapes to the heap.
type Summer struct {
	prefix []byte
}

// Piece is the checksum of one piece. term and lineage are those of the entry;
// h is looked at for piece 0 only.
func (s *Summer) Piece(index uint64, piece uint32, term uint64, lineage protocol.Lineage, h Header, data []byte) uint32 {
	b := PiecePrefix(s.prefix[:0], index, piece)
	b = binary.LittleEndian.AppendUint64(b, term)
	b = protocol.AppendLineage(b, lineage)
	if piece == 0 {
		b = append(b, byte(h.Kind))
		b = binary.LittleEndian.AppendUint32(b, h.Size)
		b = binary.LittleEndian.AppendUint32(b, h.Rest)
	}
	s.prefix = b
	return crc32.Update(crc32.Update(0, Castagnoli, b), Castagnoli, data)
}

// Follow extends the checksum over the checksums of an entry's later pieces.
func (s *Summer) Follow(rest, sum uint32) uint32 {
	s.prefix = binary.LittleEndian.AppendUint32(s.prefix[:0], sum)
	return crc32.Update(rest, Castagnoli, s.prefix)
}

// Pair is the checksum of a key and value of the checkpoint.
func (s *Summer) Pair(key, value []byte) uint32 {
	s.prefix = binary.LittleEndian.AppendUint32(s.prefix[:0], uint32(len(key)))
	return crc32.Update(crc32.Update(crc32.Update(0, Castagnoli, s.prefix), Castagnoli, key), Castagnoli, value)
}

// Totals are what a store remembers about all keys of one bucket, so that a key
// that vanished, appeared or changed is noticed although bbolt has no checksum
// over its pages: their number, a sum of their hashes in any order, and the
// bytes of keys and values.
type Totals struct {
	Count uint64
	Sum   uint64
	Bytes uint64
}

func (a *Totals) Add(hash uint64, bytes int) {
	a.Count++
	a.Sum += hash
	a.Bytes += uint64(bytes)
}

func (a *Totals) Remove(hash uint64, bytes int) {
	a.Count--
	a.Sum -= hash
	a.Bytes -= uint64(bytes)
}

// HashKey is the hash that Totals add up: FNV-1a with the finisher of
// MurmurHash3, so that sums of similar keys do not cancel out.
func HashKey(key []byte) uint64 {
	h := uint64(14695981039346656037)
	for _, c := range key {
		h = (h ^ uint64(c)) * 1099511628211
	}
	h ^= h >> 33
	h *= 0xff51afd7ed558ccd
	h ^= h >> 33
	h *= 0xc4ceb9fe1a85ec53
	return h ^ h>>33
}
