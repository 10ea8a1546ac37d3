package unit

import (
	"os"
	"path/filepath"
	"time"
)

const (
	// enabledTimers has a link for each timer that `systemctl enable` has turned on.
	enabledTimers = "/etc/systemd/system/timers.target.wants/"
	// failedBackups has the file NAME.failed from a failure of a backup unit until its next success.
	failedBackups = "/var/lib/"
)

// BackupTimer is the state of a machine's nightly backup. It is zero if no timer is on.
type BackupTimer struct {
	Name    string    // of the timer and its service, without the suffix
	Enabled time.Time // by the machine's clock at that time
	Failed  time.Time // of the last run, by the same clock; zero unless that run has failed
}

// ReadBackupTimer reads only files, because the node's sandbox may have no way to ask systemd. If both timers are on,
// it prefers one whose backup has failed.
func ReadBackupTimer() BackupTimer { return readBackupTimer(enabledTimers, failedBackups) }

func readBackupTimer(timersDir, failuresDir string) (timer BackupTimer) {
	for _, name := range []string{"holdfast-backup-dir", "holdfast-backup"} {
		link, err := os.Lstat(filepath.Join(timersDir, name+".timer"))
		if err != nil {
			continue
		}
		var failed time.Time
		if mark, err := os.Lstat(filepath.Join(failuresDir, name+".failed")); err == nil {
			failed = mark.ModTime()
		}
		if timer.Name == "" || (!failed.IsZero() && timer.Failed.IsZero()) {
			timer = BackupTimer{Name: name, Enabled: link.ModTime(), Failed: failed}
		}
	}
	return timer
}
