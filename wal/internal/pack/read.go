package pack

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"slices"
	"sort"
	"sync"

	"github.com/klauspost/compress/zstd"

	"holdfast/wal/internal/layout"
	"holdfast/wal/internal/seal"
)

// ErrNoSection says that a pack was written without these bytes, because they were a hole already.
var ErrNoSection = errors.New("the bytes were lost before the entry was stored here")

const (
	// aheadBytes is how far a read goes on if it continues the one before.
	aheadBytes = 32 << 10
	// maxReadBytes bounds the plaintext of one read, and so the memory that a Reader keeps.
	maxReadBytes = 128 << 10
)

// DecodeAll starts no goroutine, so a decoder needs no Close. It fills at most the capacity of its buffer.
var decoders = sync.Pool{New: func() any {
	z, _ := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecodeAllCapLimit(true),
		zstd.WithDecoderMaxMemory(2*layout.MaxSectionBytes)) // fails only for wrong options
	return z
}}

// File fills dst with the bytes of a list of extents.
type File interface {
	ReadExtents(dst []byte, list []layout.Extent) error
}

// Reader reads one pack at a time. It keeps the plaintext that it read last. The zero value has no pack.
type Reader struct {
	layout.Pack
	recordKey []byte // empty: it has no pack

	held   layout.Span
	plain  []byte // of held
	stored []byte
	list   []layout.Extent

	// The section that failed last is not read again. Hundreds of entries may share it, and a disk
	// can take seconds for each error.
	failed layout.Span
	cause  error
}

// Has reports whether the reader is at the record with this key.
func (r *Reader) Has(key []byte) bool { return len(r.recordKey) > 0 && bytes.Equal(r.recordKey, key) }

// Successor returns a Reader without a pack that takes over the buffers of r. R can still read its pack.
func (r *Reader) Successor() *Reader {
	next := &Reader{plain: r.plain[:0], stored: r.stored[:0]}
	r.held, r.plain, r.stored = layout.Span{}, nil, nil
	return next
}

// Load moves the reader to a record.
func (r *Reader) Load(key, value []byte) error {
	r.recordKey, r.held, r.failed = r.recordKey[:0], layout.Span{}, layout.Span{}
	err := r.Decode(key, value)
	if err == nil {
		r.recordKey = append(r.recordKey, key...)
	}
	return err
}

// Append appends a span of the pack's checked plaintext to dst. After an error it has appended the
// bytes before failed, which is unreadable. The key is nil for a store that is not encrypted.
func (r *Reader) Append(dst []byte, file File, key *seal.Key, want layout.Span) (_ []byte, failed layout.Span, err error) {
	for want.From < want.To {
		if want.From < r.held.From || want.From >= r.held.To {
			if failed, err := r.hold(file, key, want); err != nil {
				return dst, failed, err
			}
		}
		end := min(want.To, r.held.To)
		dst, want.From = append(dst, r.plain[want.From-r.held.From:end-r.held.From]...), end
	}
	return dst, failed, nil
}

// hold reads the first byte of a span, and as many of the others as one read yields.
func (r *Reader) hold(file File, key *seal.Key, want layout.Span) (failed layout.Span, err error) {
	first := sort.Search(len(r.Sections), func(i int) bool { return r.Sections[i].To > want.From })
	if first == len(r.Sections) || r.Sections[first].From > want.From {
		return r.gapBefore(first), ErrNoSection
	}
	if r.Sections[first].Span == r.failed {
		return r.failed, r.cause
	}
	if r.held.To > 0 && r.held.To == r.Sections[first].From {
		want.To = max(want.To, want.From+aheadBytes)
	}
	end, limit := first+1, min(want.To, want.From+maxReadBytes)
	for end < len(r.Sections) && r.Sections[end].From < limit && r.Sections[end].From == r.Sections[end-1].To {
		end++
	}
	err = r.fill(file, key, r.Sections[first:end])
	if r.held.Len() == 0 && end > first+1 { // the disk may have failed for a later section
		err = r.fill(file, key, r.Sections[first:first+1])
	}
	if r.held.Len() == 0 {
		r.failed, r.cause = r.Sections[first].Span, err
		return r.failed, err
	}
	return failed, nil
}

func (r *Reader) gapBefore(section int) layout.Span {
	gap := layout.Span{To: math.MaxUint32}
	if section > 0 {
		gap.From = r.Sections[section-1].To
	}
	if section < len(r.Sections) {
		gap.To = r.Sections[section].From
	}
	return gap
}

// fill makes the reader hold adjacent sections, up to the first one that fails.
func (r *Reader) fill(file File, key *seal.Key, sections []layout.Section) error {
	r.held, r.plain, r.list = layout.Span{From: sections[0].From, To: sections[0].From}, r.plain[:0], r.list[:0]
	for _, s := range sections {
		for _, e := range s.Extents {
			r.list = layout.Extend(r.list, e)
		}
	}
	size := int(layout.Length(r.list))
	r.stored = slices.Grow(r.stored[:0], size)[:size]
	if err := file.ReadExtents(r.stored, r.list); err != nil {
		return err
	}
	for i, stored := 0, r.stored; i < len(sections); i++ {
		size := layout.Length(sections[i].Extents)
		if err := r.appendSection(key, &sections[i], stored[:size]); err != nil {
			return err
		}
		r.held.To, stored = sections[i].To, stored[size:]
	}
	return nil
}

func (r *Reader) appendSection(key *seal.Key, s *layout.Section, content []byte) (err error) {
	if crc32.Checksum(content, layout.Castagnoli) != s.Sum {
		return layout.ErrChecksum
	}
	if key != nil {
		if content, err = key.OpenSection(content, &r.Pack, s); err != nil {
			return err
		}
	}
	if s.Compressed {
		const slack = 64 // the decoder copies faster if it may write past the end
		r.plain = slices.Grow(r.plain, int(s.Len())+slack)
		z := decoders.Get().(*zstd.Decoder)
		content, err = z.DecodeAll(content, r.plain[len(r.plain):][:0:s.Len()+slack])
		if decoders.Put(z); err != nil {
			return fmt.Errorf("%w: decompress: %w", layout.ErrChecksum, err)
		}
	}
	if len(content) != int(s.Len()) {
		return fmt.Errorf("%w: a section has %d bytes of %d", layout.ErrChecksum, len(content), s.Len())
	}
	r.plain = append(r.plain, content...)
	return nil
}
