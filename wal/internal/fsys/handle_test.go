package fsys

import (
	"os"
	"path/filepath"
	"testing"
)

// bbolt opens, locks and maps a file before the store can watch it.
func TestARemovalBeforeTheWatchIsNoticed(t *testing.T) {
	file, err := os.Create(filepath.Join(t.TempDir(), "store"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if err := os.Remove(file.Name()); err != nil {
		t.Fatal(err)
	}
	h := Watch(file)
	if named, err := h.Check(0); named || err != nil || h.InPlace() {
		t.Errorf("named: %v, error: %v, in place: %v", named, err, h.InPlace())
	}
}
