package protocol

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
