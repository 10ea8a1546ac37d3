package segment

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"holdfast/wal/internal/layout"
)

// Source reads a segment file, through the page cache or from the device.
type Source struct{ From io.ReaderAt }

// ReadExtents fills dst with the bytes of a list of extents.
func (f *Source) ReadExtents(dst []byte, list []layout.Extent) error { return f.read(dst, list, 0) }

// read fills dst with the bytes of a list of extents, from an offset in the list on.
func (f *Source) read(dst []byte, list []layout.Extent, offset int64) error {
	for _, e := range list {
		if len(dst) == 0 {
			break
		}
		if offset >= e.Len() {
			offset -= e.Len()
			continue
		}
		n := min(int64(len(dst)), e.Len()-offset)
		if _, err := f.From.ReadAt(dst[:n], e.From+offset); err != nil {
			return fmt.Errorf("read the segment file at %d: %w", e.From+offset, err)
		}
		dst, offset = dst[n:], 0
	}
	if len(dst) > 0 {
		return fmt.Errorf("read the segment file: %w", io.ErrUnexpectedEOF)
	}
	return nil
}

// ReadEntry appends the pieces first to last of a large entry to dst, and verifies them there.
func (f *Source) ReadEntry(dst []byte, sums *layout.Summer, e *layout.Entry, first, last uint32) ([]byte, error) {
	from, _ := layout.PieceSpan(e.Size, first)
	_, to := layout.PieceSpan(e.Size, last)
	start := len(dst)
	dst = slices.Grow(dst, int(to-from))[:start+int(to-from)]
	err := f.read(dst[start:], e.Extents, int64(from))
	if err == nil {
		err = sums.Verify(e, first, dst[start:])
	}
	if err != nil {
		return dst[:start], err
	}
	return dst, nil
}

// AppendRaw appends the bytes of a list of extents without a check, and zeros for every block that the
// disk cannot read.
func (f *Source) AppendRaw(dst []byte, list []layout.Extent) []byte {
	for _, e := range list {
		for e.From < e.To {
			block := make([]byte, min(e.To, layout.RoundUp(e.From+1))-e.From)
			_, _ = f.From.ReadAt(block, e.From)
			dst, e.From = append(dst, block...), e.From+int64(len(block))
		}
	}
	return dst
}

// LacksEntries reports whether every piece of some large entries has other bytes than were written.
func (f *Source) LacksEntries(entries []*layout.Entry) bool {
	var sums layout.Summer
	for _, e := range entries {
		for piece := range uint32(len(e.Sums)) {
			if _, err := f.ReadEntry(nil, &sums, e, piece, piece); !errors.Is(err, layout.ErrChecksum) {
				return false
			}
		}
	}
	return len(entries) > 0
}

// LacksPacks reports whether every section of some packs has other bytes than were written.
func (f *Source) LacksPacks(packs []*layout.Pack) bool {
	for _, p := range packs {
		for _, s := range p.Sections {
			stored := make([]byte, layout.Length(s.Extents))
			if f.read(stored, s.Extents, 0) != nil || crc32.Checksum(stored, layout.Castagnoli) == s.Sum {
				return false
			}
		}
	}
	return len(packs) > 0
}
