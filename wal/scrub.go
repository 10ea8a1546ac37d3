package wal

import (
	"errors"

	"holdfast/wal/internal/directory"
	"holdfast/wal/internal/layout"
)

// Scrub reads a whole store to find what was damaged since it was written: every entry and every pair
// of the checkpoint, in small steps. It reads the device, and neither uses nor fills the page cache.
// It belongs to one goroutine; commits may go on beside it.
type Scrub struct {
	store  *Store
	reader *deviceReader
	read   remains

	ranges     [][2]uint64 // the first and last index of the entries that are left; the pairs follow
	bookmarked bool
	pairs      pairWalk
}

// Scrub begins at the first entry.
func (s *Store) Scrub() *Scrub { return s.scrubFrom(1) }

// ResumeScrub begins where the last such Scrub has stopped, also in an earlier process, and comes round
// to that entry again. So a node that restarts often still covers its whole store.
func (s *Store) ResumeScrub() *Scrub {
	x := s.scrubFrom(directory.ScrubBookmark.Get(s.opt.mark, s.states.Load().durable.head.Tag))
	x.bookmarked = true
	return x
}

func (s *Store) scrubFrom(index uint64) *Scrub {
	x := &Scrub{store: s, ranges: [][2]uint64{{index, s.Last()}, {1, index - 1}}}
	x.reader = s.newDeviceReader()
	x.pairs = pairWalk{store: s, loose: true, device: &x.reader.index}
	return x
}

// scrubView is about how many bytes one transaction reads: small entries do not take one
// each, and a long transaction would keep pages from being used again.
const scrubView = 256 << 10

// Next checks about maxBytes more, at least one entry, and returns how many bytes
// that were. done: everything has been checked. *HoleError: the step has met corrupt bytes, which
// Store.Holes lists now; the scrub can go on. *DamageError: something else is not what was written.
func (x *Scrub) Next(maxBytes int) (bytes int, done bool, err error) {
	s := x.store
	x.reader.open()
	defer x.reader.close()
	for ; len(x.ranges) > 0; x.ranges = x.ranges[1:] {
		for left := &x.ranges[0]; left[0] <= left[1]; {
			checked, err := x.entries(left, min(maxBytes-bytes, scrubView))
			if bytes += checked; err == nil && bytes < maxBytes && (checked > 0 || left[0] > left[1]) {
				continue
			}
			if x.bookmarked {
				directory.ScrubBookmark.Set(s.opt.mark, s.states.Load().durable.head.Tag, left[0])
			}
			return bytes, false, err
		}
	}
	pairs, err := x.pairs.next(max(maxBytes-bytes, 1))
	if err == nil {
		err = s.openPairs(pairs)
	}
	for i := range pairs {
		bytes += len(pairs[i].Key) + len(pairs[i].Value)
	}
	return bytes, err == nil && len(pairs) == 0, err
}

// entries checks about maxBytes of a range, at least one entry, in one transaction.
func (x *Scrub) entries(left *[2]uint64, maxBytes int) (bytes int, err error) {
	var hole error
	err = x.reader.view(func(r *Reader) error {
		return x.store.Indices(left[0], left[1]+1, func(index uint64) error {
			size, rot, err := x.check(r, index)
			switch {
			case errors.Is(err, ErrNotPresent): // deleted meanwhile
				return nil
			case err != nil:
				return err
			case rot != nil && !x.store.holes.has(index): // a newer transaction has to confirm it
				return errFound
			case rot != nil:
				hole = rot
			}
			left[0] = index + 1
			if bytes += int(size); bytes >= maxBytes {
				return errFound
			}
			return nil
		})
	})
	if err == nil {
		left[0] = left[1] + 1
	} else if err != errFound {
		return bytes, err
	}
	return bytes, hole
}

// scrubRead bounds the memory for a large entry.
const scrubRead = 128 << 10

// check reads all of an entry. It returns its size, and a hole with corrupt bytes if it has one.
func (x *Scrub) check(r *Reader, index uint64) (size uint32, rot *HoleError, err error) {
	e, err := r.locate(index)
	size = e.size
	for at := uint32(0); err == nil && at < max(size, 1); at += scrubRead {
		if err = r.readSpan(&x.read, index, layout.Span{From: at, To: min(at+scrubRead, size)}); x.read.rotten() {
			rot = x.read.hole
		}
	}
	return size, rot, err
}
