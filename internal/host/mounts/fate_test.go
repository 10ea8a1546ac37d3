package mounts

import (
	"os"
	"path/filepath"
	"testing"

	"holdfast/internal/host/mounts/fate"
)

func TestTemporaryDirectoriesAndRAMDisksDoNotLast(t *testing.T) {
	for path, want := range map[string]fate.Fate{"/var/tmp/a/store": fate.Private, "/tmp": fate.Private, "/dev/shm/a": fate.InMemory, "/tmpfiles/a": fate.Lasts} {
		if got, reason := FateOf(path); got != want {
			t.Errorf("%s gives %q: %s", path, got, reason)
		}
	}
}

func TestAMountThatNoListHasMayNotReturn(t *testing.T) {
	root := t.TempDir()
	defer func(table, units string) { Table, Units = table, units }(Table, Units)
	Table, Units = filepath.Join(root, "fstab"), filepath.Join(root, "*.mount")
	if err := os.WriteFile(Table, []byte("UUID=1 /d/in\\040table/ ext4 nofail\n/d/hand/x /d/hand/bound none bind\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	const table = `1 0 8:1 /@ / rw - btrfs /dev/sda1 rw
2 1 8:2 / /d/in\040table rw shared:1 - ext4 /dev/sda2 rw
3 1 8:3 / /d/hand rw - ext4 /dev/sda3 rw
4 3 8:3 /x /d/hand/bound rw - ext4 /dev/sda3 rw
5 1 8:1 /@/var/d /d/bound rw - btrfs /dev/sda1 rw
6 1 8:1 /@/d/itself /d/itself rw - btrfs /dev/sda1 rw
7 1 0:7 / /d/pool rw - zfs pool rw
8 1 0:8 / /d/auto rw - autofs auto.misc rw
9 8 0:9 / /d/auto/nas rw - nfs nas:/x rw
10 1 8:4 / /d/var rw - ext4 /dev/sda4 rw
11 10 8:5 / /d/var/lib/hand rw - ext4 /dev/sda5 rw
`
	for want, dirs := range map[fate.Fate][]string{
		fate.Lasts:   {"handy", "in table/a", "itself/a", "pool/a", "auto/nas/a", "var/lib/a"},
		fate.Unknown: {"hand", "hand/a", "hand/bound/a", "bound/a", "var/lib/hand"},
	} {
		for _, dir := range dirs {
			if got, reason := fateOfDisk("/d/"+dir, table, "/d/var/lib"); got != want {
				t.Errorf("%s gives %q, want %q: %s", dir, got, want, reason)
			}
		}
	}
}
