package wal

import (
	"errors"
	"math"
	"slices"

	"holdfast/internal/feature"
	"holdfast/wal/internal/layout"
)

// A fold copies small entries into the index. If they will soon be dropped, it may instead leave them in
// their frames, and refer to them as to large entries. That saves a write of each, but the frames' blocks
// stay in use with all their padding, and the small segment needs others.

// maxPadding is the most padding for each byte of an entry. With more, the copy costs little beside the frame.
const maxPadding = 3

// KeepFrames lets folds leave small entries in their frames, as far as that wastes at most so many bytes
// for each byte of these entries, or no more than the index would. Zero ends that, and Pack moves such entries
// like those in the index. It has no effect below level 5. Any goroutine may call it, and it does not wait.
func (s *Store) KeepFrames(padding float64) {
	s.padding.Store(math.Float64bits(min(padding, maxPadding)))
}

// keepFrames decides whether a transaction leaves the entries of the small segment where they are. If so,
// it replaces the used part of that segment.
//
// A fold keeps all its frames or none, because the gaps between kept frames would be too short to be used.
// Unused padding is saved up. So if the frames have more padding than is allowed, a share of the folds keep them.
func (s *Store) keepFrames(t *transaction) error {
	padding, p := math.Float64frombits(s.padding.Load()), s.space
	if padding <= 0 || s.Level() < feature.KeptFrames {
		return nil
	}
	bytes := int64(0)
	for i := range t.base.tail {
		bytes += layout.Length(t.base.tail[i].InFrame)
	}
	used := s.log.UsedBytes(layout.SmallSegment)
	waste := used - bytes
	if bytes == 0 || waste > maxPadding*bytes {
		return nil
	}
	if used <= pageBytes(t.base.tail) {
		waste = 0
	}
	p.savedPadding = min(p.savedPadding+int64(padding*float64(bytes)), 2*s.opt.JournalBytes)
	if waste > p.savedPadding {
		return nil
	}
	fresh, err := p.takeLong(used)
	if len(fresh) > 0 {
		p.savedPadding -= waste
		t.keeps, t.taken = true, append(t.taken, fresh...)
		t.segments[layout.SmallSegment] = layout.Slice(s.log.Rest(layout.SmallSegment), fresh, 0, used)
	}
	return err
}

// pageBytes returns about how many bytes of pages the entries that can stay in their frames would take in the index.
func pageBytes(tail []layout.Entry) (bytes int64) {
	const headerBytes = 16 // of a page, and of each of its elements
	free := 0
	for i := range tail {
		e := &tail[i]
		if len(e.InFrame) == 0 {
			continue
		}
		for piece := range layout.Pieces(e.Size) {
			from, to := layout.PieceSpan(e.Size, piece)
			size := headerBytes + layout.PieceKeyBytes + int(to-from)
			if piece == 0 {
				size += layout.FirstKeyBytes - layout.PieceKeyBytes
			}
			if size > free {
				bytes, free = bytes+layout.PageSize, layout.PageSize-headerBytes
			}
			free -= size
		}
	}
	return bytes
}

// takeLong takes so many bytes in long extents, or nothing if that would need the reserve.
func (p *space) takeLong(bytes int64) ([]layout.Extent, error) {
	p.reclaim()
	reserve, step := p.margins()
	if p.room() < 2*reserve+bytes {
		return nil, nil
	}
	if lacking := bytes - p.pool.Spare() + p.pool.Short(); lacking > 0 {
		grow := layout.RoundUp(max(lacking, step))
		if grow > p.growable() {
			return nil, nil
		}
		p.unsynced = true
		err := p.pool.Grow(grow)
		p.update(p.st)
		if errors.Is(err, ErrDiskFull) {
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
	}
	return p.pool.Take(bytes, math.MaxInt), nil
}

// inFrames returns a copy of a tail in which the entries that can stay in their frames have those extents.
func inFrames(tail []layout.Entry) []layout.Entry {
	tail = slices.Clone(tail)
	for i := range tail {
		if e := &tail[i]; len(e.InFrame) > 0 {
			e.Extents = e.InFrame
		}
	}
	return tail
}
