package statusbuilder

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"holdfast/wal"
)

var (
	quiet = slog.New(slog.DiscardHandler)
	noon  = time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)
)

func TestTheLatestTimeCountsUnlessAClockIsAhead(t *testing.T) {
	r, nextYear := openLastBackup([]string{filepath.Join(t.TempDir(), lastBackupFile)}, quiet), noon.AddDate(1, 0, 0)
	for _, step := range []struct {
		what          string
		at, now, want time.Time
	}{
		{"a member knows no backup", time.Time{}, noon, time.Time{}},
		{"the first backup", noon, noon, noon},
		{"an older one", noon.Add(-time.Hour), noon, noon},
		{"another member's clock is ahead", nextYear, noon, noon},
		{"this clock is in 1970", noon.Add(-time.Hour), time.Unix(60, 0), noon},
		{"this clock is ahead", nextYear, nextYear, nextYear},
		{"this clock was corrected", noon.Add(time.Hour), noon.Add(time.Hour), noon.Add(time.Hour)},
	} {
		if r.Note(step.at, step.now); !r.Last().Equal(step.want) {
			t.Fatalf("%s: %v, want %v", step.what, r.Last(), step.want)
		}
	}
}

func TestTheFileIsWrittenOnceAllowedAndDoesNotMakeTheDirectoryForeign(t *testing.T) {
	dir := t.TempDir()
	r := openLastBackup([]string{filepath.Join(dir, lastBackupFile)}, quiet)
	r.Note(noon, noon)
	r.Save()
	if names, _ := os.ReadDir(dir); len(names) > 0 {
		t.Fatalf("the previous release would find %v", names)
	}
	if err := os.WriteFile(filepath.Join(dir, lastBackupFile), []byte("corrupt, and longer than any time"), 0o600); err != nil {
		t.Fatal(err)
	}
	if last := openLastBackup([]string{filepath.Join(dir, lastBackupFile)}, quiet).Last(); !last.IsZero() {
		t.Errorf("a corrupt file gives %v", last)
	}
	r.AllowFile()
	r.Save()
	if last := openLastBackup([]string{filepath.Join(dir, lastBackupFile)}, quiet).Last(); !last.Equal(noon) {
		t.Errorf("after a restart: %v", last)
	}
	opened, err := wal.OpenDir(dir, wal.Owner{Cluster: "c", Member: "m"}, wal.Options{})
	if err != nil {
		t.Fatal(err)
	}
	opened.Close()
}
