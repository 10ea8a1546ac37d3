package wal

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"holdfast/protocol"
	"holdfast/test/tier"
)

// TestFullStoreLetsDeadEntriesGo fills a store up to its limit. Dead entries that lie between
// others cost pages before they free any: each portion finds them within the limit.
func TestFullStoreLetsDeadEntriesGo(t *testing.T) {
	for _, size := range []int{1000, 4000, 9000, 17_000} {
		for _, every := range []uint64{2, 9} {
			t.Run(fmt.Sprintf("one in %d of %d bytes", every, size), func(t *testing.T) {
				if every == 2 {
					tier.Long(t)
				}
				t.Parallel()
				opt := roomy
				opt.MaxBytes = 24 << 20
				s := openStoreIn(t, openDir(t, t.TempDir(), opt))
				commit(t, s, founded())
				for _, n := range []int{200_000 / size, 1} {
					for s.Commit(&protocol.Write{Entries: batches(s.Last()+1, n, 1, size)}) == nil {
					}
				}
				c := &protocol.Checkpoint{Index: s.Last(), Horizon: s.Last()}
				for index := uint64(1); index <= s.Last(); index += every {
					c.Dead = append(c.Dead, index)
				}
				commit(t, s, &protocol.Write{Checkpoint: c})
				for len(s.Dying()) > 0 {
					commit(t, s, &protocol.Write{Drop: true})
					if size := blocksOf(t, s); size > opt.MaxBytes+64<<10 {
						t.Fatalf("with %d dead entries of %d left, the files take %d bytes", len(s.Dying()), len(c.Dead), size)
					}
				}
			})
		}
	}
}

// TestFullStoreForgetsItsIndex fills a store up to its limit, half of it with pairs. To
// delete them all, as a purge does, takes hardly any room.
func TestFullStoreForgetsItsIndex(t *testing.T) {
	opt := roomy
	opt.MaxBytes = 64 << 20
	s := openStoreIn(t, openDir(t, t.TempDir(), opt))
	commit(t, s, founded())
	all := randomCheckpoint(rand.New(rand.NewPCG(1, 1)), 4000, 6000, 6000, 4000, 0, true)
	commit(t, s, &protocol.Write{Checkpoint: all})
	for _, n := range []int{50, 1} {
		for s.Commit(&protocol.Write{Entries: batches(s.Last()+1, n, 1, 4000)}) == nil {
		}
	}
	purge := &protocol.Checkpoint{Index: 1, Horizon: 1}
	for _, p := range all.Puts {
		purge.Deletes = append(purge.Deletes, p.Key)
	}
	before := s.Room()
	commit(t, s, &protocol.Write{Checkpoint: purge})
	if after := s.Room(); after < before+24<<20 {
		t.Errorf("there was room for %d bytes, and for %d after it", before, after)
	}
	if length := s.Size(); length > opt.MaxBytes+64<<10 {
		t.Errorf("the files take %d bytes", length)
	}
}

// randomCheckpoint has a part of the keys, some of them to delete.
func randomCheckpoint(random *rand.Rand, keys, least, most, puts, deletes int, neighbours bool) *protocol.Checkpoint {
	c := &protocol.Checkpoint{Index: 1, Horizon: 1}
	at := random.Perm(keys)[:min(puts+deletes, keys)]
	if neighbours {
		first := random.IntN(keys)
		for i := range at {
			at[i] = (first + i) % keys
		}
	}
	for i, n := range at {
		key := binary.BigEndian.AppendUint64(fmt.Append(nil, n%3), uint64(n))
		if i < deletes {
			c.Deletes = append(c.Deletes, key)
			continue
		}
		c.Puts = append(c.Puts, protocol.Pair{Key: key, Value: make([]byte, least+random.IntN(most-least+1))})
	}
	slices.SortFunc(c.Puts, func(a, b protocol.Pair) int { return bytes.Compare(a.Key, b.Key) })
	return c
}

// A checkpoint that rewrites far more pages than its size suggests makes the index grow, although
// bbolt never grows it.
func TestCheckpointBeyondItsEstimate(t *testing.T) {
	s := openStoreIn(t, openDir(t, t.TempDir(), flipOptions)) // without a reserve
	commit(t, s, founded())
	all := randomCheckpoint(rand.New(rand.NewPCG(1, 1)), 20_000, 100, 100, 20_000, 0, true)
	commit(t, s, &protocol.Write{Checkpoint: all})
	some := &protocol.Checkpoint{Index: 1, Horizon: 1}
	for i := 0; i < len(all.Puts); i += 40 {
		all.Puts[i].Value = content(uint64(i), 1, 100)
		some.Puts = append(some.Puts, all.Puts[i])
	}
	before := s.db.Space()
	commit(t, s, &protocol.Write{Checkpoint: some})
	if after := s.db.Space(); after.End <= before.Length || after.OnDisk < after.Length {
		t.Errorf("the index went from %+v to %+v", before, after)
	}
	if got := lookAt(t, s).pairs; !reflect.DeepEqual(got, all.Puts) {
		t.Error("the checkpoint has other pairs")
	}
}

// The space that entries of one size leave in a full store serves entries of the other size, which
// belong into the other file.
func TestFreedSpaceServesBothFiles(t *testing.T) {
	tier.Long(t)
	const limit = 32 << 20
	for name, open := range map[string]func(t *testing.T) *Store{
		"size limit": func(t *testing.T) *Store { return limitedIn(t, ramFolder(t), limit) },
		"full disk": func(t *testing.T) *Store {
			folder, _ := smallDisk(t, "32m")
			return limitedIn(t, folder, 0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := open(t)
			commit(t, s, founded())
			for _, size := range []int{largeEntry, smallEntry, largeEntry, smallEntry} {
				if added := growFull(t, s, size); added < limit*3/4 || blocksOf(t, s) > limit+64<<10 {
					t.Errorf("%d bytes in entries of %d fit, and take %d", added, size, blocksOf(t, s))
				}
				must(t, readable(s))
				purge(t, s, 1)
			}
		})
	}
}

// TestSizeFollowsEntriesThatDieInAnyOrder replaces random entries of all sizes by new ones.
func TestSizeFollowsEntriesThatDieInAnyOrder(t *testing.T) {
	tier.Long(t)
	const target = 16 << 20
	s := openStoreIn(t, openDir(t, ramFolder(t), Options{JournalBytes: 512 << 10}))
	commit(t, s, founded())
	random, data := rand.New(rand.NewPCG(7, 8)), content(1, 1, 300_000)
	sizes, live := map[uint64]int{}, 0
	var indices []uint64
	for round := range 120 {
		for added := 0; added < 1<<20; {
			// The share of large entries changes over time.
			most := []int{300, 16_000, 40_000, len(data)}[random.IntN(2+round/20%3)]
			entries := batches(s.Last()+1, 1+random.IntN(4), 1, 0)
			for i := range entries {
				e := &entries[i]
				e.Data = data[:random.IntN(most)]
				sizes[e.Index], indices, live, added = len(e.Data), append(indices, e.Index), live+len(e.Data), added+len(e.Data)
			}
			commit(t, s, &protocol.Write{Entries: entries})
		}
		var dead []uint64
		for live > target {
			at := random.IntN(len(indices))
			dead, live = append(dead, indices[at]), live-sizes[indices[at]]
			indices = slices.Delete(indices, at, at+1)
		}
		slices.Sort(dead)
		commit(t, s, checkpointAt(s.Last(), dead))
		if used := s.Used(); used > target*3/2 {
			t.Fatalf("round %d: %d bytes are in use for %d", round, used, live)
		}
	}
	// Each file has its own peak, because the share of large entries changes.
	if size := blocksOf(t, s); size > 2*target*3/2+s.Reserve() {
		t.Errorf("the files take %d bytes for %d", size, live)
	}
	must(t, readable(s))
}
