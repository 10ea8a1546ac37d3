package wal

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"holdfast/protocol"
	"holdfast/test/tier"
)

// The tests here are about what holes in a file mean for the room that it has.

// smallDisk is a folder for a store on a file system of this size ("64m"), and a function
// by which another program takes the rest of it, until what that returns is called.
func smallDisk(t *testing.T, size string) (folder string, fill func() (remove func())) {
	t.Helper()
	mounted := t.TempDir()
	if err := syscall.Mount("none", mounted, "tmpfs", 0, "size="+size); err != nil {
		t.Skipf("only root can mount tmpfs: %v", err)
	}
	t.Cleanup(func() { syscall.Unmount(mounted, syscall.MNT_DETACH) })
	return filepath.Join(mounted, "store"), func() func() {
		other, err := os.Create(filepath.Join(mounted, "other"))
		if err != nil {
			t.Fatal(err)
		}
		for piece := make([]byte, 64<<10); err == nil; {
			_, err = other.Write(piece)
		}
		return func() {
			other.Close()
			os.Remove(other.Name())
		}
	}
}

// trimmedIn leaves a store in a folder that was filled, trimmed and closed.
func trimmedIn(t *testing.T, folder string, fill func(s *Store)) {
	t.Helper()
	d := openDir(t, folder, Options{SpareBytes: 4 << 20})
	s := openStoreIn(t, d)
	commit(t, s, founded())
	fill(s)
	trim(t, s)
	s.Close()
	d.Close()
}

// limitedIn opens such a store with a size limit.
func limitedIn(t *testing.T, folder string, limit int64) *Store {
	t.Helper()
	return openStoreIn(t, openDir(t, folder, Options{SpareBytes: 4 << 20, MaxBytes: limit}))
}

// TestTrimAfterAFullDisk: a start on a full disk does not hide what is free later.
func TestTrimAfterAFullDisk(t *testing.T) {
	tier.Long(t)
	inBothFiles(t, func(t *testing.T, entry int) {
		folder, fill := smallDisk(t, "128m")
		d, s := sparing(t, folder)
		grow(t, s, 48, entry)
		purge(t, s, 1)
		trim(t, s)
		remove := fill()
		s.Close()
		s = openStoreIn(t, d)
		remove()
		for range 2 {
			grow(t, s, 40, entry)
			purge(t, s, 1)
			trimToLittle(t, s)
		}
	})
}

// TestRoomOfAReopenedStore: holes are no room on a disk that is full.
func TestRoomOfAReopenedStore(t *testing.T) {
	tier.Long(t)
	inBothFiles(t, func(t *testing.T, entry int) {
		folder, fill := smallDisk(t, "128m")
		d, s := sparing(t, folder)
		grow(t, s, 90, entry)
		purge(t, s, 1)
		trim(t, s)
		s.Close()
		s = openStoreIn(t, d)
		if room := s.Room(); room > 128<<20 {
			t.Errorf("room for %d bytes on a disk of 128 MiB", room)
		}
		defer fill()()
		for room := s.Room(); s.Room() > s.Reserve(); {
			if err := s.Commit(&protocol.Write{Entries: batches(s.Last()+1, 1, 1, 64<<10)}); err != nil {
				t.Fatalf("there was room for %d bytes: %v", room, err)
			}
		}
	})
}

// growFull adds entries of one size until there is no room, and returns how many bytes they have.
func growFull(t *testing.T, s *Store, entry int) (added int) {
	t.Helper()
	for count := largeEntry / entry; ; added += count * entry {
		err := s.Commit(&protocol.Write{Entries: grown(s.Last()+1, count, entry)})
		if errors.Is(err, ErrDiskFull) {
			return added
		}
		must(t, err)
	}
}

// Another program takes all of the disk that a store gave back. The reserve is there all the same,
// for entries of any size, also after a restart.
func TestReserveOfATrimmedStore(t *testing.T) {
	tier.Long(t)
	inBothFiles(t, func(t *testing.T, entry int) {
		for _, restarted := range []bool{false, true} {
			folder, fill := smallDisk(t, "128m")
			d, s := sparing(t, folder)
			grow(t, s, 90, entry)
			purge(t, s, uint64(10<<20/entry))
			trim(t, s)
			if room := s.Room(); room < 80<<20 {
				t.Errorf("room for %d bytes after a purge", room)
			}
			defer fill()()
			if room, reserve := s.Room(), s.Reserve(); room < reserve {
				t.Errorf("room for %d bytes on a full disk, with a reserve of %d", room, reserve)
			}
			if restarted {
				s.Close()
				s = openStoreIn(t, d)
			}
			for range s.Reserve() * 2 / 3 / (80 << 10) {
				commit(t, s, &protocol.Write{Entries: grown(s.Last()+1, 1, 64<<10)})
				commit(t, s, &protocol.Write{Entries: grown(s.Last()+1, 1, smallEntry)})
			}
			purge(t, s, 1)
			must(t, readable(s))
		}
	})
}

// A store within its size limit gives nothing back. Holes from before it had a limit are room only
// within the limit.
func TestLimitedStoreKeepsItsFile(t *testing.T) {
	tier.Long(t)
	inBothFiles(t, func(t *testing.T, entry int) {
		const limit = 48 << 20
		path := ramFolder(t)
		trimmedIn(t, path, func(s *Store) {
			grow(t, s, 64, entry)
			purge(t, s, 1)
		})
		s := limitedIn(t, path, limit)
		if room, size := s.Room(), s.Size(); room < limit*8/10 || room > limit || size > limit/2 {
			t.Errorf("room for %d bytes beside %d after a purge", room, size)
		}
		for range 2 {
			if added := growFull(t, s, entry); added < limit*3/4 {
				t.Errorf("%d bytes fit", added)
			}
			trim(t, s)
			if size := s.Size(); size > limit+1<<20 {
				t.Errorf("%d bytes with a limit of %d", size, limit)
			}
			purge(t, s, 1)
			trim(t, s)
			if size := s.Size(); size < limit*3/4 {
				t.Errorf("%d bytes are left of %d", size, limit)
			}
		}
	})
}

// ramfs has no size, no direct I/O, no allocation in advance and no holes.
func TestFileSystemOfUnknownSize(t *testing.T) {
	folder := t.TempDir()
	if err := syscall.Mount("none", folder, "ramfs", 0, ""); err != nil {
		t.Skipf("only root can mount ramfs: %v", err)
	}
	t.Cleanup(func() { syscall.Unmount(folder, 0) })
	d, s := sparing(t, folder)
	var size int64
	for round := range 3 {
		grow(t, s, 12, largeEntry)
		grow(t, s, 4, smallEntry)
		must(t, s.Abandon())
		s = openStoreIn(t, d)
		must(t, readable(s))
		purge(t, s, 1)
		trim(t, s)
		if round == 1 {
			size = blocksOf(t, s)
		}
	}
	if now := blocksOf(t, s); now > size+size/4 {
		t.Errorf("the files grew from %d to %d bytes", size, now)
	}
	if room, reserve := s.Room(), s.Reserve(); room < 2*reserve {
		t.Errorf("room for %d bytes, %d are kept in reserve", room, reserve)
	}
	must(t, stageIn(t, d).Expect(1<<30))
}
