package wal

import (
	"bytes"
	"io"
	"slices"
	"syscall"
	"testing"

	"holdfast/protocol"
	"holdfast/wal/internal/fsys"
)

// badFolio is a page cache that fails for a whole file. It counts the reads.
type badFolio struct{ reads int }

func (f *badFolio) ReadAt([]byte, int64) (int, error) {
	f.reads++
	return 0, syscall.EIO
}

func TestFailedFolioIsReadFromTheDevice(t *testing.T) {
	inEveryForm(t, func(t *testing.T, _ *Dir, s *Store, entries []protocol.Entry) {
		cache := &badFolio{}
		s.file.Source.From.(*fsys.Rereader).Cached = cache
		expectEntries(t, s, entries)
		if len(s.Holes()) > 0 || s.HadReadError() || cache.reads > 2 {
			t.Errorf("after %d failed reads, the holes are %v", cache.reads, s.Holes())
		}
	})
}

// badRAM is a page cache in which a bit of every read has flipped.
type badRAM struct{ io.ReaderAt }

func (f badRAM) ReadAt(dst []byte, at int64) (int, error) {
	n, err := f.ReaderAt.ReadAt(dst, at)
	dst[0] ^= 1
	return n, err
}

func TestRepairTakesFromTheDeviceWhatTheCacheHasSpoiled(t *testing.T) {
	for _, size := range []int{10_000, 50_000} {
		withAndWithoutKey(t, small, func(t *testing.T, opt Options) {
			entries := batches(2, 8, 1, size)
			_, s := coldStore(t, opt, entries)
			must(t, packAll(s, nil))
			s.file.Source.From = badRAM{s.file.File}
			must(t, s.Repair([]Part{{Index: 3}}))
			if s.holes.has(3) {
				t.Errorf("the holes are %v", s.Holes())
			}
			s.file.Source.From = s.file.File
			expectEntries(t, s, entries)
		})
	}
}

// A bad sector resets the controller, which fails reads of the sectors around it for some time.
func TestHoleShrinksToWhatStaysUnreadable(t *testing.T) {
	for _, size := range []int{15_000, 50_000} {
		entries := batches(2, 8, 1, size)
		_, s := coldStore(t, small, entries)
		must(t, packAll(s, nil))
		s.file.Source.From = &badFolio{}
		must(t, s.View(func(r *Reader) error { return r.readRemains(&remains{}, 3) }))
		s.file.Source.From = badSector{s.file.File, int64(bytes.LastIndex(contentOf(t, segmentsOf(s)), entries[1].Data[7000:7020]))}
		must(t, s.Repair([]Part{{Index: 3}}))
		holes := slices.DeleteFunc(s.Holes(), func(h Hole) bool { return h.Index != 3 })
		if len(holes) != 1 || holes[0].To-holes[0].From > 4096 {
			t.Fatalf("the holes are %v", holes)
		}
		expectAllBut(t, s, entries, holes)
		s.file.Source.From = s.file.File
		must(t, s.Repair([]Part{{Index: 3}}))
		s.idleReader.Store(nil)
		expectEntries(t, s, entries) // nothing was given up
	}
}
