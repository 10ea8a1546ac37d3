// Package pack turns entries into the sections of a [layout.Pack], and reads them back. It
// compresses, seals and checks. Its callers choose the entries and the blocks, and do the I/O.
package pack

import (
	"hash/crc32"
	"sync"

	"github.com/klauspost/compress/zstd"

	"holdfast/protocol"
	"holdfast/wal/internal/layout"
	"holdfast/wal/internal/seal"
)

const (
	// fullBytes is the plaintext of a full pack. The unused end of its last block is then about 1 %.
	fullBytes = 256 << 10
	// FullEntries bounds the record that a random read decodes. A pack without compression takes half
	// as many, because the record is most of the cost of such a read.
	FullEntries = 512
	// MaxStoredBytes bounds a stored section. One live message keeps its whole section, and log
	// compaction expects it to keep no more than this.
	MaxStoredBytes = 16 << 10
)

var encoders = sync.Pool{New: func() any {
	z, _ := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithEncoderCRC(false),
		zstd.WithWindowSize(layout.MaxSectionBytes), zstd.WithAllLitEntropyCompression(true)) // fails only for wrong options
	return z
}}

// Builder makes one pack. Its owner calls Add, then Encode, then Place. The zero value is empty.
type Builder struct {
	layout.Pack
	// Stored are the bytes of all sections, after Encode.
	Stored []byte

	plain []byte
	holes []layout.Span
}

// Takes reports whether an entry belongs into this pack rather than the next one.
func (b *Builder) Takes(e *protocol.Entry) bool {
	full := FullEntries
	if b.Packing != layout.Compressed {
		full /= 2
	}
	return len(b.Entries) == 0 ||
		len(b.Entries) < full && len(b.plain)+len(e.Data) <= fullBytes && e.Term == b.Term && e.Lineage == b.Lineage
}

// Add copies an entry of the pack's term, with a higher index than the others. The pack is compressed
// if the form of any entry is.
func (b *Builder) Add(e *protocol.Entry, form layout.Form) {
	if b.plain == nil {
		b.plain = make([]byte, 0, max(min(FullEntries*min(len(e.Data), fullBytes), fullBytes), len(e.Data)))
	}
	from := uint32(len(b.plain))
	b.plain = append(b.plain, e.Data...)
	b.Packing, b.Term, b.Lineage = max(b.Packing, form.Packing, layout.Packed), e.Term, e.Lineage
	b.Entries = append(b.Entries, layout.PackedEntry{Index: e.Index, Span: layout.Span{From: from, To: uint32(len(b.plain))}, Kind: e.Kind})
	for _, hole := range form.Holes {
		b.holes = layout.AddSpan(b.holes, layout.Span{From: from + hole.From, To: from + hole.To})
	}
}

// Encode makes the sections. The key is nil for a store that is not encrypted.
func (b *Builder) Encode(key *seal.Key) {
	b.EncodeTable()
	b.Stored = make([]byte, 0, len(b.plain)+len(b.plain)/64+seal.Overhead)
	for _, span := range (layout.Span{To: uint32(len(b.plain))}).Without(b.holes) {
		if b.Packing == layout.Compressed {
			b.compress(key, span, layout.MaxSectionBytes)
		} else {
			b.copy(key, span)
		}
	}
	b.plain = nil
}

// compress adds sections of so much plaintext. It makes smaller ones of data that shrinks too little
// for MaxStoredBytes, and leaves data alone that shrinks by less than an eighth.
func (b *Builder) compress(key *seal.Key, span layout.Span, size uint32) {
	z := encoders.Get().(*zstd.Encoder)
	defer encoders.Put(z)
	var frame []byte
	for ; span.From < span.To; span.From += size {
		part := layout.Span{From: span.From, To: min(span.To, span.From+size)}
		frame = z.EncodeAll(b.plain[part.From:part.To], frame[:0])
		switch stored := uint32(len(frame) + seal.Overhead); {
		case stored > part.Len()-part.Len()/8:
			b.copy(key, part)
		case stored > MaxStoredBytes:
			b.compress(key, part, size/2)
		default:
			b.add(key, layout.Section{Span: part, Compressed: true}, frame)
		}
	}
}

// copy adds sections that each fill a block.
func (b *Builder) copy(key *seal.Key, span layout.Span) {
	size := uint32(layout.BlockBytes)
	if key != nil {
		size -= seal.Overhead
	}
	for ; span.From < span.To; span.From += size {
		part := layout.Span{From: span.From, To: min(span.To, span.From+size)}
		b.add(key, layout.Section{Span: part}, b.plain[part.From:part.To])
	}
}

// add appends a section. Until Place, its extent is a position in Stored.
func (b *Builder) add(key *seal.Key, s layout.Section, content []byte) {
	start := len(b.Stored)
	if key == nil {
		b.Stored = append(b.Stored, content...)
	} else {
		b.Stored = key.SealSection(b.Stored, content, &b.Pack, &s)
	}
	s.Sum, s.Extents = crc32.Checksum(b.Stored[start:], layout.Castagnoli), []layout.Extent{{From: int64(start), To: int64(len(b.Stored))}}
	b.Sections = append(b.Sections, s)
}

// BlockBytes is the size of the blocks that Stored needs.
func (b *Builder) BlockBytes() int64 { return layout.RoundUp(int64(len(b.Stored))) }

// Place returns the pack as it is when Stored lies in a list of blocks.
func (b *Builder) Place(list []layout.Extent) *layout.Pack {
	placed := b.Pack
	placed.Sections = make([]layout.Section, len(b.Sections))
	for i, s := range b.Sections {
		s.Extents = layout.Slice(nil, list, s.Extents[0].From, s.Extents[0].To)
		placed.Sections[i] = s
	}
	return &placed
}
