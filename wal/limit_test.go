package wal

import (
	"testing"

	"holdfast/protocol"
)

// A store above its limit has its reserve and no more, however often it restarts. It returns to the
// limit when its data does.
func TestStoreAboveItsLimit(t *testing.T) {
	const limit = 12 << 20
	for name, key := range map[string]*Key{"lowered limit": nil, "rewritten": keyNamed("new")} {
		t.Run(name, func(t *testing.T) {
			inBothFiles(t, func(t *testing.T, entry int) {
				path := ramFolder(t)
				trimmedIn(t, path, func(s *Store) { grow(t, s, 16, entry) })
				d := openDir(t, path, withKeys(Options{MaxBytes: limit}, key, nil))
				s := openStoreIn(t, d)
				size, reserve := s.Size(), s.Reserve()
				if room := s.Room(); room > reserve || room < reserve*3/4 {
					t.Errorf("%d bytes are free, with a reserve of %d", room, reserve)
				}
				if added := int64(growFull(t, s, entry)); added < reserve/3 {
					t.Errorf("%d bytes fit into a reserve of %d", added, reserve)
				}
				for range 3 {
					must(t, s.Abandon())
					s = openStoreIn(t, d)
					growFull(t, s, entry)
				}
				if s.Size() > size+1<<20 {
					t.Errorf("the files grew from %d to %d bytes", size, s.Size())
				}
				purge(t, s, 1)
				trim(t, s)
				if room := s.Room(); room < s.Reserve()*5/4 || room > limit {
					t.Errorf("%d bytes are free after a purge", room)
				}
				if added := growFull(t, s, entry); added < limit/3 || s.Size() > limit+1<<20 {
					t.Errorf("%d bytes fit after a purge, and the files take %d", added, s.Size())
				}
				must(t, readable(s))
			})
		})
	}
}

func TestAStoreWithoutAReserveTakesAPurgeAfterARestart(t *testing.T) {
	d := openDir(t, ramFolder(t), Options{MaxBytes: 8 << 20})
	s := openStoreIn(t, d)
	commit(t, s, founded())
	growFull(t, s, 4000)
	for err := error(nil); err == nil; {
		err = s.Commit(&protocol.Write{Entries: grown(s.Last()+1, 1, 4000)})
	}
	must(t, s.Abandon())
	s = openStoreIn(t, d)
	commit(t, s, &protocol.Write{Entries: grown(s.Last()+1, 2*recoveryCommitBytes/4000, 4000)})
	// A checkpoint takes the rest.
	commit(t, s, checkpointAt(1, nil, protocol.Pair{Key: []byte("sessions"), Value: make([]byte, 700<<10)}))
	commit(t, s, &protocol.Write{Entries: grown(s.Last()+1, 2, 4000)})
	purge(t, s, 1)
	if s.Room() < s.Reserve() {
		t.Errorf("%d bytes are free after the purge", s.Room())
	}
}

func TestACheckpointThatExceedsTheLimitStillFreesTheStore(t *testing.T) {
	const limit = 16 << 20
	s := openStoreIn(t, openDir(t, ramFolder(t), Options{MaxBytes: limit}))
	commit(t, s, founded())
	var state []protocol.Pair
	for i := range 4000 {
		state = append(state, protocol.Pair{Key: []byte{1, byte(i >> 8), byte(i)}, Value: make([]byte, 1000)})
	}
	commit(t, s, checkpointAt(s.Last(), nil, state...))
	growFull(t, s, 4000)
	commit(t, s, checkpointAt(2, nil, state...))
	purge(t, s, 1)
	trim(t, s)
	if s.Room() < s.Reserve() || s.Size() > limit+1<<20 {
		t.Errorf("%d bytes are free after the purge, and the files take %d", s.Room(), s.Size())
	}
}

func TestScatteredFreePagesAboveTheLimitAreReturned(t *testing.T) {
	const limit = 16 << 20
	path := ramFolder(t)
	trimmedIn(t, path, func(s *Store) { grow(t, s, 20, 4000) })
	s := openStoreIn(t, openDir(t, path, Options{MaxBytes: limit}))
	var dead []uint64
	for index := s.First(); index <= s.Last(); index++ {
		if index%12 > 1 {
			dead = append(dead, index)
		}
	}
	commit(t, s, checkpointAt(s.Last(), dead))
	for len(s.Dying()) > 0 {
		commit(t, s, &protocol.Write{Drop: true})
	}
	if trim(t, s); s.Size() > limit+1<<20 {
		t.Errorf("the files take %d bytes for %d", s.Size(), s.Used())
	}
}

// Each file has a margin within which trimming is not worth it. Together they must not exceed the limit.
func TestFilesReturnToTheLimitOnceTheDataAndItsReserveFit(t *testing.T) {
	const limit, entry = 16 << 20, 256 << 10
	path := ramFolder(t)
	trimmedIn(t, path, func(s *Store) { grow(t, s, 20, entry) })
	s := openStoreIn(t, openDir(t, path, Options{MaxBytes: limit}))
	for index := s.First(); index <= s.Last(); index++ {
		commit(t, s, checkpointAt(s.Last(), []uint64{index}))
		for len(s.Dying()) > 0 {
			commit(t, s, &protocol.Write{Drop: true})
		}
		if trim(t, s); s.Room() > s.Reserve() && s.Size() > limit+1<<20 {
			t.Fatalf("the files take %d bytes for %d and a reserve of %d", s.Size(), s.Used(), s.Reserve())
		}
	}
}

func TestTheLimitOfAnOpenStoreChanges(t *testing.T) {
	const low, high = 12 << 20, 24 << 20
	inBothFiles(t, func(t *testing.T, entry int) {
		d := openDir(t, ramFolder(t), Options{MaxBytes: low})
		s := openStoreIn(t, d)
		growFull(t, s, entry)

		d.SetMaxBytes(high)
		if added := growFull(t, s, entry); added < (high-low)/2 || s.Size() > high+1<<20 {
			t.Errorf("%d bytes fit below the higher limit, and the files take %d", added, s.Size())
		}

		purge(t, s, 1)
		d.SetMaxBytes(low)
		trim(t, s)
		if added := growFull(t, s, entry); added < low/3 || s.Size() > low+1<<20 {
			t.Errorf("%d bytes fit below the lower limit, and the files take %d", added, s.Size())
		}

		d.SetMaxBytes(0)
		must(t, s.Abandon())
		s = openStoreIn(t, d)
		grow(t, s, 16, entry)
		must(t, readable(s))
	})
}

func TestTheDataThatFitsLeavesExactlyTheReserve(t *testing.T) {
	for size := int64(5 << 20); size <= 80<<20; size += 1 << 20 {
		for live := int64(0); live+boundReserve(live/2) < size; live += 300 << 10 {
			u := usage{live: live, reserve: boundReserve(live / 2)}
			full := live + u.dataThatFits(size-live-u.reserve)
			if spare := size - full - boundReserve(full/2); spare < -2 || spare > 2 {
				t.Fatalf("a store of %d bytes with %d of data is left with %d beyond its reserve", size, live, spare)
			}
		}
	}
}
