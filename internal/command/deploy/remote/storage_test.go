package remote

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"holdfast/internal/command/deploy/plan"
	"holdfast/wal"
)

// The script reads the file "current" without the program, so it must follow that file's format.
func TestTheScriptTellsTheStatesOfAStore(t *testing.T) {
	store, archive := filepath.Join(t.TempDir(), "a store"), t.TempDir()
	expect := func(want plan.Storage) {
		t.Helper()
		output, err := exec.Command("sh", "-euc", storageScript+`gate=$0/none; storage "$@"`, archive, store, archive).CombinedOutput()
		if got := storageOf(string(output)); err != nil || got != want {
			t.Fatalf("got %+v (%v), want %+v:\n%s", got, err, want, output)
		}
	}
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	expect(plan.Storage{})
	check(os.MkdirAll(filepath.Join(store, "lost+found"), 0o700))
	expect(plan.Storage{})
	dir, err := wal.OpenDir(store, wal.Owner{Cluster: "edge", Member: "n1"}, wal.Options{})
	check(err)
	defer dir.Close()
	expect(plan.Storage{Store: plan.OtherFiles})
	blank, err := dir.Open()
	check(err)
	check(blank.Close())
	check(os.MkdirAll(filepath.Join(archive, "history", "chain", "start-1"), 0o700))
	expect(plan.Storage{Store: plan.BlankStore, Archived: true})
}
