package wal

import (
	"math"

	"holdfast/protocol"
)

// EachEntry calls fn for every entry from lo up to but not including hi that the store still
// has, also at or below the horizon, in ascending order. fn's error ends it.
func (s *Store) EachEntry(lo, hi uint64, fn func(*protocol.Entry) error) error {
	return s.Indices(lo, hi, func(index uint64) error {
		var entry protocol.Entry
		err := s.View(func(r *Reader) (err error) {
			entry, _, err = r.entry(index, math.MaxInt)
			return err
		})
		if err != nil {
			return err
		}
		return fn(&entry)
	})
}
