//go:build !arm

package wal

import (
	"errors"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"testing"

	"holdfast/test/testdisk"
)

func TestACopiedStoreSurvivesAPowerCutOnceItIsOpen(t *testing.T) {
	original, store := newStore(t)
	commit(t, store, founded())
	last := store.Last()
	must(t, errors.Join(store.Close(), original.Close()))
	fixture, disk := newPowerFixture(t), testdisk.New()
	mount, err := disk.Mount()
	if err != nil {
		t.Skipf("NOT TESTED on this machine: %v", err)
	}
	const copyStore = `mkdir -p "$1" && cp -r "$0/." "$1"` // this process serves the disk, so another one must use it
	out, err := exec.Command("sh", "-c", copyStore, original.path, disk.Path(storeFolder)).CombinedOutput()
	if err == nil {
		out, err = fixture.command(disk.Path(), 0, 0, 0).CombinedOutput()
	}
	err = errors.Join(err, mount.Unmount())
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	cut := disk.Cut()
	cut.Advance(disk.Length())
	for draw := range uint64(10) {
		image := t.TempDir()
		must(t, cut.Lay(rand.New(rand.NewPCG(1, draw)), image))
		found := openStoreIn(t, openDir(t, filepath.Join(image, storeFolder), Options{}))
		if found.Last() != last {
			t.Fatalf("draw %d: the log ends at %d, want %d; not durable: %s", draw, found.Last(), last, cut.Pending())
		}
	}
}
