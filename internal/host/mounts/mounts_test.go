package mounts

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestDirectoryBelowAMissingMountIsFound(t *testing.T) {
	root := t.TempDir()
	defer func(table, units string) { Table, Units = table, units }(Table, Units)
	Table, Units = filepath.Join(root, "fstab"), filepath.Join(root, "*.mount")
	for name, text := range map[string]string{
		"fstab":     "#x ROOT/old ext4\nUUID=1 / ext4 defaults\nproc /proc proc defaults\n/dev/sda1 ROOT/usb\\040stick/ ext4 nofail 0 2\nROOT ROOT none bind\n",
		"sd.mount":  "[Mount]\nWhat=/dev/sdb1\nWhere=ROOT/media/sd\n",
		"nas.mount": "[Mount]\nWhat=nas:/x\nWhere=ROOT/nas\n",
	} {
		if err := os.WriteFile(filepath.Join(root, name), []byte(strings.ReplaceAll(text, "ROOT", root)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink("nas/holdfast", filepath.Join(root, "link")); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink("var/media", filepath.Join(root, "media")); err != nil {
		t.Fatal(err)
	}
	for dir, isMissing := range map[string]bool{"var/media/sd/a": true,
		"usb stick": true, "usb stick/a": true, "nas/a": true, "link/a": true, "nas2": false, "old": false} {
		if err := Check(filepath.Join(root, dir)); (err != nil) != isMissing {
			t.Errorf("%s gives %v", dir, err)
		}
	}
	if err := Check("/proc/self"); err != nil || Of("/proc/none/a") != "/proc" {
		t.Errorf("/proc gives %v and %q", err, Of("/proc/none/a"))
	}
}
