package wal

import (
	"errors"
	"fmt"

	"holdfast/protocol"
	"holdfast/wal/internal/directory"
	"holdfast/wal/internal/fsys"
	"holdfast/wal/internal/layout"
)

// Commit makes the writes durable, in order and all at once; the data of entries
// must not change until it returns. The errors are ErrInvalidWrite, ErrNoResources and
// ErrDiskFull, after which the store is as before, ErrClosed, ErrRemoved and *DamageError.
// After ErrDiskFull a Commit without entries still finds room for some time: a
// checkpoint, and a Drop of what it says to be dead, are the way out.
//
// A commit of entries and hard state is one frame in the segment file. Any other commit, a backlog, and
// one that does not fit into its segment, is a transaction of the index.
//
// A commit that has only checkpoints and drops is upkeep. A second goroutine may make such commits, and
// the frames of the first one do not wait for them.
func (s *Store) Commit(writes ...*protocol.Write) error {
	stored := writes
	if s.key != nil {
		stored = sealCheckpoints(s.key, writes)
	}
	if isUpkeep(writes) {
		s.lockIndex()
	} else {
		s.writing.Lock()
	}
	defer s.writing.Unlock()
	err := s.commit(writes, stored)
	if err == errIndexBusy {
		s.awaitIndex()
		err = s.commit(writes, stored)
	}
	return err
}

// isUpkeep reports whether some writes have a checkpoint or a drop, and nothing else.
func isUpkeep(writes []*protocol.Write) (found bool) {
	for _, w := range writes {
		if len(w.Entries) > 0 || w.HardState != nil || w.Promise != nil || w.Identity != nil {
			return false
		}
		found = found || w.Checkpoint != nil || w.Drop
	}
	return found
}

// commit is Commit under the lock. Stored are the writes with their checkpoints as the index stores them.
func (s *Store) commit(writes, stored []*protocol.Write) error {
	durable := s.states.Load().durable
	p, level := newPlan(durable), s.Level()
	if s.overlap != nil {
		p.saving = s.overlap.checkpoint
	}
	for _, w := range writes {
		level = max(level, w.Level)
		if err := p.add(w); err != nil {
			return fmt.Errorf("commit to store %s: %w", s.path, err)
		}
	}
	raised := level > s.Level()
	if p.empty && !raised {
		return nil
	}
	if err := s.usable(); err != nil {
		return err
	}
	backlog := s.backlog(&p, level)
	if s.overlap != nil && (p.transaction || raised || len(backlog) > 0) {
		return errIndexBusy
	}
	if (p.identity != nil || raised) && s.claim != nil {
		if err := s.announce(p.identity, level); err != nil {
			return fmt.Errorf("commit to store %s: %w", s.path, err)
		}
	}
	if p.empty {
		return nil
	}
	if s.key != nil {
		buffer := sealBuffers.Get().(*[]byte)
		defer sealBuffers.Put(buffer)
		p.entries = sealEntries(s.key, buffer, p.entries)
	}
	if len(backlog) > 0 {
		if err := s.commitBacklog(backlog, p.frame(durable, &s.sums), stored); !errors.Is(err, ErrDiskFull) {
			s.space.noteEntries(nil, false)
			return s.committed(err)
		}
		durable = s.states.Load().durable // the index may have taken over the frames meanwhile
	}
	f := p.frame(durable, &s.sums)
	var done bool
	var err error
	if s.framing && !p.transaction {
		done, err = s.appendFrame(durable, &f)
	}
	if !done && err == nil {
		if s.overlap != nil {
			return errIndexBusy
		}
		err = s.transact(&transaction{frame: f, writes: stored, upkeep: isUpkeep(writes)})
	}
	if len(f.Entries) > 0 {
		s.space.noteEntries(f.Entries, errors.Is(err, ErrDiskFull))
	}
	return s.committed(err)
}

// announce has the directory note a new identity or level. That takes a new file, although the store
// may be working in its reserve on a full disk, or the process may have no descriptor left.
func (s *Store) announce(identity *protocol.Identity, level int) error {
	err := s.claim(identity, level)
	if errors.Is(err, ErrDiskFull) {
		if lent, _ := s.space.lend(diskMargin); lent { // otherwise the first error stands
			err = s.claim(identity, level)
		}
	}
	lack := asResourceError(err)
	if s.lack.Store(lack); lack != nil {
		return lack
	}
	if err == nil {
		s.level.Store(int32(level))
	}
	return err
}

// Lack returns the ErrNoResources of a commit that has yet to be repeated with success, or nil. Any
// goroutine may call it.
func (s *Store) Lack() error {
	if lack := s.lack.Load(); lack != nil {
		return lack
	}
	return nil
}

// committed turns the outcome of a commit into the error for the caller.
func (s *Store) committed(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, ErrDiskFull), errors.Is(err, ErrRemoved):
		return fmt.Errorf("commit to store %s: %w", s.path, err)
	}
	return s.fail("commit", err)
}

// appendFrame commits a frame, if its segment has room for it, and the index for taking it over later.
func (s *Store) appendFrame(durable *state, f *layout.Frame) (done bool, err error) {
	cost := durable.tailCost.plus(costOf(f.Entries, false))
	if !s.log.Fits(f) || cost.bytes > s.opt.JournalBytes {
		return false, nil
	}
	if s.overlap != nil {
		if cost.most > s.overlap.mostCost {
			return false, nil
		}
	} else if fits, err := s.space.provide(cost.most+overhead+s.space.keptBytes(), 0); !fits {
		return false, err
	}
	if err = s.opt.disk.Ask("commit", s.path); err == nil {
		err = s.log.Append(f)
	}
	if errors.Is(err, ErrDiskFull) { // the file system copies on write
		s.framing = false
		return false, nil
	}
	if err != nil {
		return false, err
	}
	detach(f.Entries)
	if s.overlap != nil {
		return true, s.acknowledgeBeside(f)
	}
	err = s.acknowledge(durable.with(f))
	if s.wakeFold != nil && s.foldIsDue() {
		s.wakeFold()
	}
	return true, err
}

// detach copies the data of small entries, and forgets that of large ones, which is in the segment file.
func detach(entries []layout.Entry) {
	size := 0
	for i := range entries {
		if e := &entries[i]; e.Large() {
			e.Data = nil
		} else {
			size += len(e.Data)
		}
	}
	copied := make([]byte, 0, size)
	for i := range entries {
		start := len(copied)
		copied = append(copied, entries[i].Data...)
		entries[i].Data = copied[start:len(copied):len(copied)]
	}
}

// acknowledge publishes a state that was synced, unless somebody has truncated a file meanwhile. It
// returns ErrRemoved if a file has lost its name: the commit would not outlive the process.
func (s *Store) acknowledge(next *state) error {
	named, found, err := s.checkFiles(s.db.Space().Length, s.space.pool.Size())
	if err != nil {
		return err
	}
	if found != next.head.Transaction {
		return fmt.Errorf("the index is at transaction %d, not at %d", found, next.head.Transaction)
	}
	s.markSynced(next)
	s.publish(next)
	if !named {
		return ErrRemoved
	}
	return nil
}

// checkFiles fails if a file is shorter than it should be. It reports whether both still have names,
// and the newest transaction of the index.
func (s *Store) checkFiles(indexLength, segmentsLength int64) (named bool, transaction uint64, err error) {
	indexNamed, err := s.db.File.Check(indexLength)
	if err != nil {
		return false, 0, err
	}
	segmentsNamed, err := s.file.Check(segmentsLength)
	if err != nil {
		return false, 0, err
	}
	transaction, err = s.db.Transaction()
	return indexNamed && segmentsNamed, transaction, err
}

func (s *Store) markSynced(st *state) {
	s.opt.mark.Set(st.head.Tag, directory.Synced{Frame: st.head.Frames, Transaction: st.head.Transaction})
}

// unchanged is the frame of a transaction that changes neither the log nor the hard state.
func (s *Store) unchanged() layout.Frame {
	head := &s.states.Load().durable.head
	return layout.Frame{Counter: head.Counter, HardState: head.HardState}
}

// boot raises the boot counter, and makes an opened store ready for frames.
func (s *Store) boot() error {
	// The last process may have died during a sync. Whatever it left must be durable before a
	// transaction relies on it.
	s.space.unsynced = true
	err := s.opt.disk.Step("sync", s.path, func() error { return fsys.SyncData(s.db.File.File) })
	if err == nil {
		s.space.pool.CutEnd()
		err = s.db.FillTail()
		s.space.lowerFilesBound()
		s.space.update(s.states.Load().durable)
	}
	if err == nil {
		err = s.transact(&transaction{frame: s.unchanged(), booting: true})
	}
	if errors.Is(err, ErrRemoved) { // the next commit or Attached reports it
		err = nil
	}
	s.space.isRecovering = s.space.room() < 2*keptFree
	return s.committed(err)
}
