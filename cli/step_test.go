package cli

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"holdfast/protocol"
	"holdfast/wal"
)

func TestAStepTellsTheContentsOfTheDirectories(t *testing.T) {
	t.Chdir(t.TempDir())
	expect(t, "step contents store archive", 0, `{"store":"","archive_locked":false}`)
	if err := errors.Join(os.MkdirAll(filepath.Join("store", "lost+found"), 0o700), os.WriteFile("archive", nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	expect(t, "step contents store archive", 0, `{"store":"","archive_locked":true}`)
	dir, err := wal.OpenDir("store", wal.Owner{Cluster: "edge", Member: "n1"}, wal.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	expect(t, "step contents store none", 0, `"store":"other"`)
	blank, err := dir.Open()
	if err != nil {
		t.Fatal(err)
	}
	defer blank.Close()
	expect(t, "step contents store none", 0, `"store":"blank"`)
}

func TestAStepTellsTheLevelOfTheProgram(t *testing.T) {
	expect(t, "step max-level --config none.toml", 0, fmt.Sprintln(protocol.MaxLevel))
	expect(t, "step of-a-later-release --config none.toml", 0, "Usage") // deploy relies on that
}
