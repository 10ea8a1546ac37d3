package wal

import (
	"errors"
	"fmt"

	"holdfast/wal/internal/layout"
)

// Upkeep is all work on the files that changes neither the log nor the hard state: folds, checkpoints,
// drops, packs and trimming. It releases Store.writing while it waits for the disk, and frames are
// appended meanwhile.
//
// A crash may then leave the index before or after the upkeep's transaction. Both must lead to the same
// frames. So the transaction uses up no frame number, its segments begin with the unused rest of the old
// ones, and frames go only into that common part (segment.Log.Prepare).
//
// A commit still waits for upkeep if it is no frame, or does not fit into the common part. It also waits if it would
// leave the index less than half of the reserve, so that upkeep on a full disk keeps its space.

// overlap is the upkeep in progress. It alone may use the index and Store.space, and it does not use
// the segment.Log while it has released the lock.
type overlap struct {
	// frames were appended since the upkeep began.
	frames []layout.Frame
	// mostCost bounds the indexCost.most of all frames, because the index cannot grow for them now.
	mostCost int64
	// checkpoint is the index of the checkpoint that is being written, or zero.
	checkpoint uint64
	// The upkeep does not cut the files to less than these lengths.
	indexLength, segmentsLength int64
}

// errIndexBusy says that a commit has changed nothing, and has to wait for the end of the overlap.
var errIndexBusy = errors.New("upkeep is using the index")

// lockIndex takes Store.writing at a moment without an overlap. Waiting commits of the log go first.
func (s *Store) lockIndex() {
	s.writing.Lock()
	for s.overlap != nil || s.commitWaits {
		s.indexFree.Wait()
	}
}

// awaitIndex waits for the end of the overlap, ahead of further upkeep. The caller holds Store.writing.
func (s *Store) awaitIndex() {
	s.commitWaits = true
	for s.overlap != nil {
		s.indexFree.Wait()
	}
	s.commitWaits = false
	s.indexFree.Broadcast()
}

// beginOverlap admits frames beside upkeep that writes so many bytes to the index. They leave it half
// of the reserve besides. So on a full disk they wait, and take no space from the work that frees some.
func (s *Store) beginOverlap(need int64, checkpoint uint64) {
	durable, index := s.states.Load().durable, s.db.Space()
	reserve, _ := s.space.margins()
	o := &overlap{checkpoint: checkpoint, indexLength: index.End}
	o.mostCost = durable.tailCost.most + index.Spare() - need - max(keptFree, reserve/2)
	for _, segment := range durable.head.Segments {
		for _, e := range segment {
			o.segmentsLength = max(o.segmentsLength, e.To)
		}
	}
	s.overlap = o
}

func (s *Store) endOverlap() {
	s.overlap = nil
	s.indexFree.Broadcast()
}

// besideFrames runs slow work. During an overlap it releases Store.writing for that time.
func (s *Store) besideFrames(work func() error) error {
	if s.overlap != nil {
		s.writing.Unlock()
		defer s.writing.Lock()
		defer s.pause()
		s.pause()
	}
	return work()
}

// pause lets a test act in the middle of an overlap, while Store.writing is released.
func (s *Store) pause() {
	if s.overlap != nil && s.opt.duringUpkeep != nil {
		s.opt.duringUpkeep()
	}
}

// acknowledgeBeside is acknowledge for a frame that was synced during an overlap. Readers that already
// see the upkeep's transaction get the frame too.
func (s *Store) acknowledgeBeside(f *layout.Frame) error {
	o, before := s.overlap, s.states.Load()
	after := &states{durable: before.durable.with(f)}
	if before.next != nil {
		after.next = before.next.with(f)
	}
	named, found, err := s.checkFiles(o.indexLength, o.segmentsLength)
	if err != nil {
		return err
	}
	if at := after.durable.head.Transaction; found != at && found != at+1 {
		return fmt.Errorf("the index is at transaction %d, not at %d", found, at)
	}
	o.frames = append(o.frames, *f)
	s.markSynced(after.durable)
	s.states.Store(after)
	if !named {
		return ErrRemoved
	}
	return nil
}
