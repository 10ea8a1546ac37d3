package wal

import (
	"errors"

	"holdfast/wal/internal/layout"
	"holdfast/wal/internal/segment"
)

// OnFilled names a function that the store calls when FoldAhead has work. The function must not call
// the store. Without it, the commit that finds its segment full takes over the frames itself.
func (s *Store) OnFilled(wake func()) {
	s.writing.Lock()
	defer s.writing.Unlock()
	s.wakeFold = wake
}

// foldIsDue reports whether frames will soon find no more space.
func (s *Store) foldIsDue() bool {
	tailBytes := s.states.Load().durable.tailCost.bytes
	return s.log.NearlyFull(layout.SmallSegment) || s.log.NearlyFull(layout.LargeSegment) ||
		segment.NearlyFull(tailBytes, s.opt.JournalBytes)
}

// FoldAhead lets the index take over the frames if a segment is nearly full. Commits go on meanwhile,
// in the rest of the segment. Any goroutine may call it. The errors are those of Fold.
func (s *Store) FoldAhead() error {
	s.lockIndex()
	defer s.writing.Unlock()
	if s.usable() != nil || !s.foldIsDue() {
		return nil
	}
	return s.takeOver(&transaction{upkeep: true})
}

// Fold lets the index take over the frames, so that Scrub reads their entries from the disk, and
// gives up the large segment. It is for quiet times, and any goroutine may call it.
// Errors are those of Commit; after ErrDiskFull the frames stay.
func (s *Store) Fold() error {
	s.lockIndex()
	defer s.writing.Unlock()
	if s.usable() != nil || !s.states.Load().durable.framed {
		return nil
	}
	return s.fold(false)
}

func (s *Store) fold(closing bool) error {
	s.space.largeBytes = 0
	return s.takeOver(&transaction{frame: s.unchanged(), upkeep: !closing, closing: closing})
}

func (s *Store) takeOver(t *transaction) error {
	err := s.transact(t)
	if errors.Is(err, ErrRemoved) { // it acknowledges nothing
		err = nil
	}
	return s.committed(err)
}
