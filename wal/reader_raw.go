package wal

import (
	"fmt"

	"holdfast/wal/internal/layout"
	"holdfast/wal/internal/seal"
)

// rawPart is a section of a pack, or adjacent pieces of an unpacked entry.
type rawPart struct {
	name string // unique within the store
	// read returns the stored bytes without a check, and zeros for what the disk cannot read. It is
	// valid until the view ends.
	read func() ([]byte, error)
	// record is that of the pack, with only this section. It says where the entries begin, and the
	// seal of the section covers its table.
	record []byte
}

// rawParts returns the parts that store the bytes in some holes of an entry.
func (r *Reader) rawParts(e *storedEntry, holes []layout.Span) (parts []rawPart) {
	if e.pack != nil {
		return r.rawSections(&e.pack.Pack, e.Index, holes)
	}
	locate := layout.Locate
	if r.store.key != nil {
		locate = seal.Locate
	}
	for _, hole := range holes {
		first, _ := locate(hole.From)
		last, _ := locate(hole.To - 1)
		parts = append(parts, rawPart{
			name: fmt.Sprintf("entry-%d-pieces-%d-%d", e.Index, first, last),
			read: func() ([]byte, error) { return r.rawPieces(e, first, min(last, e.pieces-1)) },
		})
	}
	return parts
}

func (r *Reader) rawSections(p *layout.Pack, index uint64, holes []layout.Span) (parts []rawPart) {
	place := p.Entry(index)
	for i, section := range p.Sections {
		span, ok := place.Within(section.Span)
		if !ok || !span.Overlaps(holes) {
			continue
		}
		alone := *p
		alone.Sections = p.Sections[i : i+1]
		_, record := alone.Record()
		parts = append(parts, rawPart{
			// A repair may replace a pack by one with the same range and other sections.
			name:   fmt.Sprintf("entries-%d-%d-section-%d-%08x", p.First(), p.Last(), section.From, section.Sum),
			read:   func() ([]byte, error) { return r.source.AppendRaw(nil, section.Extents), nil },
			record: record,
		})
	}
	return parts
}

func (r *Reader) rawPieces(e *storedEntry, first, last uint32) (raw []byte, err error) {
	if e.whole != nil {
		from, _ := layout.PieceSpan(e.whole.Size, first)
		_, to := layout.PieceSpan(e.whole.Size, last)
		return r.source.AppendRaw(nil, layout.Slice(nil, e.whole.Extents, int64(from), int64(to))), nil
	}
	for piece := first; piece <= last; piece++ {
		if err := r.find(e.Index, piece); err != nil {
			return nil, err
		}
		raw = append(raw, r.value...)
	}
	return raw, nil
}
