package fsys

import (
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestFreeSpaceIsCountedInFragments(t *testing.T) {
	for _, c := range []struct {
		fs   unix.Statfs_t
		want int64
	}{
		{unix.Statfs_t{Blocks: 100, Bavail: 10, Bsize: 1 << 20, Frsize: 4096}, 40960},
		{unix.Statfs_t{Blocks: 100, Bavail: 10, Bsize: 512}, 5120},
		{unix.Statfs_t{Bsize: 4096, Frsize: 4096}, UnknownSpace},
	} {
		if got := availableOf(&c.fs); got != c.want {
			t.Errorf("%+v: %d bytes, want %d", c.fs, got, c.want)
		}
	}
}

func TestCopyOnWriteIsWarnedOf(t *testing.T) {
	if text := warningFor(zfsMagic, true); !strings.Contains(text, "ZFS") || !strings.Contains(text, "store_limit_mb") {
		t.Errorf("ZFS: %q", text)
	}
	if text := warningFor(unix.BTRFS_SUPER_MAGIC, false); !strings.Contains(text, "holdfast compact") {
		t.Errorf("btrfs: %q", text)
	}
	if text := warningFor(unix.BTRFS_SUPER_MAGIC, true) + warningFor(unix.EXT4_SUPER_MAGIC, true); text != "" {
		t.Errorf("a file that is written in place: %q", text)
	}
}
