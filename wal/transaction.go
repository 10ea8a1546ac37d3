package wal

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"holdfast/protocol"
	"holdfast/wal/internal/indexdb"
	"holdfast/wal/internal/layout"
)

const (
	// maxListedPages is the longest list of free pages that every transaction stores. A longer one
	// would cost more than it saves the next opening, and is stored only when the store closes.
	maxListedPages = 4096
	// dropGapBytes is what bbolt may write for one run of dropped entries: the pages at both of its
	// ends, each merged with a neighbour.
	dropGapBytes = 6 * layout.PageSize
	// maxLoans is how often one transaction returns blocks to a file system that refuses its writes.
	maxLoans = 3
)

// transaction is one commit to the index. It also takes over the frames that were written since the
// last one.
//
// Its large entries go to free blocks of the segment file first. That file is synced before the index
// refers to them, and blocks become free only after the transaction is durable. So a crash leaves
// the old state with its frames, or the new state.
type transaction struct {
	frame      layout.Frame      // the change of the log and the hard state; its number is not used
	writes     []*protocol.Write // for their other parts
	relocation relocation
	backlog    int // so many of the frame's first entries are in the packs of the relocation
	// upkeep: it changes neither the log nor the hard state, so frames may be appended while it runs.
	upkeep  bool
	booting bool
	closing bool

	allotment
	keeps   bool   // it leaves small entries in their frames
	base    *state // the durable state when the attempt began
	refused bool   // admit has refused its entries
	// Each Write.Drop deletes at most so many keys, in so many runs of entries.
	dropKeys, dropRuns int
	// The outcome of the last attempt:
	dropped []uint64        // entries
	freed   []layout.Extent // their blocks, and those of replaced entries
}

// transact makes a transaction durable. After ErrDiskFull the store is as before.
func (s *Store) transact(t *transaction) error {
	err := s.attempt(t)
	if !t.refused || !s.states.Load().durable.framed && s.log.RestBytes(layout.LargeSegment) == 0 {
		return err
	}
	// The estimate for the frames is generous, and the large segment may hold free blocks.
	s.space.largeBytes = 0
	if err := s.attempt(&transaction{frame: s.unchanged(), upkeep: t.upkeep}); err != nil && !errors.Is(err, ErrRemoved) {
		return err
	}
	return s.attempt(&transaction{frame: t.frame, writes: t.writes, relocation: t.relocation, backlog: t.backlog, upkeep: t.upkeep})
}

func (s *Store) attempt(t *transaction) error {
	t.base = s.states.Load().durable
	if t.upkeep {
		t.frame = s.unchanged()
	}
	if err := s.admit(t, false); err != nil {
		return err
	}
	if t.upkeep && s.framing {
		need, _ := s.estimate(t, false)
		s.beginOverlap(need, t.checkpointIndex())
		defer s.endOverlap()
		t.frame.Number = t.base.head.Frames
	} else {
		t.frame.Number = t.base.head.Frames + 1 // a torn or refused frame may have this number
	}
	err := s.opt.disk.Ask("commit", s.path)
	if err == nil {
		err = s.prepareSegments(t)
	}
	var tail []layout.Entry
	if err == nil {
		tail, err = s.updateIndex(t)
	}
	now := s.states.Load()
	if err != nil {
		s.log.Cancel()
		s.space.pool.Put(t.taken)
		s.publish(now.durable)
		return err
	}
	next := now.next
	// Of the blocks that frames and this transaction had, only entries, packs and segments stay.
	had, _ := layout.Sorted(slices.Concat(t.base.head.Segments[0], t.base.head.Segments[1], t.taken))
	kept := t.relocation.appendBlocks(slices.Concat(t.segments[:]...))
	for i := range tail {
		kept = tail[i].AppendBlocks(kept)
	}
	kept, _ = layout.Sorted(kept)
	s.space.free(next.head.Transaction, append(layout.Subtract(had, kept), t.freed...))
	s.space.noteGrowth(int64(next.head.Log.Bytes) - int64(t.base.head.Log.Bytes))
	s.holes.forget(next, t.dropped...)
	t.relocation.updateHoles(&s.holes, next)
	s.log.Restart(t.segments)
	if s.overlap == nil { // otherwise it has skipped no number, and a frame may have been refused meanwhile
		s.framing = true
	}
	return s.acknowledge(next)
}

// checkpointIndex returns the index of the transaction's last checkpoint, or zero.
func (t *transaction) checkpointIndex() (index uint64) {
	for _, w := range t.writes {
		if w.Checkpoint != nil {
			index = w.Checkpoint.Index
		}
	}
	return index
}

func (t *transaction) drops() bool {
	return slices.ContainsFunc(t.writes, func(w *protocol.Write) bool { return w.Drop })
}

// admit allocates the pages that a transaction will probably need. It refuses entries that would
// take the last free space. Any other transaction may try, because it is the way to free space.
func (s *Store) admit(t *transaction, byValue bool) error {
	need, tail := s.estimate(t, byValue)
	fits, err := s.space.provide(need+s.space.keptBytes(), tail)
	if err != nil {
		return err
	}
	if !fits && s.mayRecoverWith(t) {
		hasGrown := s.space.overdraw(recoveryOverdraft)
		if hasGrown {
			return s.admit(t, byValue)
		}
	}
	if t.refused = !fits && (len(t.frame.Entries) > 0 || !t.relocation.empty()); t.refused {
		return s.refusal(need)
	}
	return s.space.coverHoles(need)
}

// mayRecoverWith reports whether the store is recovering, and the entries of a transaction are as small as those of a purge.
func (s *Store) mayRecoverWith(t *transaction) bool {
	return s.space.isRecovering && len(t.frame.Entries) > 0 && costOf(t.frame.Entries, true).bytes <= recoveryCommitBytes
}

func (s *Store) refusal(need int64) error {
	if s.opt.MaxBytes > 0 && s.space.belowLimit() < need+keptFree {
		return fmt.Errorf("%w: the size limit of %d bytes is reached", ErrDiskFull, s.opt.MaxBytes)
	}
	return fmt.Errorf("%w: the commit needs about %d bytes", ErrDiskFull, need)
}

// estimate returns about how many bytes of pages a transaction writes, and how many of them hold
// values that are larger than a page. A low estimate only costs another attempt.
func (s *Store) estimate(t *transaction, byValue bool) (need, large int64) {
	need = overhead + t.base.tailCost.most + costOf(t.frame.Entries[t.backlog:], byValue).most + costOf(t.relocation.entries, byValue).most
	for _, w := range t.writes {
		if w.Checkpoint == nil {
			continue
		}
		for _, pair := range w.Checkpoint.Puts {
			size := int64(len(pair.Key) + len(pair.Value))
			if need += size + size/4; size > layout.PageSize/4 {
				large += size + size/4
			}
		}
	}
	return need, large + overhead
}

// prepareSegments writes the transaction's large entries and packs, and chooses the segments that follow it.
func (s *Store) prepareSegments(t *transaction) (err error) {
	entries, largeBytes := t.frame.Entries[t.backlog:], int64(0)
	if len(entries) == 0 {
		entries = t.relocation.entries
	}
	for i := range entries {
		if entries[i].Large() {
			largeBytes += layout.RoundUp(int64(entries[i].Size))
		}
	}
	if t.drops() {
		s.space.endGrowth()
	}
	if t.allotment, err = s.space.allot(largeBytes); err == nil && t.booting {
		err = s.space.allotSmall(&t.allotment)
	}
	if err == nil {
		err = s.keepFrames(t)
	}
	if err != nil {
		return err
	}
	if len(t.entries) > 0 {
		s.space.unsynced = true
		if err = s.file.WriteEntries(t.entries, entries); errors.Is(err, ErrDiskFull) {
			t.entries, err = nil, nil
		}
	}
	var packBlocks []layout.Extent
	if err == nil {
		packBlocks, err = s.allotPacks(t)
	}
	s.log.Prepare(t.segments)
	if err == nil && s.space.unsynced {
		sync := s.file.Sync
		if s.overlap != nil {
			sync = s.file.SyncBesideFrames
		}
		err = s.besideFrames(func() error {
			if err := t.relocation.writePacks(s.file, packBlocks); err != nil {
				return err
			}
			return sync()
		})
		s.space.unsynced = err != nil
	}
	if err != nil || largeBytes == 0 || len(t.entries) > 0 {
		return err
	}
	for i := range entries { // they are stored by value
		entries[i].Extents = nil
	}
	return s.admit(t, true)
}

// updateIndex commits the transaction, exposes the new state, and returns the entries that the index has
// taken over. If the index has no room, it looks for more or makes the transaction smaller.
func (s *Store) updateIndex(t *transaction) (tail []layout.Entry, err error) {
	t.dropKeys, t.dropRuns = s.opt.DropPieces, math.MaxInt32
	if t.drops() {
		t.dropRuns = int(min((keptFree/4+s.space.room()/2)/dropGapBytes, math.MaxInt32))
	}
	list := t.closing || s.db.Space().Free <= maxListedPages*layout.PageSize
	_, growth := s.space.margins()
	for loans, again := 0, true; again; {
		next := t.base.with(&t.frame)
		if t.keeps {
			next.tail = inFrames(next.tail)
		}
		tail = next.tail
		err = s.besideFrames(func() error {
			return s.db.Update(&next.head, list, func(w *indexdb.Writer) error {
				s.pause()
				if err := t.write(w, next); err != nil {
					return err
				}
				s.expose(t, next)
				s.pause()
				return nil
			})
		})
		if !errors.Is(err, ErrDiskFull) {
			s.unlisted = !list
			return tail, err
		}
		s.states.Store(&states{durable: s.states.Load().durable})
		for _, index := range t.dropped {
			s.present.Set(index, index)
		}
		var failed error
		if errors.Is(err, indexdb.ErrTooShort) {
			again, failed = s.space.lengthen(growth)
			growth *= 2
		} else if loans++; loans <= maxLoans {
			again, failed = s.space.lend(keptFree << loans / 2)
		} else {
			again = false
		}
		switch {
		case failed != nil:
			return nil, failed
		case again:
		case len(t.dropped) > 1 && t.dropKeys > 1:
			t.dropKeys, again = min(t.dropKeys, len(t.dropped))/2, true
		case list && errors.Is(err, indexdb.ErrTooShort):
			list, again = false, true
		case t.upkeep && t.checkpointIndex() != 0:
			again = s.space.overdraw(checkpointOverdraft)
		}
	}
	return nil, err
}

// expose prepares for readers that see a transaction before it is durable. Entries leave the set of
// present ones first, so that such a reader does not take a dropped entry for a lost one.
func (s *Store) expose(t *transaction, next *state) {
	if from, to := t.base.checkpoint.Horizon+1, next.checkpoint.Horizon; from <= to {
		s.present.Set(from, to)
	}
	for _, index := range t.dropped {
		s.present.Clear(index)
	}
	if s.overlap != nil {
		s.writing.Lock()
		defer s.writing.Unlock()
		next.marks = slices.Clip(next.marks) // frames extend the marks of both states
		for i := range s.overlap.frames {
			next = next.with(&s.overlap.frames[i])
		}
	}
	s.states.Store(&states{durable: s.states.Load().durable, next: next})
}

// write puts the transaction into the index, and completes the state that it makes.
func (t *transaction) write(w *indexdb.Writer, next *state) error {
	t.dropped = t.dropped[:0]
	if err := t.writeTail(w, next); err != nil {
		return err
	}
	if t.backlog == 0 {
		if err := t.relocation.deleteOld(w); err != nil {
			return err
		}
	}
	if err := t.relocation.put(w, next); err != nil {
		return err
	}
	next.tail, next.framed, next.tailCost = nil, false, indexCost{}
	next.head.Segments = t.segments
	if t.booting {
		next.head.Boot++
		next.head.Opened = true
	}
	newRecord := false
	for _, write := range t.writes {
		next.apply(write)
		newRecord = newRecord || write.Promise != nil || write.Identity != nil || write.Checkpoint != nil
		if c := write.Checkpoint; c != nil {
			if err := w.ChangePairs(c.Puts, c.Deletes); err != nil {
				return err
			}
		}
		if write.Drop && len(next.dying) > 0 {
			if err := t.drop(w, next); err != nil {
				return err
			}
		}
	}
	if err := w.Finish(); err != nil {
		return err
	}
	if t.freed, next.saved = w.Freed, next.saved+w.Saved; newRecord {
		return w.PutCheckpoint(&next.checkpoint)
	}
	return nil
}

// writeTail replaces the end of the index's log by the tail of a state, without the backlog.
func (t *transaction) writeTail(w *indexdb.Writer, st *state) error {
	if len(st.tail) == 0 {
		return nil
	}
	first := st.tail[0].Index
	if _, err := w.DeleteEntries(first, math.MaxUint64); err != nil {
		return err
	}
	if err := w.DeleteMarks(first); err != nil {
		return err
	}
	for i := len(st.marks) - 1; i >= 0 && st.marks[i].Index >= first; i-- {
		if err := w.PutMark(st.marks[i]); err != nil {
			return err
		}
	}
	own := len(st.tail) - len(t.frame.Entries)
	for i := range st.tail {
		if own <= i && i < own+t.backlog {
			continue
		}
		if err := w.PutEntry(&st.tail[i]); err != nil {
			return err
		}
	}
	return nil
}

// drop deletes a portion of the dead entries, and at least one. bbolt writes the rest of a page again
// before the page is free, so with little free space the portion is small.
func (t *transaction) drop(w *indexdb.Writer, next *state) error {
	keys, runs, last := 0, 0, uint64(0)
	for ; len(next.dying) > 0 && (keys == 0 || keys < t.dropKeys && runs < t.dropRuns); next.dying = next.dying[1:] {
		index := next.dying[0]
		n, err := w.DeleteEntry(index)
		if err != nil {
			return err
		}
		if n > 0 {
			t.dropped = append(t.dropped, index)
		}
		if index != last+1 {
			runs++
		}
		keys, last = keys+max(n, 1), index
	}
	if len(next.dying) == 0 {
		next.dying = nil // the list may have been long
	}
	next.checkpoints++ // a walk over the log as of a checkpoint may have seen half of an entry
	return nil
}
