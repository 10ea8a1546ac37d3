package wal

import (
	"errors"
	"fmt"

	"holdfast/wal/internal/fsys"
	"holdfast/wal/internal/seal"
)

// rekey replaces the current store, which is open and has another key than Keys.Current, by one with
// that key. This turns encryption on or off, or rotates the key. It closes the store. As in a
// compaction, a crash leaves the old store or the new one.
func (d *Dir) rekey(old *Store) error {
	defer old.Abandon()
	from, to := old.key.ID().String(), d.opt.Keys.Current.ID()
	st := old.states.Load().durable
	bytes := st.bytes() + int64(st.head.Log.Count+st.head.Pairs.Count)*seal.Overhead
	need := bytes + bytes/8 + smallestReserve
	err := ErrDiskFull
	if fsys.Available(d.lock) >= need {
		err = d.copyOver(old, nil, func(done, total int64) {
			if d.opt.Rekeying != nil {
				d.opt.Rekeying(from, to, done, total)
			}
		})
	}
	if err == nil {
		err = d.opt.disk.SyncDir(d.path) // so that a power loss does not bring the old files back
	}
	if errors.Is(err, ErrDiskFull) {
		return fmt.Errorf("change the encryption of store %s: it needs %d MiB of free space for a second copy; the store is unchanged, and the node still starts with its earlier configuration: %w",
			old.path, mebibytes(need), err)
	}
	if err != nil {
		return fmt.Errorf("change the encryption of store %s: %w", old.path, err)
	}
	return nil
}
