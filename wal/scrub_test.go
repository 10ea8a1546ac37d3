package wal

import (
	"os"
	"syscall"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"holdfast/protocol"
	"holdfast/wal/internal/fsys"
)

// scrub runs a whole round in steps of maxBytes.
func scrub(s *Store, maxBytes int, between func()) (total int, err error) {
	x := s.Scrub()
	for done := false; !done && err == nil; {
		var n int
		n, done, err = x.Next(maxBytes)
		total += n
		if between != nil {
			between()
		}
	}
	return total, err
}

// readable returns the first damage of a store.
func readable(s *Store) error {
	_, err := scrub(s, 1<<20, nil)
	return err
}

// TestScrubReadsEverythingOnce also while the store changes.
func TestScrubReadsEverythingOnce(t *testing.T) {
	s := source(t)
	whole, err := look(s)
	if err != nil {
		t.Fatal(err)
	}
	want := 0
	for _, e := range whole.entries {
		want += len(e.Data)
	}
	for _, p := range whole.pairs {
		want += len(p.Key) + len(p.Value)
	}
	for _, step := range []int{1, 5000, 1 << 20} {
		if got, err := scrub(s, step, nil); err != nil || got != want {
			t.Errorf("steps of %d: %d bytes of %d, %v", step, got, want, err)
		}
	}
	next, grows := s.Last()+1, 0
	if _, err := scrub(s, 3000, func() {
		if grows++; grows < 20 {
			commit(t, s, &protocol.Write{Entries: batches(next, 1, 4, 500)})
			commit(t, s, checkpointAt(next, []uint64{4, 5}, pair("moved", "on")))
			next++
		}
	}); err != nil {
		t.Fatal(err)
	}
}

// TestScrubFindsAFlippedBit in an entry, and in the checkpoint, of an open store.
func TestScrubFindsAFlippedBit(t *testing.T) {
	for i, looked := range [][]byte{content(5, 1, 7000)[:40], content(8, 1, 20_000)[9000:9040], content(39, 9, 39*300)[:40]} {
		s := source(t)
		flipIn(t, looked, filesOf(s)...)
		if _, err := scrub(s, 2000, nil); isHole(err) != (i < 2) || isDamage(err) != (i == 2) {
			t.Errorf("bit in %x: %v", looked, err)
		}
	}
}

// Each process has time for one step only.
func TestScrubGoesOnAfterARestart(t *testing.T) {
	d, s := coldStore(t, small, batches(2, 10, 1, 3000))
	for _, index := range []uint64{10, 3} { // the second lies behind the scrub
		rot(t, s, index, 0)
		for starts := 0; !s.holes.has(index); starts++ {
			d.abandon()
			d = openDir(t, d.path, small)
			s = openStoreIn(t, d)
			if _, _, err := s.ResumeScrub().Next(6000); err != nil && !isHole(err) || starts == 5 {
				t.Fatalf("start %d has not found entry %d: %v", starts, index, err)
			}
		}
	}
}

// cachedBytes returns how much of a store is in the page cache.
func cachedBytes(t *testing.T, s *Store) (bytes int) {
	for _, path := range filesOf(s) {
		data, err := fsys.Map(path, 1)
		must(t, err)
		pages := make([]byte, len(data)/os.Getpagesize()+1)
		if _, _, failed := syscall.Syscall(syscall.SYS_MINCORE, uintptr(unsafe.Pointer(&data[0])), uintptr(len(data)), uintptr(unsafe.Pointer(&pages[0]))); failed != 0 {
			t.Fatal(failed)
		}
		for _, page := range pages {
			bytes += int(page&1) * os.Getpagesize()
		}
		must(t, syscall.Munmap(data))
	}
	return bytes
}

func TestScrubLeavesThePageCacheAlone(t *testing.T) {
	const data = 6_000_000
	d, s := newStore(t)
	commit(t, s, founded(), &protocol.Write{Entries: append(batches(2, 400, 1, 10_000), batches(402, 20, 1, 100_000)...)}, checkpointAt(200, nil))
	must(t, packAll(s, nil))
	must(t, s.Close())
	s = openStoreIn(t, d)
	for _, file := range []*os.File{s.db.File.File, s.file.File} {
		must(t, unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_DONTNEED))
	}
	before := cachedBytes(t, s)
	if before > data {
		t.Skip("the temporary directory is in RAM")
	}
	if read, err := scrub(s, 1<<20, nil); read != data || err != nil || cachedBytes(t, s) > before+data/20 {
		t.Errorf("after %d bytes, the cache has grown from %d to %d: %v", read, before, cachedBytes(t, s), err)
	}
}
