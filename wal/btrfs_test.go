package wal

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"holdfast/protocol"
	"holdfast/test/tier"
)

// Another program fills a btrfs. The store still takes commits, restarts and frees its space.
func TestReserveOnBtrfs(t *testing.T) {
	tier.Long(t)
	mkfs := tier.Program(t, "mkfs.btrfs", "/sbin/mkfs.btrfs")
	image, mounted := filepath.Join(ramFolder(t), "image"), t.TempDir()
	must(t, os.WriteFile(image, nil, 0o600))
	must(t, os.Truncate(image, 256<<20))
	for _, command := range [][]string{{mkfs, "-q", image}, {"mount", "-o", "loop", image, mounted}} {
		if out, err := exec.Command(command[0], command[1:]...).CombinedOutput(); err != nil {
			t.Skipf("NOT TESTED without root and btrfs in the kernel: %v: %s", err, out)
		}
	}
	t.Cleanup(func() { syscall.Unmount(mounted, syscall.MNT_DETACH) })
	d, s := sparing(t, filepath.Join(mounted, "store"))
	if warning := s.Warning(); warning != "" {
		t.Error(warning)
	}
	grow(t, s, 16, largeEntry)
	grow(t, s, 4, smallEntry)
	other, err := os.Create(filepath.Join(mounted, "other"))
	must(t, err)
	defer other.Close()
	for range 3 { // btrfs finds more space after a sync
		for err = nil; err == nil; {
			_, err = other.Write(noise[:64<<10])
		}
		_ = other.Sync()
	}
	for range 2 {
		for range 600 {
			commit(t, s, &protocol.Write{Entries: grown(s.Last()+1, 1, 500)})
		}
		commit(t, s, &protocol.Write{Entries: grown(s.Last()+1, 1, 64<<10)}, checkpointAt(1, nil, pair("k", "v")))
		d.abandon()
		d = openDir(t, d.path, Options{SpareBytes: 1 << 20})
		s = openStoreIn(t, d)
	}
	purge(t, s, 1)
	grow(t, s, 4, largeEntry)
	grow(t, s, 4, smallEntry)
	must(t, readable(s))
}
