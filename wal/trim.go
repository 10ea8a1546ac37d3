package wal

import (
	"errors"
	"time"

	"holdfast/wal/internal/fsys"
	"holdfast/wal/internal/layout"
)

// Neither file of a store gets shorter by itself. After a purge they can be many times as large as
// their data, so Trim returns free blocks to the file system, except for some to spare.
const (
	// A file keeps half of Options.SpareBytes, plus 1/spareShare of its data. Trimming starts at twice that.
	spareShare = 8
	// The shortest hole in the index is 1/holeShare of Options.SpareBytes: 64 KiB.
	holeShare = 512
	// releaseBytes and releaseHoles bound the work in the segment file between two looks at the clock.
	releaseBytes = 8 << 20
	releaseHoles = 8
	// trimWork is how long a step takes, and trimPause comes after it.
	trimWork  = 3 * time.Millisecond
	trimPause = 10 * time.Millisecond
	// waitPause is how long old readers are left alone.
	waitPause = 250 * time.Millisecond
)

// trimming is what Trim remembers between its steps.
type trimming struct {
	segments bool // the segment file is being trimmed
	// index: a round over the pages of the index is under way, and at is its position.
	index bool
	at    int64
	// live is the size of the pages in use at the start of the round.
	live int64
	// left is the free space that the last round had to leave, because it lay between pages in use.
	left    int64
	noHoles bool
	// tight: next to nothing is spared, until there is nothing more to trim.
	tight bool
}

func (t *trimming) tighten() {
	if !t.tight {
		t.tight, t.left = true, 0
	}
}

// OnFreed names a function that the store calls when Trim has work for another reason than a Commit.
// The function must not call the store.
func (s *Store) OnFreed(wake func()) {
	s.writing.Lock()
	defer s.writing.Unlock()
	s.wakeTrim = wake
}

func (s *Store) requestTrim() {
	if s.wakeTrim != nil {
		s.wakeTrim()
	}
}

// Shrink gives up the large segment, and makes the next calls of Trim return all free space except the
// reserve. It is for the quiet time after much was packed, and for files that are too large. The errors are those of Fold.
func (s *Store) Shrink() error {
	s.lockIndex()
	defer s.writing.Unlock()
	if err := s.usable(); err != nil {
		return err
	}
	s.space.trimming.tighten()
	defer s.requestTrim()
	return s.fold(false)
}

// Trim gives free blocks back to the file system, for a few milliseconds.
// again is how long to wait before the next call; zero: until after the next Commit. Any
// goroutine may call it, and commits go on meanwhile. *DamageError: as from Commit. A store within its size limit
// keeps what it has, except after Shrink.
func (s *Store) Trim() (again time.Duration, err error) {
	s.lockIndex()
	defer s.writing.Unlock()
	if s.usable() != nil {
		return 0, nil
	}
	s.beginOverlap(overhead+s.states.Load().durable.tailCost.most, 0)
	err = s.besideFrames(func() (err error) {
		again, err = s.space.trim()
		return err
	})
	s.endOverlap()
	s.space.update(s.states.Load().durable)
	if err == nil && s.space.trimming.tight {
		_, err = s.space.provide(overhead+keptFree, 0) // the free pages may have been the reserve
		s.space.trimming.tight = again > 0
	}
	if err != nil {
		return 0, s.fail("trim", err)
	}
	return again, nil
}

// trim runs beside frames, so it leaves the call of update to its caller.
func (p *space) trim() (again time.Duration, err error) {
	t := &p.trimming
	defer p.lowerFilesBound()
	if !t.tight && p.opt.MaxBytes > 0 && !p.aboveLimit() {
		return 0, nil
	}
	if extra := p.extraTail(); extra > 0 {
		if _, err := p.db.Shrink(extra); err != nil {
			return 0, err
		}
	}
	t.segments = t.segments || p.pool.Spare()+p.freedBytes > 2*p.toSpare(p.pool.Allocated()-p.pool.Spare()-p.freedBytes)
	if !t.index && p.indexWorthTrimming() {
		t.index, t.at, t.live = true, p.db.Space().End, p.db.Space().Live()
	}
	if !t.segments && !t.index {
		return 0, nil
	}
	for until := time.Now().Add(trimWork); !p.reclaim(); time.Sleep(trimWork / 10) { // Views are short
		if time.Now().After(until) {
			return waitPause, nil
		}
	}
	until := time.Now().Add(trimWork)
	for t.segments && time.Now().Before(until) {
		excess := p.pool.Spare() - p.toSpare(p.pool.Allocated()-p.pool.Spare())
		t.segments = excess > 0 && p.pool.Release(min(excess, releaseBytes), releaseHoles) > 0
	}
	if !t.segments && t.index {
		p.trimIndex(until)
	}
	if t.segments || t.index {
		return trimPause, nil
	}
	return 0, nil
}

// aboveLimit reports whether the files exceed a size limit by more than one step of growth.
func (p *space) aboveLimit() bool {
	return p.opt.MaxBytes > 0 && p.allocated() > p.bounds.data+smallestGrowth
}

// extraTail returns how many bytes the index should give back from its end. Above a size limit it keeps at
// least the reserve, but not the usual margins, for which the limit has no space.
func (p *space) extraTail() int64 {
	reserve, step := p.margins()
	unused := p.db.Space().Tail() - p.st.tailCost.most - overhead - reserve
	switch extra := unused - keptFree - step; {
	case p.aboveLimit():
		return min(unused, max(extra, p.allocated()-p.bounds.data))
	case extra > p.toSpare(0)/2+step:
		return extra
	}
	return 0
}

// toSpare is how many free bytes a file with so much data keeps. Above a size limit that is little.
func (p *space) toSpare(live int64) int64 {
	if p.trimming.tight || p.opt.MaxBytes > 0 {
		return smallestGrowth / 4
	}
	return p.opt.SpareBytes/2 + live/spareShare
}

// indexWorthTrimming reports whether the index has much free space, and whether enough has changed
// since the last round that had to leave some. A round reads the pages in use too.
func (p *space) indexWorthTrimming() bool {
	index, t := p.db.Space(), &p.trimming
	solid, spare := index.Free-index.Holes, p.toSpare(index.Live())
	t.left = min(t.left, solid)
	return !t.noHoles && solid > 2*spare && (solid > t.left+spare || index.Live() < t.live-t.live/8)
}

// trimIndex continues the round. An error, also of a disk that cannot be read, says nothing about
// the pages in use, and only ends the round.
func (p *space) trimIndex(until time.Time) {
	t := &p.trimming
	shortest := p.opt.SpareBytes / holeShare
	if t.tight || p.opt.MaxBytes > 0 { // above the limit, too, every page counts
		shortest = layout.PageSize
	}
	var err error
	t.at, err = p.db.Punch(t.at, shortest, until)
	index := p.db.Space()
	solid, spare := index.Free-index.Holes, p.toSpare(index.Live())
	switch t.noHoles = errors.Is(err, fsys.ErrNoHoles); {
	case err == nil && solid > spare && t.at > 0:
	case err == nil && solid > spare && index.Live() < t.live-spare: // pages behind the round have become free
		t.at, t.live = index.End, index.Live()
	default:
		t.index, t.left = false, solid
	}
}
