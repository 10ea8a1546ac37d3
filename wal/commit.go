package wal

import (
	"cmp"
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
func (s *Store) Commit(writes ...*protocol.Write) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	durable := s.states.Load().durable
	p, level := newPlan(durable), s.Level()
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
	if (p.identity != nil || raised) && s.claim != nil {
		if err := s.announce(p.identity, level); err != nil {
			return fmt.Errorf("commit to store %s: %w", s.path, err)
		}
	}
	if p.empty {
		return nil
	}
	backlog := s.backlog(&p)
	if s.key != nil {
		buffer := sealBuffers.Get().(*[]byte)
		defer sealBuffers.Put(buffer)
		p.entries, writes = sealEntries(s.key, buffer, p.entries), sealCheckpoints(s.key, writes)
	}
	if len(backlog) > 0 {
		if err := s.commitBacklog(backlog, p.frame(durable, &s.sums), writes); !errors.Is(err, ErrDiskFull) {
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
		err = s.transact(&transaction{frame: f, writes: writes})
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
	if fits, err := s.space.provide(cost.most+overhead+keptFree, 0); !fits {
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
	return true, s.acknowledge(durable.with(f))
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
	indexNamed, err := s.db.File.Check(s.db.Space().Length)
	if err != nil {
		return err
	}
	segmentsNamed, err := s.file.Check(s.space.pool.Size())
	if err != nil {
		return err
	}
	if found, err := s.db.Transaction(); err != nil || found != next.head.Transaction {
		return cmp.Or(err, fmt.Errorf("the index is at transaction %d, not at %d", found, next.head.Transaction))
	}
	s.opt.mark.Set(next.head.Tag, directory.Synced{Frame: next.head.Frames, Transaction: next.head.Transaction})
	s.publish(next)
	if !indexNamed || !segmentsNamed {
		return ErrRemoved
	}
	return nil
}

// Fold lets the index take over the frames, so that Scrub reads their entries from the disk, and
// gives up the large segment. It is for moments without a Commit, and called by whoever calls that.
// Errors are those of Commit; after ErrDiskFull the frames stay.
func (s *Store) Fold() error {
	s.writing.Lock()
	defer s.writing.Unlock()
	if s.usable() != nil || !s.states.Load().durable.framed {
		return nil
	}
	return s.fold(false)
}

func (s *Store) fold(closing bool) error {
	s.space.largeBytes = 0
	err := s.transact(&transaction{frame: s.unchanged(), closing: closing})
	if errors.Is(err, ErrRemoved) { // it acknowledges nothing
		err = nil
	}
	return s.committed(err)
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
	return s.committed(err)
}
