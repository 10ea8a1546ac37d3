package member

import (
	"errors"
	"os"
	"testing"

	"holdfast/wal"
)

// The disk takes a while to remove a large file, and the loop does not wait for it.
func TestDiscardRemovesNothingOnTheLoop(t *testing.T) {
	dir, err := wal.OpenDir(t.TempDir(), wal.Owner{Cluster: "c", Member: "n1"}, wal.Options{MapBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { dir.Close() })
	store, err := dir.Open()
	if err != nil {
		t.Fatal(err)
	}
	store.Close()
	path, err := dir.Quarantine("a test")
	if err != nil {
		t.Fatal(err)
	}
	m := openAlone(t, dir)
	aside, err := m.Discard("store-000001")
	if err != nil || len(aside) != 1 {
		t.Fatalf("%+v, %v", aside, err)
	}
	if _, err := os.Stat(path); err != nil {
		t.Error(err)
	}
	if err := m.Remove(aside); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the file is left: %v", err)
	}
}
