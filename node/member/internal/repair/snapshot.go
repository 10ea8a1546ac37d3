package repair

import (
	"errors"
	"fmt"

	"holdfast/wal"
)

// maxRescuedBytes bounds the result of Rescue. One hole may exceed it.
const maxRescuedBytes = 16 << 20

// Rescue returns bytes that a store has for the holes of the snapshot that replaces it. Both have the
// same entries up to the index common. The result is empty only if there are no such bytes, or with an error.
func Rescue(store Store, holes []wal.Hole, common uint64) (rescued []wal.Part, err error) {
	bytes := 0
	for _, h := range holes {
		if h.Index > common || bytes >= maxRescuedBytes {
			break
		}
		parts, err := store.Intact(h)
		if err != nil && !errors.Is(err, wal.ErrNotPresent) {
			return rescued, err
		}
		for _, p := range parts {
			rescued, bytes = append(rescued, p), bytes+len(p.Data)
		}
	}
	return rescued, nil
}

// Installed reports that the store has just been made from a snapshot, and stores the result of Rescue.
// It must come before the first frame, so that this member never denies having these bytes.
func (r *Repairer) Installed(rescued []wal.Part) {
	if err := r.cfg.Store.Repair(rescued); err != nil && !errors.Is(err, wal.ErrDiskFull) { // the quarantine has them too
		r.cfg.Host.StoreFailed(fmt.Errorf("fill the holes of a snapshot: %w", err))
	}
	r.list()
	for _, e := range r.open {
		e.inherited = true
	}
}
