package statusbuilder

import (
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/node/config"
)

// lastBackupFile is among the names that package wal accepts in a store's directory.
const lastBackupFile = "last-backup"

// clockSlack is how far another member's clock may be ahead.
const clockSlack = 10 * time.Minute

// lastBackup is the time of the last backup. It is safe for concurrent use, and only Save waits for the disk.
//
// The time is for operators only. It is not in the log: members report it to each other, and each keeps the
// latest in the files of lastBackupFiles. A file that is lost or unreadable means that no backup is known.
type lastBackup struct {
	paths  []string
	logger *slog.Logger
	last   atomic.Int64 // Unix seconds; 0: none
	stored atomic.Bool  // Save may write

	saving sync.Mutex
	saved  int64
}

// lastBackupFiles returns the files in which a member keeps the time. A boot erases a RAM disk, so such a member
// also keeps the time beside its record.
func lastBackupFiles(cfg *config.Config) (paths []string) {
	if record := cfg.RecordFile(); record != "" && cfg.StoreInMemory() {
		paths = append(paths, record+"."+lastBackupFile)
	}
	return append(paths, filepath.Join(cfg.Store, lastBackupFile))
}

// openLastBackup takes the latest time in some files. Save brings the others up to date.
func openLastBackup(paths []string, logger *slog.Logger) *lastBackup {
	times := make([]int64, len(paths))
	for i, path := range paths {
		text, _ := os.ReadFile(path) // there may be none
		if at, err := time.Parse(time.RFC3339, strings.TrimSpace(string(text))); err == nil {
			times[i] = at.Unix()
		}
	}
	r := &lastBackup{paths: paths, logger: logger, saved: slices.Min(times)}
	r.last.Store(slices.Max(times))
	return r
}

// Last returns the time of the last backup, or zero.
func (r *lastBackup) Last() time.Time {
	if last := r.last.Load(); last > 0 {
		return time.Unix(last, 0).UTC()
	}
	return time.Time{}
}

// Note takes the time of a backup if it is the latest. A time in the future comes from a wrong clock,
// and must not hide the age of later backups: Note ignores such a time, and replaces it if the record has one.
func (r *lastBackup) Note(at, now time.Time) {
	noted, limit := at.Unix(), now.Add(clockSlack).Unix()
	for noted > 0 && noted <= limit {
		last := r.last.Load()
		if noted <= last && last <= limit || r.last.CompareAndSwap(last, noted) {
			return
		}
	}
}

// AllowFile lets Save write. Call it once no earlier release can open the directory, because such a release
// does not know the file.
func (r *lastBackup) AllowFile() { r.stored.Store(true) }

// Save writes the time if it has changed. It logs a failure, and tries again with the next time.
func (r *lastBackup) Save() {
	r.saving.Lock()
	defer r.saving.Unlock()
	last := r.last.Load()
	if last == r.saved || !r.stored.Load() {
		return
	}
	r.saved = last
	for _, path := range r.paths {
		if err := overwrite(path, time.Unix(last, 0).UTC().Format(time.RFC3339)+"\n"); err != nil {
			r.logger.Warn("cannot store the time of the last backup", "error", err)
		}
	}
}

// overwrite does not truncate first, so it needs no free space. A crash leaves the old text or the new one, if both
// have the same length.
func overwrite(path, text string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := f.WriteString(text); err != nil {
		return err
	}
	if err := f.Truncate(int64(len(text))); err != nil {
		return err
	}
	return f.Sync()
}
