package wal

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"holdfast/internal/feature"
	"holdfast/protocol"
	"holdfast/wal/internal/directory"
)

// keptEntries counts the entries from an index on that lie in kept frames.
func keptEntries(t *testing.T, s *Store, from uint64) (kept int) {
	t.Helper()
	must(t, s.View(func(r *Reader) error {
		return s.Indices(from, s.Last()+1, func(index uint64) error {
			e, err := r.locate(index)
			if e.loose() && e.whole != nil && len(e.whole.Extents) > 0 {
				kept++
			}
			return err
		})
	}))
	return kept
}

// appendAndFold commits entries one by one, and folds after every twentieth. It returns the first index.
func (o *overlapStore) appendAndFold(count, size int) (first uint64) {
	must(o.t, foldNow(o.Store))
	first = o.Last() + 1
	for i := range count {
		o.commit(o.next(size))
		if i%20 == 19 {
			must(o.t, foldNow(o.Store))
		}
	}
	return first
}

func TestKeptFramesAreWrittenOnceAndPackedLater(t *testing.T) {
	withAndWithoutKey(t, small, func(t *testing.T, opt Options) {
		o := newOverlapStore(t, opt)
		must(t, foldNow(o.Store))
		o.KeepFrames(1)
		before := o.db.Space().Live()
		first := o.appendAndFold(200, 2500)
		if kept, grown := keptEntries(t, o.Store, first), o.db.Space().Live()-before; kept != 200 || grown > 200*2500/10 {
			t.Errorf("%d entries are kept, and the index has grown by %d bytes", kept, grown)
		}
		o.check()
		must(t, readable(o.Store))

		o.commit(checkpointAt(o.Last(), nil))
		used := o.Used()
		must(t, packAll(o.Store, nil))
		if kept, freed := keptEntries(t, o.Store, first), used-o.Used(); kept != 0 || freed < 200*1000 {
			t.Errorf("%d entries are kept after packing, which has freed %d bytes", kept, freed)
		}
		o.check()
	})
}

func TestKeptFramesWasteOnlyWhatIsAllowed(t *testing.T) {
	for _, c := range []struct {
		padding     float64
		size        int
		least, most int // of 400 entries
	}{
		{0, 4000, 0, 0},
		{0.5, 2048, 180, 200},
		{1, 2048, 400, 400},
		{0.001, 4100, 400, 400}, // the index would waste as much
		{1000, 100, 0, 0},
	} {
		o := newOverlapStore(t, small)
		must(t, foldNow(o.Store))
		o.KeepFrames(c.padding)
		if kept := keptEntries(t, o.Store, o.appendAndFold(400, c.size)); kept < c.least || kept > c.most {
			t.Errorf("%+v: %d entries are kept", c, kept)
		}
	}
}

func TestNoFrameIsKeptBelowLevel5(t *testing.T) {
	_, s := newStore(t)
	commit(t, s, foundedAt(feature.KeptFrames-1))
	must(t, packAll(s, nil))
	s.KeepFrames(maxPadding)
	commit(t, s, &protocol.Write{Entries: batches(2, 1, 1, 3500)})
	must(t, s.Fold())
	if keptEntries(t, s, 1) != 0 {
		t.Error("a frame is kept")
	}
}

func TestNoFrameIsKeptOnAFullDisk(t *testing.T) {
	opt := small
	opt.MaxBytes = 10 << 20
	o := newOverlapStore(t, opt)
	o.KeepFrames(maxPadding)
	for o.Room() > 2*o.Reserve() {
		o.appendAndFold(20, 3000)
	}
	if kept := keptEntries(t, o.Store, 1); kept == 0 || keptEntries(t, o.Store, o.appendAndFold(40, 3000)) != 0 {
		t.Errorf("%d entries were kept with free space, and %d in all", kept, keptEntries(t, o.Store, 1))
	}
	o.check()
}

func TestKeptFramesReuseTheBlocksOfDroppedOnes(t *testing.T) {
	o := newOverlapStore(t, small)
	o.KeepFrames(1)
	var dead []uint64
	var size int64
	for round := range 12 {
		first := o.appendAndFold(100, 3000)
		o.commit(checkpointAt(o.Last(), dead))
		dead = nil
		for index := first; index <= o.Last(); index++ {
			dead = append(dead, index)
		}
		if round == 5 {
			size = o.space.pool.Size()
		}
	}
	if now := o.space.pool.Size(); now > size || keptEntries(t, o.Store, dead[0]) != len(dead) {
		t.Errorf("the segment file has grown from %d to %d bytes, and %d entries are kept", size, now, keptEntries(t, o.Store, dead[0]))
	}
	o.check()
}

func TestFlippedBitInAKeptFrameIsAHole(t *testing.T) {
	o := newOverlapStore(t, small)
	o.KeepFrames(1)
	index := o.appendAndFold(20, 3000) + 5
	o.commit(checkpointAt(o.Last(), nil))
	data := o.model.entries[index].Data
	flipIn(t, data[:32], segmentsOf(o.Store))
	var hole *HoleError
	if _, err := look(o.Store); !errors.As(err, &hole) || hole.Index != index {
		t.Fatalf("got %v", err)
	}
	must(t, o.Repair([]Part{{index, 0, data}}))
	o.check()
}

func TestOlderSegmentFileLacksTheKeptFrames(t *testing.T) {
	o := newOverlapStore(t, small)
	o.KeepFrames(1)
	o.appendAndFold(20, 3000)
	older := contentOf(t, segmentsOf(o.Store))
	o.appendAndFold(40, 3000)
	o.commit(checkpointAt(o.Last(), nil))
	older = append(older, make([]byte, o.space.pool.Size()-int64(len(older)))...)
	path := filepath.Join(copyFolder(t, filepath.Dir(o.Path())), filepath.Base(o.Path()))
	must(t, os.WriteFile(directory.SegmentPath(path), older, 0o600))
	if _, err := openStore(path, owner, plainOptions(directory.SyncMark{})); !isDamage(err) {
		t.Errorf("got %v", err)
	}
}
