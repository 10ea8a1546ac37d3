package wal

import (
	"errors"
	"slices"
	"testing"

	"holdfast/internal/feature"
	"holdfast/protocol"
	"holdfast/test/tier"
)

// missed is the write of a follower that catches up.
func missed(entries []protocol.Entry, committed uint64) *protocol.Write {
	return &protocol.Write{Entries: entries, HardState: &protocol.HardState{Term: 1, Commit: committed}}
}

// caughtUpStore has received the entries, which begin at index 2, as a backlog.
func caughtUpStore(t *testing.T, opt Options, entries []protocol.Entry) (*Dir, *Store) {
	t.Helper()
	d := openDir(t, ramFolder(t), opt)
	s := openStoreIn(t, d)
	commit(t, s, founded())
	for part := range slices.Chunk(entries, 100) {
		commit(t, s, missed(part, part[len(part)-1].Index))
	}
	return d, s
}

func TestBacklogIsWrittenOnce(t *testing.T) {
	withAndWithoutKey(t, roomy, func(t *testing.T, opt Options) {
		const data = 400 * 10_000
		entries := slices.Concat(batches(2, 250, 1, 10_000), batches(252, 1, 1, 100_000), batches(253, 140, 2, 10_000))
		d, s := caughtUpStore(t, opt, entries)
		if index := s.db.Space().Live(); index > data/20 {
			t.Errorf("%d bytes take %d in the index", data, index)
		}
		expectEntries(t, restoredCopy(t, s, small, func() {}), entries)
		d.abandon()
		s = openStoreIn(t, openDir(t, d.path, opt))
		expectEntries(t, s, entries)
		commit(t, s, checkpointAt(s.Last(), nil))
		if done, moved, err := s.Pack([]uint64{2, 252, 300}, nil); done != 3 || moved != 0 || err != nil {
			t.Errorf("%d entries are done, and %d bytes moved: %v", done, moved, err)
		}
	})
}

func TestBacklogBelowLevel4StaysInTheIndex(t *testing.T) {
	s := openStoreIn(t, openDir(t, ramFolder(t), roomy))
	commit(t, s, foundedAt(feature.Packs-1))
	if commit(t, s, missed(batches(2, 100, 1, 10_000), 101)); s.states.Load().durable.packed != 0 {
		t.Error("the store has a pack, which release 0.3 cannot read")
	}
}

func TestOnlyWhatFollowsABacklogCanBeReplaced(t *testing.T) {
	d, s := caughtUpStore(t, roomy, nil)
	entries, others := batches(2, 100, 1, 10_000), batches(91, 3, 2, 500)
	commit(t, s, missed(entries, 90))
	commit(t, s, missed(others, 1))
	if err := s.Commit(missed(batches(90, 1, 3, 500), 1)); !errors.Is(err, ErrInvalidWrite) {
		t.Errorf("replacing a packed entry: %v", err)
	}
	d.abandon()
	expectEntries(t, openStoreIn(t, openDir(t, d.path, roomy)), append(entries[:89], others...))
}

func TestBacklogIsCompressedBehindTheCheckpoint(t *testing.T) {
	withAndWithoutKey(t, roomy, func(t *testing.T, opt Options) {
		const data = 400 * 10_000
		entries := compressible(batches(2, 400, 1, 10_000))
		d, s := caughtUpStore(t, opt, entries)
		for _, index := range []uint64{210, s.Last()} { // the first lies within a pack
			commit(t, s, checkpointAt(index, nil))
			must(t, packAll(s, always))
			d.abandon()
			d = openDir(t, d.path, opt)
			s = openStoreIn(t, d)
			expectEntries(t, restoredCopy(t, s, small, func() {}), entries)
		}
		if s.Used() > data/3 || s.Saved() < data*2/3 {
			t.Errorf("%d bytes take %d, and %d are saved", data, s.Used(), s.Saved())
		}
	})
}

func TestBacklogHasHolesOnlyUpToTheCheckpoint(t *testing.T) {
	entries := batches(2, 100, 1, 1500)
	_, s := caughtUpStore(t, roomy, entries)
	commit(t, s, checkpointAt(2, nil))
	flipIn(t, entries[0].Data, segmentsOf(s)) // entry 3 is in the same section
	read := func(index uint64) error {
		return s.EachEntry(index, index+1, func(*protocol.Entry) error { return nil })
	}
	if err := read(2); !isHole(err) || !slices.Equal(s.Holes(), []Hole{{2, 0, 1500}}) {
		t.Errorf("at the checkpoint: %v, with the holes %v", err, s.Holes())
	}
	if err, damage := read(3), new(DamageError); !errors.As(err, &damage) {
		t.Errorf("above the checkpoint: %v", err)
	}
}

func TestBacklogFillsAStoreThatCanStillFreeSpace(t *testing.T) {
	tier.Long(t)
	withAndWithoutKey(t, roomy, func(t *testing.T, opt Options) {
		opt.MaxBytes, opt.DropPieces = 24<<20, 1<<20
		_, s := caughtUpStore(t, opt, nil)
		var stored []protocol.Entry
		for {
			entries := batches(s.Last()+1, 50, 1, 10_000)
			err := s.Commit(missed(entries, s.Last()+50))
			if errors.Is(err, ErrDiskFull) {
				break
			}
			must(t, err)
			stored = append(stored, entries...)
		}
		if expectEntries(t, s, stored); len(stored) < 1600 || s.Last() != stored[len(stored)-1].Index {
			t.Errorf("the store took %d entries, and its log ends at %d", len(stored), s.Last())
		}
		var dead []uint64
		for _, e := range stored {
			dead = append(dead, e.Index)
		}
		commit(t, s, checkpointAt(s.Last(), dead))
		commit(t, s, missed(batches(s.Last()+1, 500, 1, 10_000), s.Last()+500))
	})
}

// The disk is full, has space while the index takes over the frames, and then refuses the packs.
func TestRefusedBacklogIsStoredUnpacked(t *testing.T) {
	opt, onCommit := roomy, func() error { return nil }
	opt.MaxBytes, opt.Room = 64<<20, flipOptions.Room
	opt.disk.Before = func(operation, _ string) error {
		if operation != "commit" {
			return nil
		}
		return onCommit()
	}
	entries := batches(2, 60, 1, 10_000)
	d, s := caughtUpStore(t, opt, entries[:1])
	wide, commits := s.space.bounds, 0
	s.space.bounds = bounds{}
	onCommit = func() error {
		s.space.bounds = wide
		if commits++; commits == 2 {
			return ErrDiskFull
		}
		return nil
	}
	if commit(t, s, missed(entries[1:], 20)); commits != 3 {
		t.Errorf("%d commits were tried, want the frames, the packs and the entries", commits)
	}
	d.abandon()
	expectEntries(t, openStoreIn(t, openDir(t, d.path, roomy)), entries)
}
