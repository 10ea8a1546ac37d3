package machine

import (
	"maps"
	"slices"
)

// From feature.Erasures on, a delete may ask for an erasure. The delete removes the message as usual, and marks its entry.
// The leader later moves the live messages of the marked entries (BeginErasure), and checkpoints then drop these entries.

// Erasures returns the number of the last erasure, and the last entry that has had erased bytes. Both are 0 without one.
func (m *Machine) Erasures() (count, highestEntry uint64) {
	return m.erasures.Count(), m.erasures.Highest()
}

// MarkedEntries bounds the number of live entries that have erased bytes.
func (m *Machine) MarkedEntries() int { return m.erasures.Len() }

// SweepErasures returns the number up to which all erasures have only dead entries. It visits all marked entries.
func (m *Machine) SweepErasures() (dead uint64) { return m.erasures.Sweep(m.isLive) }

// BeginErasure begins a log compaction of the live entries that have erased bytes. It returns nil if there are none.
func (m *Machine) BeginErasure() *Rewrite {
	if m.SweepErasures() == m.erasures.Count() {
		return nil
	}
	return &Rewrite{isSparse: m.erasures.IsMarked, streams: slices.Sorted(maps.Keys(m.byID))}
}

// isLive is true for an entry that must stay. It does not wait for the deferred work of a purge, and may be true until then.
func (m *Machine) isLive(entry uint64) bool {
	return m.space.Live(entry)+m.outboxes.Pins(entry) > 0
}
