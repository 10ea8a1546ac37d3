package protocol

import (
	"strconv"
	"strings"
)

// backupFounder takes the founder's place in the founding that ends a restored log. It has a space,
// so it is no member's name, and no store is electable in that lineage (rule P12).
const backupFounder = "a backup"

// RestoredFounding returns the founding that closes a log which was restored from a backup. Index
// is that of the FOUND entry. The attempt's ID must not be zero.
func RestoredFounding(attempt Attempt, index uint64) Founding {
	return Founding{Attempt: attempt, Index: index, Voter: Voter{Name: backupFounder, Store: StoreID(attempt.ID)}}
}

// IsBackup reports whether this is the voter of a RestoredFounding, which is no member.
func (v Voter) IsBackup() bool { return v.Name == backupFounder }

// archivePrefix begins the date of an archive in the place of Loss.SetAside, so that older releases can decode
// the founding. They show that field only for an empty log. The prefix has a space, so it is in no member's name.
const archivePrefix = "archive "

func (f *Founding) setAsideText() string {
	if f.FromArchive {
		return archivePrefix + strconv.FormatInt(f.ArchiveDate, 10)
	}
	return f.Loss.SetAside
}

// takeArchiveDate reverses setAsideText in a founding that was just decoded.
func (f *Founding) takeArchiveDate() {
	digits, found := strings.CutPrefix(f.Loss.SetAside, archivePrefix)
	if !found {
		return
	}
	date, err := strconv.ParseInt(digits, 10, 64)
	if err == nil && strconv.FormatInt(date, 10) == digits {
		f.FromArchive, f.ArchiveDate, f.Loss.SetAside = true, date, ""
	}
}
