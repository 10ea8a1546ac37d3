package seal

import (
	"encoding/binary"
	"fmt"
	"slices"

	"holdfast/protocol"
	"holdfast/wal/internal/layout"
)

// The plaintext that the first piece of a sealed entry holds, and each later piece.
const (
	firstBytes = layout.FirstBytes - Overhead
	pieceBytes = layout.PieceBytes - Overhead
)

// MaxEntryBytes bounds the plaintext of an entry.
const MaxEntryBytes = layout.MaxEntryBytes - (layout.MaxEntryBytes/layout.PieceBytes+2)*Overhead

// Locate returns the piece that holds the plaintext at offset, and the offset at which that piece's
// plaintext starts.
func Locate(offset uint32) (piece, start uint32) {
	if offset < firstBytes {
		return 0, 0
	}
	piece = (offset - firstBytes) / pieceBytes
	return piece + 1, firstBytes + piece*pieceBytes
}

// SealedSize is the stored size of an entry with so many bytes of plaintext.
func SealedSize(plain int) int {
	last, _ := Locate(uint32(max(plain, 1) - 1))
	return plain + int(last+1)*Overhead
}

// PlainSize is the inverse of SealedSize.
func PlainSize(sealed uint32) int { return int(sealed) - int(layout.Pieces(sealed))*Overhead }

const positionBytes = 1 + 8 + 4 + 8 + 16 + 1 + 4

// piecePosition appends what a piece is bound to. As for the checksums, a later piece needs only the
// term and the lineage of the header, so it can be salvaged without the first piece.
func piecePosition(dst []byte, index uint64, piece uint32, h *layout.Header) []byte {
	dst = layout.PiecePrefix(append(dst, 'E'), index, piece)
	dst = protocol.AppendLineage(binary.LittleEndian.AppendUint64(dst, h.Term), h.Lineage)
	if piece == 0 {
		dst = binary.LittleEndian.AppendUint32(append(dst, byte(h.Kind)), h.Size)
	}
	return dst
}

// SealEntry appends the stored form of an entry's data to dst.
func (k *Key) SealEntry(dst []byte, e *protocol.Entry) []byte {
	size := SealedSize(len(e.Data))
	h := layout.Header{Kind: e.Kind, Size: uint32(size), Term: e.Term, Lineage: e.Lineage}
	s, plain, position := k.sealer(size), e.Data, make([]byte, 0, positionBytes)
	dst = slices.Grow(dst, size)
	for piece := range layout.Pieces(h.Size) {
		from, to := layout.PieceSpan(h.Size, piece)
		n := to - from - Overhead
		dst, plain = s.seal(dst, plain[:n], piecePosition(position, e.Index, piece, &h)), plain[n:]
	}
	return dst
}

// OpenPiece appends the plaintext of one stored piece to dst.
func (k *Key) OpenPiece(dst, stored []byte, index uint64, piece uint32, h *layout.Header) ([]byte, error) {
	return k.open(dst, stored, piecePosition(make([]byte, 0, positionBytes), index, piece, h))
}

// OpenPieces decrypts consecutive stored pieces, from the given one on, and returns their plaintext.
// It overwrites stored, whose memory the result shares.
func (k *Key) OpenPieces(stored []byte, index uint64, piece uint32, h *layout.Header) ([]byte, error) {
	plain, position := stored[:0], make([]byte, 0, positionBytes)
	for ; len(stored) > 0; piece++ {
		from, to := layout.PieceSpan(layout.MaxEntryBytes, piece)
		box := stored[:min(int(to-from), len(stored))]
		opened, err := k.open(box[min(labelBytes+nonceBytes, len(box)):][:0], box, piecePosition(position, index, piece, h))
		if err != nil {
			return nil, fmt.Errorf("piece %d: %w", piece, err)
		}
		plain, stored = append(plain, opened...), stored[len(box):]
	}
	return plain, nil
}

func pairPosition(key []byte) []byte { return append([]byte{'P'}, key...) }

// SealValue appends the stored form of a checkpoint's value to dst.
func (k *Key) SealValue(dst, key, value []byte) []byte {
	s := k.sealer(len(value) + Overhead)
	return s.seal(slices.Grow(dst, len(value)+Overhead), value, pairPosition(key))
}

// OpenValue returns the plaintext of a checkpoint's stored value, in new memory.
func (k *Key) OpenValue(key, stored []byte) ([]byte, error) {
	return k.open([]byte{}, stored, pairPosition(key))
}

// sectionPosition is what a section is bound to: its place, and the entries of its pack.
func sectionPosition(p *layout.Pack, s *layout.Section) []byte {
	position := append(make([]byte, 0, 9+len(p.Table)), 'S')
	if s.Compressed {
		position[0] = 'Z'
	}
	return append(binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(position, s.From), s.To), p.Table...)
}

// SealSection appends the stored form of a section of a pack to dst.
func (k *Key) SealSection(dst, content []byte, p *layout.Pack, s *layout.Section) []byte {
	sealer := k.sealer(len(content) + Overhead)
	return sealer.seal(slices.Grow(dst, len(content)+Overhead), content, sectionPosition(p, s))
}

// OpenSection returns the content of a stored section. It overwrites stored, whose memory the result shares.
func (k *Key) OpenSection(stored []byte, p *layout.Pack, s *layout.Section) ([]byte, error) {
	return k.open(stored[min(labelBytes+nonceBytes, len(stored)):][:0], stored, sectionPosition(p, s))
}

// PlainSpan returns the plaintext that a stored piece of so many bytes holds.
func PlainSpan(piece, stored uint32) layout.Span {
	from, _ := layout.PieceSpan(0, piece)
	from -= piece * Overhead
	return layout.Span{From: from, To: from + max(stored, Overhead) - Overhead}
}
