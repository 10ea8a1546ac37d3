package wal

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/protocol"
	"holdfast/wal/internal/layout"
	"holdfast/wal/internal/pack"
)

// keptFiles returns the contents of the files with corrupt bytes.
func keptFiles(t *testing.T, s *Store) (files [][]byte) {
	names, err := namesIn(s.corruptDir())
	must(t, err)
	for _, name := range names {
		files = append(files, contentOf(t, filepath.Join(s.corruptDir(), name)))
	}
	return files
}

// keepAll keeps the corrupt bytes of all holes, up to the first error.
func keepAll(t *testing.T, s *Store) error {
	for _, hole := range scrubHoles(t, s) {
		if _, err := s.KeepCorrupt(hole.Index); err != nil {
			return err
		}
	}
	return nil
}

func TestOnlyTheCorruptSectionsAreKept(t *testing.T) {
	inEveryForm(t, func(t *testing.T, _ *Dir, s *Store, _ []protocol.Entry) {
		before := append(contentOf(t, s.Path()), contentOf(t, segmentsOf(s))...)
		rot(t, s, 3, 5000)
		must(t, keepAll(t, s))
		must(t, keepAll(t, s))
		files := keptFiles(t, s)
		if len(files) != 1 {
			t.Fatalf("%d files", len(files))
		}
		kept, limit := files[0], layout.BlockBytes
		if strings.Contains(t.Name(), "compressed") {
			limit = pack.MaxStoredBytes
		}
		const recordBytes = 200
		kept[30] ^= 1 // see rot
		if len(kept) > limit+recordBytes || !bytes.Contains(before, kept[:330]) {
			t.Errorf("the file has %d bytes, or not the corrupt ones", len(kept))
		}
	})
}

func TestAnotherHoleOfAnEntryIsKeptToo(t *testing.T) {
	for _, size := range []int{15_000, 40_000} {
		_, s := coldStore(t, small, batches(2, 8, 1, size))
		must(t, packAll(s, nil))
		for i, offset := range []uint32{14_000, 0, 5000} {
			rot(t, s, 3, offset)
			must(t, keepAll(t, s))
			if files := keptFiles(t, s); len(files) != i+1 {
				t.Errorf("%d files for %d flipped bits", len(files), i+1)
			}
		}
	}
}

func TestFullDirectoryOfCorruptBytesLosesNoFile(t *testing.T) {
	_, s := coldStore(t, small, batches(2, 8, 1, 40_000))
	rot(t, s, 3, 0)
	must(t, keepAll(t, s))
	earlier := filepath.Join(s.corruptDir(), "earlier")
	must(t, os.WriteFile(earlier, nil, 0o600))
	must(t, os.Truncate(earlier, 32<<20))
	must(t, keepAll(t, s)) // it has these bytes

	zeroEntries(t, s, 4)
	rot(t, s, 5, 0)
	err := keepAll(t, s)
	if !errors.Is(err, ErrDiskFull) || !strings.Contains(err.Error(), s.corruptDir()) || len(keptFiles(t, s)) != 2 {
		t.Fatalf("%d files, %v", len(keptFiles(t, s)), err)
	}
	if _, err := s.KeepCorrupt(4); err != nil {
		t.Errorf("zeros need no file, but: %v", err)
	}
	must(t, os.Remove(earlier))
	must(t, keepAll(t, s))
	if files := keptFiles(t, s); len(files) != 2 {
		t.Errorf("%d files", len(files))
	}
}

// zeroEntries overwrites all stored bytes of large entries, or of their packs.
func zeroEntries(t *testing.T, s *Store, indices ...uint64) {
	t.Helper()
	must(t, s.View(func(r *Reader) error {
		for _, index := range indices {
			e, err := r.locate(index)
			must(t, err)
			var extents []layout.Extent
			if e.pack != nil {
				extents = e.pack.Blocks()
			} else {
				extents = e.whole.Extents
			}
			for _, extent := range extents {
				_, err := s.file.WriteAt(make([]byte, extent.Len()), extent.From)
				must(t, err)
			}
		}
		return nil
	}))
}

func TestCorruptBytesLeaveSpaceForDeletes(t *testing.T) {
	withAndWithoutKey(t, Options{}, func(t *testing.T, opt Options) {
		const count = 100
		folder, fill := smallDisk(t, "32m")
		d := openDir(t, folder, opt)
		s := openStoreIn(t, d)
		commit(t, s, founded(), &protocol.Write{Entries: batches(2, count, 1, 60_000)}, checkpointAt(count+1, nil))
		fill()
		for s.Room() > s.Reserve() {
			commit(t, s, &protocol.Write{Entries: batches(s.Last()+1, 1, 1, 20_000)})
		}
		must(t, s.View(func(r *Reader) error {
			for index := uint64(2); index < 2+count; index++ {
				e, err := r.locate(index)
				must(t, err)
				for _, extent := range e.whole.Extents {
					_, err = s.file.WriteAt(content(0, 0, int(extent.Len())), extent.From)
					must(t, err)
				}
			}
			return nil
		}))
		for range 2 {
			err := keepAll(t, s)
			names, _ := namesIn(s.corruptDir())
			if !errors.Is(err, ErrDiskFull) || len(names) == 0 || s.Room() < s.Reserve()*2/3 {
				t.Fatalf("after %d files, %d bytes of the reserve of %d are left: %v", len(names), s.Room(), s.Reserve(), err)
			}
			d.abandon()
			d = openDir(t, folder, opt)
			s = openStoreIn(t, d)
		}
		commit(t, s, &protocol.Write{Entries: batches(s.Last()+1, 1000, 1, 500)})
		var dead []uint64
		for index := uint64(2 + count/2); index <= s.Last(); index++ {
			dead = append(dead, index)
		}
		commit(t, s, checkpointAt(s.Last(), dead))
		for len(s.Dying()) > 0 {
			commit(t, s, &protocol.Write{Drop: true})
		}
		must(t, keepAll(t, s))
	})
}
