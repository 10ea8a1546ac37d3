package wal

import (
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"holdfast/protocol"
	"holdfast/test/tier"
	"holdfast/wal/internal/pagecheck"
)

// sparing returns a founded store that keeps few free pages.
func sparing(t *testing.T, folder string) (*Dir, *Store) {
	t.Helper()
	d := openDir(t, folder, Options{SpareBytes: 1 << 20})
	s := openStoreIn(t, d)
	commit(t, s, founded())
	return d, s
}

// trim lets a store give back what it can.
func trim(t *testing.T, s *Store) {
	t.Helper()
	for again := time.Duration(1); again > 0; {
		var err error
		if again, err = s.Trim(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(min(again, time.Millisecond))
	}
}

// trimToLittle trims a store in which hardly anything lives.
func trimToLittle(t *testing.T, s *Store) {
	t.Helper()
	trim(t, s)
	if size := s.Size(); size > 32<<20 {
		t.Errorf("%d bytes are left", size)
	}
}

// condemn says that the whole log is dead but for some entries at its end.
func condemn(t *testing.T, s *Store, stay uint64) {
	t.Helper()
	var dead []uint64
	for index := s.First(); index <= s.Last()-stay; index++ {
		dead = append(dead, index)
	}
	commit(t, s, checkpointAt(s.Last()-stay, dead))
}

// purge condemns the log and lets it go.
func purge(t *testing.T, s *Store, stay uint64) {
	t.Helper()
	condemn(t, s, stay)
	for len(s.Dying()) > 0 {
		commit(t, s, &protocol.Write{Drop: true})
	}
}

// TestTrim: what a purge leaves goes back to the disk, is used again when it is needed,
// and the file does not grow by it.
func TestTrim(t *testing.T) {
	tier.Long(t)
	inBothFiles(t, func(t *testing.T, entry int) {
		d, s := sparing(t, ramFolder(t))
		const small = 32 << 20 // segments, reserve, and some to spare
		length := int64(0)
		for round := range 3 {
			grow(t, s, 48, entry)
			if size := blocksOf(t, s); size < 48<<20 || size-s.Size() >= 64<<10 {
				t.Fatalf("round %d: %d bytes on the disk for 48 MiB, and it says %d", round, size, s.Size())
			}
			purge(t, s, 8)
			before := lookAt(t, s)
			trim(t, s)
			if size := blocksOf(t, s); size > small || size-s.Size() >= 64<<10 {
				t.Errorf("round %d: %d bytes on the disk after a purge, and it says %d", round, size, s.Size())
			}
			if err := same(lookAt(t, s), before); err != nil {
				t.Errorf("round %d: %v", round, err)
			}
			if now := s.db.Space().Length + s.space.pool.Size(); round == 0 {
				length = now
			} else if now > length+length/4 {
				t.Errorf("round %d: the files have grown from %d to %d bytes", round, length, now)
			}
			if round == 1 {
				s.Close()
				s = openStoreIn(t, d)
			}
		}
	})
}

// TestTrimBesideCommits: what is written between two steps stays.
func TestTrimBesideCommits(t *testing.T) {
	inBothFiles(t, func(t *testing.T, entry int) {
		_, s := sparing(t, ramFolder(t))
		grow(t, s, 64, entry)
		purge(t, s, 1)
		before := s.Size()
		for range 8 {
			if _, err := s.Trim(); err != nil {
				t.Fatal(err)
			}
			grow(t, s, 2, entry)
		}
		if after := s.Size(); after >= before {
			t.Errorf("%d bytes, and %d before", after, before)
		}
		for index := s.First(); index <= s.Last(); index++ {
			entries, err := s.Entries(index, index+1, 1<<20)
			if err != nil {
				t.Fatal(err)
			}
			if err := sameEntry(entries[0], grown(index, 1, entry)[0]); err != nil {
				t.Error(err)
			}
		}
	})
}

// TestTrimDuringAPurge: what dies behind the place that a round has reached goes back too.
func TestTrimDuringAPurge(t *testing.T) {
	inBothFiles(t, func(t *testing.T, entry int) {
		_, s := sparing(t, ramFolder(t))
		grow(t, s, 64, entry)
		condemn(t, s, 1)
		for len(s.Dying()) > 0 {
			commit(t, s, &protocol.Write{Drop: true})
			if _, err := s.Trim(); err != nil {
				t.Fatal(err)
			}
		}
		trimToLittle(t, s)
	})
}

// TestTrimLeavesPagesToReaders: who began to read before something died, reads it.
func TestTrimLeavesPagesToReaders(t *testing.T) {
	inBothFiles(t, func(t *testing.T, entry int) {
		_, s := sparing(t, ramFolder(t))
		grow(t, s, 16, entry)
		purge(t, s, 1)
		trim(t, s) // not for the first time
		grow(t, s, 16, entry)
		last := s.Last()
		var reading, done sync.WaitGroup
		reading.Add(1)
		trimmed := make(chan struct{})
		done.Go(func() {
			if err := s.View(func(r *Reader) error {
				reading.Done()
				<-trimmed
				for index := last - 60; index <= last; index++ {
					if _, err := r.Read(nil, index, 0, uint32(entry)); err != nil {
						return err
					}
				}
				return nil
			}); err != nil {
				t.Error(err)
			}
		})
		reading.Wait()
		purge(t, s, 1)
		for range 5 {
			if again, err := s.Trim(); again == 0 || err != nil {
				t.Errorf("it says %v, %v while somebody reads", again, err)
			}
		}
		close(trimmed)
		done.Wait()
		trimToLittle(t, s)
	})
}

// The sizes of entries that the index holds, and of those that the segment file holds.
const (
	smallEntry = 16_000
	largeEntry = 256 << 10
)

// inBothFiles runs a test with entries of each size.
func inBothFiles(t *testing.T, test func(t *testing.T, entry int)) {
	t.Parallel()
	t.Run("index", func(t *testing.T) { test(t, smallEntry) })
	t.Run("segment file", func(t *testing.T) { test(t, largeEntry) })
}

var noise = content(1, 1, 2*largeEntry)

// grown is like batches, and faster.
func grown(index uint64, count, size int) []protocol.Entry {
	entries := batches(index, count, 1, 0)
	for i := range entries {
		entries[i].Data = noise[entries[i].Index%largeEntry:][:size]
	}
	return entries
}

// grow adds so many MiB to the log, in entries of one size.
func grow(t *testing.T, s *Store, size, entry int) {
	t.Helper()
	for range size {
		commit(t, s, &protocol.Write{Entries: grown(s.Last()+1, (1<<20+entry-1)/entry, entry)})
	}
}

// blocksOf is what the files of a store take on the disk.
func blocksOf(t *testing.T, s *Store) (bytes int64) {
	t.Helper()
	for _, path := range filesOf(s) {
		var st syscall.Stat_t
		must(t, syscall.Stat(path, &st))
		bytes += st.Blocks * 512
	}
	return bytes
}

// TestTrimBesideReaders: somebody reads all the time, and nobody for long.
func TestTrimBesideReaders(t *testing.T) {
	inBothFiles(t, func(t *testing.T, entry int) {
		_, s := sparing(t, ramFolder(t))
		grow(t, s, 48, entry)
		purge(t, s, 1)
		last := s.Last()
		var stop atomic.Bool
		var done sync.WaitGroup
		for range 4 {
			done.Go(func() {
				for !stop.Load() {
					if err := s.View(func(r *Reader) error {
						time.Sleep(12 * time.Millisecond)
						_, err := r.Read(nil, last, 0, 100)
						return err
					}); err != nil {
						t.Error(err)
					}
				}
			})
		}
		trim(t, s)
		stop.Store(true)
		done.Wait()
		if size := s.Size(); size > 32<<20 {
			t.Errorf("%d bytes are left", size)
		}
	})
}

// Free space between entries that stay goes back too.
func TestTrimBetweenWhatStays(t *testing.T) {
	inBothFiles(t, func(t *testing.T, entry int) {
		_, s := sparing(t, ramFolder(t))
		grow(t, s, 64, entry)
		run := uint64(512 << 10 / entry)
		for from := uint64(2); from+run <= s.Last(); from += run + 1 {
			c := checkpointAt(s.Last(), nil)
			for index := from; index < from+run; index++ {
				c.Checkpoint.Dead = append(c.Checkpoint.Dead, index)
			}
			commit(t, s, c)
		}
		trim(t, s)
		if size, most := blocksOf(t, s), s.Used()*5/4+s.Reserve()+16<<20; size > most {
			t.Errorf("%d bytes are left, want at most %d", size, most)
		}
		must(t, readable(s))
	})
}

// On a RAM disk, a hole that is read through a memory map takes memory.
func TestSalvageLeavesHoles(t *testing.T) {
	folder, _ := smallDisk(t, "128m")
	_, s := sparing(t, folder)
	grow(t, s, 48, smallEntry)
	purge(t, s, 1)
	trim(t, s)
	s.Close()
	found, err := checkIndex(s.Path(), nil)
	must(t, err)
	flipByte(t, s.Path(), int64(found.Meta.Root)*pagecheck.PageSize+8, 0xff)
	before := blocksOf(t, s)
	if _, faults, _ := salvaged(t, s.Path()); len(faults) == 0 {
		t.Error("it found no fault")
	}
	if after := blocksOf(t, s); after > before+1<<20 {
		t.Errorf("the store takes %d bytes, and %d before it was read", after, before)
	}
}
