package plan

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// A restore to a wrong time is followed by a second one, which must not touch the store that was moved first.
func TestAStoreCanBeMovedAwayTwice(t *testing.T) {
	store := filepath.Join(t.TempDir(), "it's a $store")
	for range 2 {
		if err := os.MkdirAll(filepath.Join(store, "data"), 0o700); err != nil {
			t.Fatal(err)
		}
		if out, err := exec.Command("sh", "-c", moveAway(store)).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	left, _ := filepath.Glob(store + "/*")
	moved, _ := filepath.Glob(store + ".old.*/data")
	if len(left) != 0 || len(moved) != 2 {
		t.Errorf("the store has %q, and %q were moved", left, moved)
	}

	page, err := os.ReadFile("../../../../docs/operate/restore.md")
	if command := moveAway("/var/lib/holdfast"); err != nil || !strings.Contains(string(page), command) {
		t.Errorf("the manual lacks the command %s (%v)", command, err)
	}
}
