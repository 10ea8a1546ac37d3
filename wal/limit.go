package wal

import (
	"fmt"

	"holdfast/wal/internal/fsys"
	"holdfast/wal/internal/layout"
)

// A store can be above its size limit: the limit was lowered, or a rewrite made the data larger. It
// still needs its reserve, because a delete is written before it frees anything. So it begins with
// higher bounds, which follow the data down to the limit and never rise. Until they reach the limit, the
// store has no free space beyond its reserve, and its owner admits no new messages.
//
// A checkpoint writes all changed state before it frees the old copy. For that, the files may exceed the limit by up to
// 16 MiB until they are trimmed.

// bounds are the size limits in force, in bytes. Both are at least Options.MaxBytes.
type bounds struct {
	data  int64 // for the blocks in use
	files int64 // for all blocks; at least data
}

// allocated is the size of the blocks of both files.
func (p *space) allocated() int64 { return p.db.Space().Allocated() + p.pool.Allocated() }

// open measures a store that was just opened, and sets its bounds.
//
// A store that was just built has neither a reserve nor a small segment, and may grow by the reserve.
// Any other store must do with the blocks that it has, or every restart would let it grow.
func (p *space) open(st *state) {
	p.bounds = bounds{fsys.UnknownSpace, fsys.UnknownSpace}
	if p.update(st); p.opt.MaxBytes == 0 {
		return
	}
	p.bounds.files = max(p.opt.MaxBytes, p.allocated())
	if len(st.head.Segments[layout.SmallSegment]) == 0 {
		p.bounds.files = max(p.bounds.files, p.bounds.data)
	}
	p.bounds.data = min(p.bounds.data, p.bounds.files)
}

// lowerDataBound lets the bound follow data that has shrunk. Needed is the data with its reserve.
func (p *space) lowerDataBound(needed int64) {
	if p.opt.MaxBytes > 0 {
		p.bounds.data = max(p.opt.MaxBytes, min(p.bounds.data, needed))
	}
}

// lowerFilesBound keeps the files from taking back the blocks that they have returned.
func (p *space) lowerFilesBound() {
	p.bounds.files = max(p.bounds.data, min(p.bounds.files, p.allocated()))
}

// The size limit yields where the store would otherwise stand still for good. Trimming returns the blocks.
const (
	// A checkpoint writes all changed state before it frees the old copy, and nothing else can free space.
	checkpointOverdraft = largestReserve
	// In a store that is recovering, a checkpoint may have taken the space for the entry of a purge.
	recoveryOverdraft = largestReserve / 2
	// recoveryCommitBytes bounds a commit that gets recoveryOverdraft, so that a follower does not use it to catch up.
	recoveryCommitBytes = 32 << 10
)

// overdraw raises the bound of the files by one step, to at most so many bytes above the size limit. It reports whether they
// can grow further now.
func (p *space) overdraw(mostBytes int64) bool {
	highest := p.opt.MaxBytes + mostBytes
	if p.opt.MaxBytes == 0 || p.bounds.files >= highest || p.available() <= p.belowLimit() {
		return false
	}
	p.bounds.files = min(p.bounds.files+smallestGrowth, highest)
	return true
}

// belowLimit is how many more bytes the size limit allows the files.
func (p *space) belowLimit() int64 { return max(0, p.bounds.files-p.allocated()) }

// limitWarning is empty unless the data alone exceeds the size limit.
func (p *space) limitWarning() string {
	u := p.usage()
	if p.opt.MaxBytes == 0 || u.live <= p.opt.MaxBytes {
		return ""
	}
	return fmt.Sprintf("the store holds %d MiB, more than its limit of %d MiB, and has no free space for new messages: delete or purge messages, or raise store_limit_mb",
		mebibytes(u.live), p.opt.MaxBytes>>20)
}

// SetMaxBytes replaces Options.MaxBytes, also for the store that is open. The store then behaves as if it had been
// opened with that limit. A snapshot that is being received keeps the former limit. It may wait for the disk.
func (d *Dir) SetMaxBytes(bytes int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if bytes == d.opt.MaxBytes {
		return
	}
	d.opt.MaxBytes = bytes
	if d.store != nil {
		d.store.setMaxBytes(bytes)
	}
}

func (d *Dir) maxBytes() int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.opt.MaxBytes
}

func (s *Store) setMaxBytes(bytes int64) {
	s.lockIndex()
	defer s.writing.Unlock()
	if s.usable() != nil {
		return
	}
	s.opt.MaxBytes = bytes
	durable := s.states.Load().durable
	s.space.open(durable)
	s.space.update(durable) // open has measured without the bounds
	s.requestTrim()         // the files may be above a lower limit
}
