package findings

import (
	"time"

	"holdfast/internal/sitereport"
)

// maxBackupAge is the age at which the last backup becomes a finding.
const maxBackupAge = 2 * day

// backupAge follows the age of the last backup. The backup has only a date, and dates can be wrong. So the date
// gives the age once, and the monotonic clock continues from there. A clock that jumps forward then raises
// nothing, and one that jumps back hides an old backup for two days at most.
type backupAge struct {
	backup time.Time
	seenAt time.Duration // when this member learned of the backup
	// takenAt is the Elapsed of the backup. It is set once the date is not before the backup's.
	takenAt time.Duration
	placed  bool
}

func (b *backupAge) observe(s *Sample, add report) {
	if s.LastBackup.IsZero() {
		return
	}
	if !s.LastBackup.Equal(b.backup) {
		*b = backupAge{backup: s.LastBackup, seenAt: s.Elapsed}
	}
	// The sender's clock may be a little ahead of the log's. A backup of a century ago keeps the sums below in range.
	const slack, oldest = 10 * time.Minute, 36500 * day
	byDate := min(s.Date.Sub(b.backup), oldest)
	if !b.placed && byDate > -slack {
		b.takenAt, b.placed = s.Elapsed-byDate, true
	}
	age := s.Elapsed - b.seenAt
	if b.placed {
		age = max(age, min(s.Elapsed-b.takenAt, byDate)) // the date may have been ahead at first
	}
	if age >= maxBackupAge {
		add(Finding{Kind: OldBackup, Cause: "the last backup is " + sitereport.FormatAge(age) + " old",
			Remedy: "run `systemctl status holdfast-backup-dir holdfast-backup` on the members"},
			(s.Elapsed - age + maxBackupAge).Round(time.Minute))
	}
}
