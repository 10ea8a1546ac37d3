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
	Failed  bool      // the last run has failed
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
		_, err = os.Lstat(filepath.Join(failuresDir, name+".failed"))
		failed := err == nil
		if timer.Name == "" || (failed && !timer.Failed) {
			timer = BackupTimer{Name: name, Enabled: link.ModTime(), Failed: failed}
		}
	}
	return timer
}
