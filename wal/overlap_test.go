package wal

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"holdfast/protocol"
	"holdfast/test/tier"
	"holdfast/wal/internal/directory"
)

// commitDuring begins a commit while upkeep pauses. It returns when the commit has ended or waits for the
// upkeep, and reports which. The channel gets the outcome.
func commitDuring(s *Store, writes ...*protocol.Write) (outcome chan error, waits bool) {
	outcome = make(chan error, 1)
	go func() { outcome <- s.Commit(writes...) }()
	for len(outcome) == 0 && !waits {
		time.Sleep(50 * time.Microsecond)
		s.writing.Lock()
		waits = s.commitWaits
		s.writing.Unlock()
	}
	return outcome, waits
}

// overlapStore is a store with its model. It has entries in the index and in frames of both segments.
type overlapStore struct {
	*Store
	t     *testing.T
	opt   Options // without the hooks
	model *model
	// paused is called at each pause of upkeep, and before is Options.Before. Either may be nil.
	paused func()
	before func(operation, path string) error
}

func newOverlapStore(t *testing.T, opt Options) *overlapStore {
	opt.JournalBytes = 512 << 10
	o := &overlapStore{t: t, opt: opt, model: blankModel(protocol.Lineage{})}
	opt.duringUpkeep = func() {
		if o.paused != nil {
			o.paused()
		}
	}
	opt.Before = func(operation, path string) error {
		if o.before == nil {
			return nil
		}
		return o.before(operation, path)
	}
	o.Store = openStoreIn(t, openDir(t, ramFolder(t), opt))
	o.commit(founded())
	for range 10 {
		o.commit(o.next(3000))
	}
	checkpoint := checkpointAt(o.Last(), []uint64{2, 3})
	checkpoint.Drop = false
	o.commit(checkpoint)
	for _, size := range []int{20_000, 20_000, 3000, 3000} {
		o.commit(o.next(size))
	}
	return o
}

// next returns the write of one more entry.
func (o *overlapStore) next(size int) *protocol.Write {
	mark, _ := o.Mark(o.Last())
	return &protocol.Write{Entries: batches(o.Last()+1, 1, mark.Term, size)}
}

func (o *overlapStore) commit(w *protocol.Write) {
	commit(o.t, o.Store, w)
	o.model.apply(w)
}

// commitBeside fails unless a write becomes durable while upkeep pauses.
func (o *overlapStore) commitBeside(w *protocol.Write) {
	outcome, waits := commitDuring(o.Store, w)
	if waits {
		o.t.Fatal("the commit waits for the upkeep")
	}
	must(o.t, <-outcome)
	o.model.apply(w)
}

// afterKill returns what a process would find if this one ended now.
func (o *overlapStore) afterKill() picture {
	path := ramFolder(o.t)
	must(o.t, os.CopyFS(path, os.DirFS(filepath.Dir(o.Path()))))
	d := openDir(o.t, path, o.opt)
	defer d.abandon()
	return lookAt(o.t, openStoreIn(o.t, d))
}

// check compares the store with its model, also after a kill.
func (o *overlapStore) check() {
	must(o.t, same(lookAt(o.t, o.Store), o.model.picture()))
	must(o.t, same(o.afterKill(), o.model.picture()))
}

// At every pause of each kind of upkeep, a small and a large entry become durable, and one of them
// replaces the end of the log. A kill at that moment loses neither.
func TestFramesDoNotWaitForUpkeep(t *testing.T) {
	tier.Long(t)
	checkpoint, drop := checkpointAt(13, []uint64{5, 12}, pair("key", "value")), &protocol.Write{Drop: true}
	for name, c := range map[string]struct {
		run    func(*Store) error
		effect *protocol.Write
	}{
		"checkpoint": {func(s *Store) error { return s.Commit(checkpoint) }, checkpoint},
		"drop":       {func(s *Store) error { return s.Commit(drop) }, drop},
		"pack":       {func(s *Store) error { return packAll(s, nil) }, &protocol.Write{}},
		"trim":       {func(s *Store) error { _, err := s.Trim(); return err }, &protocol.Write{}},
		"fold":       {foldNow, &protocol.Write{}},
		"fold that keeps frames": {func(s *Store) error {
			s.KeepFrames(maxPadding)
			return foldNow(s)
		}, &protocol.Write{}},
	} {
		t.Run(name, func(t *testing.T) {
			withAndWithoutKey(t, small, func(t *testing.T, opt Options) {
				o, term := newOverlapStore(t, opt), uint64(1)
				o.paused = func() {
					term++
					o.commitBeside(&protocol.Write{Entries: batches(o.Last(), 1, term, 17_000)})
					o.commitBeside(o.next(2000))
					expectEntries(t, o.Store, []protocol.Entry{o.model.entries[o.Last()-1], o.model.entries[o.Last()]})
					found, ahead := o.afterKill(), modelOf(o.model.picture())
					ahead.dying = o.model.dying
					ahead.apply(c.effect)
					if same(found, ahead.picture()) != nil {
						must(t, same(found, o.model.picture()))
					}
				}
				must(t, c.run(o.Store))
				if term == 1 {
					t.Fatal("the upkeep never paused")
				}
				o.paused = nil
				o.model.apply(c.effect)
				o.commit(o.next(100))
				o.check()
			})
		})
	}
}

// foldNow is FoldAhead, whether or not that is due.
func foldNow(s *Store) error {
	s.lockIndex()
	defer s.writing.Unlock()
	return s.takeOver(&transaction{upkeep: true})
}

func TestFrameIsAcknowledgedWhileTheSyncOfAPackHangs(t *testing.T) {
	o, hung := newOverlapStore(t, small), false
	o.before = func(operation, path string) error {
		if operation == "sync" && !hung {
			hung = true
			o.commitBeside(o.next(1000))
		}
		return nil
	}
	must(t, packAll(o.Store, nil))
	if !hung {
		t.Fatal("the pack was not synced")
	}
	o.check()
}

func TestFoldAheadSparesCommitsTheirTransactions(t *testing.T) {
	o, due := newOverlapStore(t, small), false
	o.OnFilled(func() { due = true })
	folds, before := uint64(0), transactions(o.Store)
	for i := range 600 {
		o.commit(o.next([]int{100, 3000, 9000, 20_000}[i%4]))
		if due {
			must(t, o.FoldAhead())
			folds, due = folds+1, false
		}
	}
	must(t, o.FoldAhead())
	if made := transactions(o.Store) - before; folds < 5 || made != folds {
		t.Errorf("%d transactions for %d folds", made, folds)
	}
	o.check()
}

// These commits cannot be frames that both head records lead to.
func TestOtherCommitsWaitForUpkeep(t *testing.T) {
	for name, write := range map[string]func(*overlapStore) *protocol.Write{
		"promise": func(*overlapStore) *protocol.Write {
			return &protocol.Write{Promise: &protocol.Attempt{Epoch: 2, ID: 1}}
		},
		"more than the rest of the segment": func(o *overlapStore) *protocol.Write {
			return &protocol.Write{Entries: batches(o.Last()+1, 64, 1, 8100)}
		},
		"into the segment that is given up": func(o *overlapStore) *protocol.Write { return o.next(20_000) },
		"refused frame": func(o *overlapStore) *protocol.Write {
			o.before = func(operation, path string) error {
				if operation != "sync" || !strings.HasSuffix(path, directory.SegmentSuffix) {
					return nil
				}
				o.before = nil
				return syscall.ENOSPC
			}
			return o.next(100)
		},
	} {
		t.Run(name, func(t *testing.T) {
			o := newOverlapStore(t, small)
			var outcome chan error
			o.paused = func() {
				o.paused = nil
				w, waits := write(o), false
				outcome, waits = commitDuring(o.Store, w)
				if !waits {
					t.Error("the commit has not waited")
				}
				o.model.apply(w)
			}
			before := transactions(o.Store)
			must(t, o.Fold())
			must(t, <-outcome)
			if name == "refused frame" && transactions(o.Store) != before+2 {
				t.Error("no transaction has used up the number of the refused frame")
			}
			o.commit(o.next(100))
			o.check()
		})
	}
}

func TestEntriesOfACheckpointInProgressAreNotReplaced(t *testing.T) {
	o := newOverlapStore(t, small)
	o.paused = func() {
		if err := o.Commit(&protocol.Write{Entries: batches(o.Last(), 1, 2, 100)}); !errors.Is(err, ErrInvalidWrite) {
			t.Errorf("got %v", err)
		}
	}
	o.commit(checkpointAt(o.Last(), nil))
	o.check()
}

func TestFramesOutlastUpkeepThatFindsTheDiskFull(t *testing.T) {
	withAndWithoutKey(t, small, func(t *testing.T, opt Options) {
		o := newOverlapStore(t, opt)
		o.KeepFrames(maxPadding)
		o.before = func(operation, path string) error {
			if operation != "sync" {
				return nil
			}
			o.before = nil
			o.commitBeside(o.next(20_000))
			o.commitBeside(o.next(100))
			return syscall.ENOSPC
		}
		if err := packAll(o.Store, nil); !errors.Is(err, ErrDiskFull) {
			t.Fatalf("got %v", err)
		}
		o.commit(o.next(100))
		o.check()
		must(t, packAll(o.Store, nil))
		o.check()
	})
}

func TestFramesLeaveTheReserveOfAFullStoreToUpkeep(t *testing.T) {
	opt := small
	opt.MaxBytes = 8 << 20
	o := newOverlapStore(t, opt)
	for o.Room() > o.Reserve()/2 {
		o.commit(o.next(12_000))
	}
	var outcome chan error
	w := o.next(12_000)
	o.paused = func() {
		o.paused = nil
		var waits bool
		outcome, waits = commitDuring(o.Store, w)
		if !waits {
			t.Error("the frame has not waited")
		}
	}
	checkpoint := checkpointAt(o.Last(), []uint64{20, 21, 22})
	must(t, o.Commit(checkpoint))
	must(t, <-outcome)
	o.model.apply(checkpoint)
	o.model.apply(w)
	o.check()
}

// Every goroutine of a node works on one store: the log, checkpoints, packs, folds, trimming and a reader.
func TestUpkeepBesideCommitsAndReaders(t *testing.T) {
	withAndWithoutKey(t, small, func(t *testing.T, opt Options) {
		opt.SpareBytes = 1
		o := newOverlapStore(t, opt)
		const last, live = 1500, 100
		sizeOf := func(index uint64) int { return []int{3000, 2500, 7000, 300, 3500, 17_000}[index%6] }
		first, done := o.Last()+1, make(chan struct{})
		var running sync.WaitGroup
		repeat := func(step func() error) {
			running.Go(func() {
				for {
					select {
					case <-done:
						return
					case <-time.After(time.Millisecond):
					}
					if err := step(); err != nil {
						t.Error(err)
						return
					}
				}
			})
		}
		nextDead := first
		repeat(func() error {
			var dead []uint64
			index := o.Last()
			for ; nextDead+live < index; nextDead++ {
				dead = append(dead, nextDead)
			}
			o.KeepFrames(float64(index % 4))
			return o.Commit(checkpointAt(index, dead))
		})
		repeat(func() error { return packAll(o.Store, nil) })
		repeat(o.FoldAhead)
		repeat(func() error { _, err := o.Trim(); return err })
		repeat(func() error {
			newest := o.Last()
			index := max(first, newest-min(newest, rand.Uint64N(live)))
			return o.View(func(r *Reader) error {
				data, err := r.Read(nil, index, 0, uint32(sizeOf(index)))
				if err == nil && string(data) != string(content(index, 1, len(data))) {
					return fmt.Errorf("entry %d has other data", index)
				}
				if errors.Is(err, ErrNotPresent) && (index == first || index+live < o.Last()) {
					return nil
				}
				return err
			})
		})
		var want []protocol.Entry
		for index := first; index <= last && !t.Failed(); index++ {
			w := o.next(sizeOf(index))
			if err := o.Commit(w); err != nil {
				t.Error(err)
			}
			want = append(want, w.Entries...)
		}
		close(done)
		running.Wait()
		if t.Failed() {
			return
		}
		expectEntries(t, o.Store, want[len(want)-live:])
		must(t, same(o.afterKill(), lookAt(t, o.Store)))
	})
}
