package unit

import (
	"os"
	"time"
)

const (
	// enabledTimers has a link for each timer that `systemctl enable` has turned on.
	enabledTimers = "/etc/systemd/system/timers.target.wants/"
	// backupFailedFile exists from a failure of a backup unit until its next success.
	backupFailedFile = "/var/lib/holdfast-backup.failed"
)

// BackupTimer is the state of a machine's nightly backup. It is zero if no timer is on.
type BackupTimer struct {
	Name    string    // of the timer and its service, without the suffix
	Enabled time.Time // by the machine's clock at that time
	Failed  bool      // the last run has failed
}

// ReadBackupTimer reads only files, because the node's sandbox may have no way to ask systemd.
func ReadBackupTimer() BackupTimer {
	for _, name := range []string{"holdfast-backup-dir", "holdfast-backup"} {
		link, err := os.Lstat(enabledTimers + name + ".timer")
		if err != nil {
			continue
		}
		_, err = os.Lstat(backupFailedFile)
		return BackupTimer{Name: name, Enabled: link.ModTime(), Failed: err == nil}
	}
	return BackupTimer{}
}
