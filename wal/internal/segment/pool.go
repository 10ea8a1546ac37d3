package segment

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"holdfast/wal/internal/fsys"
	"holdfast/wal/internal/layout"
)

// longBytes is the size from which a free extent is long enough for frames. A frame in shorter
// extents needs several writes.
const longBytes = 256 << 10

// Pool is the free space of a segment file. It is not stored: the free blocks are those that the
// index does not name.
type Pool struct {
	file *File
	size int64 // of the file
	// spare are the free extents that have blocks, and holes are those that have none. Both are sets.
	spare, holes          []layout.Extent
	spareBytes, holeBytes int64
	shortBytes            int64 // see Short
	noHoles               bool  // the file system has refused to make a hole
}

// NewPool returns the free space of a file, given the set of blocks in use. It fails if the file is
// too short for them.
func NewPool(file *File, used []layout.Extent) (*Pool, error) {
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	p := &Pool{file: file, size: info.Size() / layout.BlockBytes * layout.BlockBytes}
	if n := len(used); n > 0 && used[n-1].To > p.size {
		return nil, fmt.Errorf("the segment file is too short: %d bytes of %d", info.Size(), used[n-1].To)
	}
	free := layout.Subtract([]layout.Extent{{From: layout.BlockBytes, To: p.size}}, used)
	var holes []layout.Extent
	for at := int64(0); at < p.size && fsys.OnDisk(info) < p.size; {
		from, to := fsys.NextData(file.Handle.File, at, p.size)
		if hole := (layout.Extent{From: layout.RoundUp(at), To: from / layout.BlockBytes * layout.BlockBytes}); hole.Len() > 0 {
			holes = append(holes, hole)
		}
		at = to
	}
	spare := layout.Subtract(free, holes)
	p.set(spare, layout.Subtract(free, spare))
	return p, nil
}

func (p *Pool) set(spare, holes []layout.Extent) {
	p.setSpare(spare)
	p.holes, p.holeBytes = holes, layout.Length(holes)
}

func (p *Pool) setSpare(spare []layout.Extent) {
	p.spare, p.spareBytes, p.shortBytes = spare, 0, 0
	for _, e := range spare {
		p.spareBytes += e.Len()
		if e.Len() < longBytes {
			p.shortBytes += e.Len()
		}
	}
}

// Size is the length of the file.
func (p *Pool) Size() int64 { return p.size }

// Allocated is the size of all blocks that the file has, in use or spare.
func (p *Pool) Allocated() int64 { return p.size - p.holeBytes }

// Spare is the size of the free blocks that the file has.
func (p *Pool) Spare() int64 { return p.spareBytes }

// NoHoles reports whether spare blocks are known to be useless for any other file.
func (p *Pool) NoHoles() bool { return p.noHoles }

// Short is the size of the spare blocks in extents that are too short for one frame.
func (p *Pool) Short() int64 { return p.shortBytes }

// Grow allocates so many bytes more, in long holes or else at the end of the file. The file must be
// synced before the index names the new blocks. After an error a part may have been allocated.
func (p *Pool) Grow(bytes int64) (err error) {
	var grown []layout.Extent
	allocate := func(from, to int64) {
		if err = fsys.Allocate(p.file.Handle.File, from, to); err == nil {
			grown = layout.Extend(grown, layout.Extent{From: from, To: to})
			bytes, p.size = bytes-(to-from), max(p.size, to)
		}
	}
	bytes = layout.RoundUp(bytes)
	for _, hole := range p.holes {
		if bytes > 0 && err == nil && (hole.Len() >= longBytes || hole.To == p.size) {
			allocate(hole.From, min(hole.To, hole.From+bytes))
		}
	}
	if bytes > 0 && err == nil {
		allocate(p.size, p.size+bytes)
	}
	p.set(layout.Union(p.spare, grown), layout.Subtract(p.holes, grown))
	return err
}

// Take removes up to so many bytes of whole spare blocks from the pool, in at most maxExtents
// extents. It prefers long extents, and among those the start of the file.
func (p *Pool) Take(bytes int64, maxExtents int) (list []layout.Extent) {
	above := int64(math.MaxInt64)
	for least := int64(longBytes); least >= layout.BlockBytes && bytes > 0; above, least = least, least/4 {
		for _, e := range p.spare {
			if bytes <= 0 || len(list) >= maxExtents {
				break
			}
			if e.Len() >= least && e.Len() < above {
				e.To = min(e.To, e.From+bytes)
				list, bytes = append(list, e), bytes-e.Len()
			}
		}
	}
	if len(list) > 0 {
		taken, _ := layout.Sorted(slices.Clone(list))
		p.setSpare(layout.Subtract(p.spare, taken))
	}
	return list
}

// Put adds blocks that no durable state and no reader refers to.
func (p *Pool) Put(list []layout.Extent) {
	if len(list) > 0 {
		set, _ := layout.Sorted(slices.Clone(list))
		p.setSpare(layout.Union(p.spare, set))
	}
}

// Release returns up to so many bytes of spare blocks to the file system, from the end of the file
// on, with at most maxHoles holes. It returns how many that were. A failure only ends it early.
func (p *Pool) Release(bytes int64, maxHoles int) (released int64) {
	bytes = layout.RoundUp(bytes)
	released = p.cutEnd(bytes)
	var punched []layout.Extent
	for i := len(p.spare) - 1; i >= 0 && released < bytes && len(punched) < maxHoles && !p.noHoles; i-- {
		e := p.spare[i]
		e.From = max(e.From, e.To-(bytes-released))
		if err := fsys.Punch(p.file.Handle.File, e.From, e.To); err != nil {
			p.noHoles = errors.Is(err, fsys.ErrNoHoles)
			break
		}
		punched, released = append(punched, e), released+e.Len()
	}
	if len(punched) > 0 {
		slices.Reverse(punched)
		p.set(layout.Subtract(p.spare, punched), layout.Union(p.holes, punched))
	}
	return released
}

// cutEnd truncates the file by its free end, as far as that releases at most so many bytes.
func (p *Pool) cutEnd(bytes int64) (released int64) {
	end, spare, holes := p.size, p.spare, p.holes
	for {
		if n := len(holes); n > 0 && holes[n-1].To == end {
			end, holes = holes[n-1].From, holes[:n-1]
		} else if n := len(spare); n > 0 && spare[n-1].To == end && released < bytes {
			cut := min(spare[n-1].Len(), bytes-released)
			end, released, spare = end-cut, released+cut, spare[:n-1]
		} else {
			break
		}
	}
	if end == p.size || p.file.Truncate(end) != nil {
		return 0
	}
	gone := []layout.Extent{{From: end, To: p.size}}
	p.size = end
	p.set(layout.Subtract(p.spare, gone), holes)
	return released
}

// CutEnd truncates the file behind its last block in use.
func (p *Pool) CutEnd() { p.cutEnd(math.MaxInt64) }
