package unit

import (
	"os"
	"path/filepath"
	"testing"
)

func TestEachBackupTimerHasItsOwnFailure(t *testing.T) {
	dir := t.TempDir()
	for _, step := range []struct {
		file, name string
		failed     bool
	}{
		{"holdfast-backup.failed", "", false},
		{"holdfast-backup-dir.timer", "holdfast-backup-dir", false},
		{"holdfast-backup.timer", "holdfast-backup", true},
		{"holdfast-backup-dir.failed", "holdfast-backup-dir", true},
	} {
		if err := os.WriteFile(filepath.Join(dir, step.file), nil, 0o644); err != nil {
			t.Fatal(err)
		}
		if got := readBackupTimer(dir, dir); got.Name != step.name || got.Failed.IsZero() == step.failed {
			t.Errorf("got %+v after %+v", got, step)
		}
	}
}
