package wal

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"holdfast/internal/feature"
	"holdfast/protocol"
	"holdfast/test/tier"
)

// compressible gives entries data that shrinks to about an eighth.
func compressible(entries []protocol.Entry) []protocol.Entry {
	for _, e := range entries {
		for i := range e.Data {
			e.Data[i] = e.Data[i-i%16]
		}
	}
	return entries
}

func always([]byte) bool       { return true }
func oddSize(data []byte) bool { return len(data)%2 == 1 }

// packAll packs what can be packed.
func packAll(s *Store, compress func([]byte) bool) error {
	var indices []uint64
	_ = s.Indices(s.Unpacked(), math.MaxUint64, func(index uint64) error {
		indices = append(indices, index)
		return nil
	})
	var err error
	for done := 1; done > 0 && err == nil; indices = indices[done:] {
		done, _, err = s.Pack(indices, compress)
	}
	return err
}

// coldStore has the entries, which begin at index 2, behind its checkpoint.
func coldStore(t *testing.T, opt Options, entries []protocol.Entry) (*Dir, *Store) {
	t.Helper()
	return coldStoreAt(t, protocol.MaxLevel, opt, entries)
}

func coldStoreAt(t *testing.T, level int, opt Options, entries []protocol.Entry) (*Dir, *Store) {
	t.Helper()
	d := openDir(t, ramFolder(t), opt)
	s := openStoreIn(t, d)
	commit(t, s, foundedAt(level), &protocol.Write{Entries: entries})
	commit(t, s, checkpointAt(s.Last(), nil))
	return d, s
}

// withAndWithoutKey runs a test for both kinds of store.
func withAndWithoutKey(t *testing.T, opt Options, test func(*testing.T, Options)) {
	t.Run("plain", func(t *testing.T) { test(t, opt) })
	t.Run("encrypted", func(t *testing.T) { test(t, withKeys(opt, keyA, nil)) })
}

// expectEntries fails unless the store has exactly these entries between the first and the last of them.
func expectEntries(t *testing.T, s *Store, want []protocol.Entry) {
	t.Helper()
	must(t, s.EachEntry(want[0].Index, want[len(want)-1].Index+1, func(e *protocol.Entry) error {
		defer func() { want = want[1:] }()
		return sameEntry(*e, want[0])
	}))
	if len(want) > 0 {
		t.Fatalf("entry %d is missing", want[0].Index)
	}
}

// restoredCopy sends a store through a snapshot, with its holes.
func restoredCopy(t *testing.T, s *Store, opt Options, between func()) *Store {
	t.Helper()
	x, err := s.Export(Extent{Last: s.Last(), Epoch: 1})
	must(t, err)
	path := filepath.Join(ramFolder(t), "copy")
	must(t, Restore(path, owner, opt, 0, func() ([]byte, error) {
		for between(); ; {
			switch chunk, done, err := x.Next(0); {
			case isHole(err) && x.CarryHoles():
			case done && chunk == nil:
				return nil, io.EOF
			default:
				return chunk, err
			}
		}
	}))
	return openStoreIn(t, openDir(t, path, opt))
}

func TestPackedEntriesLeaveTheIndex(t *testing.T) {
	withAndWithoutKey(t, small, func(t *testing.T, opt Options) {
		const data = 800 * 10_000
		entries := batches(2, 800, 1, 10_000)
		d, s := coldStoreAt(t, feature.Packs-1, opt, entries)
		if done, _, err := s.Pack([]uint64{2, 3, 4}, nil); done != 0 || err != nil {
			t.Fatalf("below level 4 it has packed %d entries: %v", done, err)
		}
		commit(t, s, &protocol.Write{Level: protocol.MaxLevel})
		must(t, packAll(s, nil))
		must(t, s.Shrink())
		trim(t, s)
		if index := s.db.Space().Live(); index > data/50 || s.Used() > data*105/100 || s.Size() > s.Used()+s.Reserve()+3<<20 {
			t.Errorf("%d bytes take %d in the index, %d in all and %d on the disk", data, index, s.Used(), s.Size())
		}
		d.abandon()
		s = openStoreIn(t, openDir(t, d.path, opt))
		if expectEntries(t, s, entries); s.Unpacked() != s.Last()+1 {
			t.Errorf("after a restart, packing goes on at %d", s.Unpacked())
		}
	})
}

// Compression holds for entries of every size, and through a snapshot, a restart and a change of the key.
func TestCompressedEntriesStaySmall(t *testing.T) {
	tier.Long(t)
	const data = 3_000_000
	for _, size := range []int{150, 10_000, 600_000} {
		entries := compressible(batches(2, data/size, 1, size))
		d, s := coldStore(t, small, entries)
		must(t, packAll(s, always))
		copied := restoredCopy(t, s, withKeys(small, keyB, nil), func() {})
		d.abandon()
		for _, s := range []*Store{copied, openStoreIn(t, openDir(t, d.path, withKeys(small, keyA, nil)))} {
			if expectEntries(t, s, entries); s.Used() > data/3 || s.Saved() < data*2/3 || s.Saved() > data {
				t.Errorf("entries of %d bytes take %d, and %d are saved", size, s.Used(), s.Saved())
			}
		}
	}
}

func TestLargeEntriesThatDoNotShrinkAreNotWrittenAgain(t *testing.T) {
	_, s := coldStore(t, small, batches(2, 4, 2, 100_000))
	if done, moved, err := s.Pack([]uint64{2, 3, 4, 5}, always); done != 4 || moved != 0 || err != nil {
		t.Errorf("%d entries are done, and %d bytes moved: %v", done, moved, err)
	}
}

// One live entry must not keep its whole pack.
func TestDroppedEntriesFreeTheirPartOfAPack(t *testing.T) {
	entries := batches(2, 500, 1, 10_000)
	_, s := coldStore(t, small, entries)
	must(t, packAll(s, nil))
	var dead []uint64
	var left []protocol.Entry
	for i, e := range entries {
		if i%20 == 0 {
			left = append(left, e)
		} else {
			dead = append(dead, e.Index)
		}
	}
	commit(t, s, checkpointAt(s.Last(), dead))
	commit(t, s, &protocol.Write{Entries: batches(502, 10, 1, 400_000)}) // overwrites the freed blocks
	if expectEntries(t, s, left); s.Used() > 4_000_000+25*20_000 {
		t.Errorf("%d bytes are in use", s.Used())
	}
}

func TestFullStoreIsPackedInItsOwnSpace(t *testing.T) {
	limited := small
	limited.MaxBytes = 24 << 20
	withAndWithoutKey(t, limited, func(t *testing.T, opt Options) {
		s := openStoreIn(t, openDir(t, ramFolder(t), opt))
		commit(t, s, founded())
		var entries []protocol.Entry
		for s.Room() > s.Reserve() {
			more := batches(s.Last()+1, 20, 1, 10_000)
			commit(t, s, &protocol.Write{Entries: more})
			entries = append(entries, more...)
		}
		commit(t, s, checkpointAt(s.Last(), nil))
		for stuck := 0; s.Unpacked() <= s.Last(); trim(t, s) {
			before := s.Unpacked()
			err := packAll(s, nil)
			if stuck++; s.Unpacked() > before {
				stuck = 0
			}
			if err != nil && !errors.Is(err, ErrDiskFull) || stuck == 2 || s.Size() > opt.MaxBytes+smallestGrowth {
				t.Fatalf("at entry %d of %d, with %d bytes on the disk: %v", before, s.Last(), s.Size(), err)
			}
		}
		if expectEntries(t, s, entries); s.Room() < s.Reserve()+1<<20 {
			t.Errorf("packing has left %d bytes free, with a reserve of %d", s.Room(), s.Reserve())
		}
	})
}

func TestPackingDoesNotDisturbAnExport(t *testing.T) {
	entries := compressible(batches(2, 40, 1, 30_000))
	_, s := coldStore(t, small, entries)
	chunks := 0
	expectEntries(t, restoredCopy(t, s, small, func() {
		if chunks++; chunks == 4 {
			must(t, packAll(s, always))
		}
	}), entries)
}

func TestPackingBesideDropsAndReads(t *testing.T) {
	entries := batches(2, 1000, 1, 5000)
	d, s := coldStore(t, small, entries)
	var packing sync.WaitGroup
	packing.Go(func() {
		if err := packAll(s, always); err != nil {
			t.Error(err)
		}
	})
	var left []protocol.Entry
	for ; len(entries) > 0; entries = entries[10:] {
		commit(t, s, checkpointAt(s.Last(), []uint64{entries[0].Index, entries[1].Index}))
		expectEntries(t, s, entries[2:10])
		left = append(left, entries[2:10]...)
	}
	packing.Wait()
	must(t, s.Close())
	expectEntries(t, openStoreIn(t, d), left)
}

// A restored backup has unpacked entries between packs.
func TestGapsBetweenPacksArePacked(t *testing.T) {
	entries := batches(2, 9, 1, 10_000)
	d, s := coldStore(t, small, entries)
	for _, step := range []struct {
		indices []uint64
		moved   int64
	}{{[]uint64{4, 6}, 20_000}, {[]uint64{9}, 10_000}, {[]uint64{2, 3, 4, 5, 6, 7, 8, 10}, 50_000}} {
		if _, moved, err := s.Pack(step.indices, nil); moved != step.moved || err != nil {
			t.Fatalf("of %v it has moved %d bytes: %v", step.indices, moved, err)
		}
	}
	must(t, s.Close())
	expectEntries(t, openStoreIn(t, d), entries)
}

func TestSegmentFileFromBeforeThePacksIsRefused(t *testing.T) {
	d, s := coldStore(t, small, compressible(batches(2, 200, 1, 10_000)))
	old := contentOf(t, segmentsOf(s))
	must(t, packAll(s, always))
	must(t, s.Close())
	must(t, os.WriteFile(segmentsOf(s), append(old, make([]byte, 4<<20)...), 0o600))
	if _, err := d.Open(); !isDamage(err) {
		t.Errorf("the opening says %v", err)
	}
}

func TestEveryBitOfAPackRecord(t *testing.T) {
	withAndWithoutKey(t, flipOptions, func(t *testing.T, opt Options) {
		d, s := coldStore(t, opt, compressible(batches(2, 3, 1, 2000)))
		must(t, packAll(s, always))
		var key, value []byte
		must(t, s.View(func(r *Reader) error {
			p, err := r.packFrom(2)
			key, value = p.Record()
			return err
		}))
		d.abandon()
		record := append(key, value...)
		at := bytes.Index(contentOf(t, s.Path()), record)
		for bit := range 8 * len(record) {
			flipByte(t, s.Path(), int64(at+bit/8), record[bit/8]^1<<(bit%8))
			if _, err := checkIndex(s.Path(), nil); err == nil || errors.Is(err, ErrUnknownFormat) {
				t.Fatalf("bit %d: %v", bit, err)
			}
			flipByte(t, s.Path(), int64(at+bit/8), record[bit/8])
		}
	})
}

func BenchmarkReadCold(b *testing.B) {
	for _, form := range []string{"unpacked", "packed", "compressed"} {
		s := openStoreIn(b, openDir(b, b.TempDir(), Options{}))
		const count = 100_000
		commit(b, s, founded(), &protocol.Write{Entries: compressible(batches(2, count, 1, 160))}, checkpointAt(count+1, nil))
		if form != "unpacked" {
			must(b, packAll(s, func([]byte) bool { return form == "compressed" }))
		}
		for _, stride := range []uint64{1, 7919} {
			b.Run(fmt.Sprintf("%s/stride=%d", form, stride), func(b *testing.B) {
				var data []byte
				for at := uint64(0); b.Loop(); at += stride {
					must(b, s.View(func(r *Reader) (err error) {
						data, err = r.Read(data[:0], 2+at%count, 20, 128)
						return err
					}))
				}
			})
		}
	}
}
