package repair

import (
	"errors"
	"fmt"

	"holdfast/protocol"
	"holdfast/replication"
	"holdfast/wal"
)

// This file is for those that need whole entries: Raft, snapshot transfers and backups.

// Tried reports whether an entry has holes that a pass has failed to fill.
func (r *Repairer) Tried(index uint64) bool {
	e := r.entries[index]
	return e != nil && e.tried
}

// Hopeless reports whether, in addition, all members have responded or were awaited for some seconds.
func (r *Repairer) Hopeless(index uint64) bool {
	e := r.entries[index]
	return e != nil && e.hopeless(r.cfg.Ticks.Now())
}

// MayOmit reports whether a backup that ends at the index last may leave out the holes of an entry,
// because none of its messages needs them. It returns an error if that will never be so.
func (r *Repairer) MayOmit(index, last uint64) (bool, error) {
	r.list() // the backup may just have found another hole in that entry
	switch e := r.entries[index]; {
	case e == nil || e.step != unused:
		return false, nil
	case e.unusedAt <= last:
	case max(r.lostAt, r.cfg.Machine.Losses().Index) > last:
		return false, errors.New("corrupt messages were declared lost during the backup; `holdfast status` names them; run the backup again")
	case e.needed || e.ahead || e.obstacle != nil || len(e.absent) > 0: // the leader may have moved a message since
		return false, fmt.Errorf("log entry %d is corrupt, and may have held a message when the backup began; run the backup again", index)
	}
	return true, nil
}

// Log is a store as Raft reads it. A leader waits for the repair of an entry that a follower needs. If
// none comes, the log begins after that entry, so that the follower gets a snapshot.
type Log struct {
	replication.Log
	// Repairer must be set before the first entry at or below the checkpoint is read.
	Repairer *Repairer
	first    uint64
}

// First implements replication.Log.
func (l *Log) First() uint64 { return max(l.Log.First(), l.first) }

// Entries implements replication.Log. It does not read a known hole again, which may take a bad disk long.
func (l *Log) Entries(lo, hi uint64, maxBytes int) ([]protocol.Entry, error) {
	if l.Repairer == nil || l.Repairer.entries[lo] == nil {
		entries, err := l.Log.Entries(lo, hi, maxBytes)
		if _, hole := errors.AsType[*wal.HoleError](err); !hole {
			return entries, err
		}
	} else if l.Repairer.Hopeless(lo) {
		l.first = lo + 1
	}
	return nil, replication.ErrRepairing
}
