package remote

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/wal"
)

// Without `holdfast step`, the script reads the file "current", so it must follow that file's format.
func TestTheScriptTellsTheStatesOfAStore(t *testing.T) {
	store, archive := filepath.Join(t.TempDir(), "a store"), t.TempDir()
	s, _ := localSession(t)
	expect := func(want plan.Storage) {
		t.Helper()
		if got, err := s.Storage(t.Context(), plan.Config{Store: store, ArchiveDir: archive}); err != nil || got != want {
			t.Fatalf("got %+v (%v), want %+v", got, err, want)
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
	expect(plan.Storage{Contents: plan.Contents{Store: plan.OtherFiles}})
	blank, err := dir.Open()
	check(err)
	check(blank.Close())
	check(os.MkdirAll(filepath.Join(archive, "history", "chain", "start-1"), 0o700))
	expect(plan.Storage{Contents: plan.Contents{Store: plan.BlankStore}, Archived: true})
}

func TestOnlyABaseFromAfterTheGateCountsWhateverTheClockSays(t *testing.T) {
	root := t.TempDir()
	store, archive, other := root+"/store", root+"/an archive", root+"/another archive"
	local := strings.NewReplacer("/etc/", root+"/etc/", "/run/", root+"/").Replace(storageScript) + "systemctl() { :; }\nsync() { :; }\n"
	call := func(arguments ...string) string {
		t.Helper()
		output, err := exec.Command("sh", append([]string{"-euc", local + `"$@"`, "sh"}, arguments...)...).CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %v\n%s", arguments, err, output)
		}
		return string(output)
	}
	addBase := func(dir, name string, age time.Duration) {
		t.Helper()
		path, date := filepath.Join(dir, "history", "chain", name), time.Now().Add(-age)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, nil, 0o600), os.Chtimes(path, date, date)); err != nil {
			t.Fatal(err)
		}
	}
	expect := func(dir string, since bool) {
		t.Helper()
		if got, want := storageOf(call("storage", store, dir)), (plan.Storage{Restoring: true, Archived: true, ArchivedSince: since}); got != want {
			t.Fatalf("got %+v, want %+v", got, want)
		}
	}
	addBase(archive, "start-1", -time.Hour)
	addBase(other, "start-2", -time.Hour)
	call("close_gate", archive, "srv.mount")
	expect(archive, false)
	addBase(archive, "base-10", time.Hour)
	expect(archive, true)
	call("close_gate", archive)
	expect(archive, true)

	expect(other, false) // the operator has changed archive.dir between two runs
	call("close_gate", other)
	expect(other, false)
	addBase(other, "base-20", time.Hour)
	expect(other, true)
}
