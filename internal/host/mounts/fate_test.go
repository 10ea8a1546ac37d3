package mounts

import (
	"os"
	"path/filepath"
	"testing"
)

func TestTemporaryDirectoriesAndRAMDisksDoNotLast(t *testing.T) {
	for path, want := range map[string]Fate{"/var/tmp/a/store": Private, "/tmp": Private, "/dev/shm/a": InMemory, "/tmpfiles/a": Lasts} {
		if got, reason := FateOf(path); got != want {
			t.Errorf("%s gives %q: %s", path, got, reason)
		}
	}
}

func TestOnlyAMountThatNoBootRepeatsIsUnlisted(t *testing.T) {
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
10 1 8:4 / /d/early rw - ext4 /dev/sda4 rw
11 1 8:5 / /d/generated rw - ext4 /dev/sda5 rw
12 1 8:6 / /d/transient rw - ext4 /dev/sda6 rw
13 1 8:7 / /d/deleted rw - ext4 /dev/sda7 rw
14 1 8:8 / /d/silent rw - ext4 /dev/sda8 rw
`
	show := func(unit string) map[string]string {
		const active = "ActiveState=active\nActiveEnterTimestampMonotonic="
		text, ok := map[string]string{
			"sysinit.target": active + "100",
			"/d/early":       active + "0",
			"/d/generated":   active + "200\nFragmentPath=/run/systemd/generator.late/d-generated.mount",
			"/d/transient":   active + "200\nFragmentPath=/run/systemd/transient/d-transient.mount",
			"/d/deleted":     active + "50\nFragmentPath=/run/systemd/generator/d-deleted.mount\nSourcePath=" + Table,
			"/d/silent":      "",
		}[unit]
		if !ok {
			text = active + "200"
		}
		return settingsOf(text)
	}
	for want, dirs := range map[Fate][]string{
		Lasts:    {"handy", "in table/a", "itself/a", "pool/a", "auto/nas/a", "early/a", "generated"},
		Unlisted: {"hand", "hand/a", "hand/bound/a", "bound/a", "transient/a", "deleted/a"},
		Unknown:  {"silent/a"},
	} {
		for _, dir := range dirs {
			if got, reason := fateOfDisk("/d/"+dir, table, show); got != want {
				t.Errorf("%s gives %q, want %q: %s", dir, got, want, reason)
			}
		}
	}
}
