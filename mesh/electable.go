package mesh

import (
	"cmp"
	"strings"
)

// electable returns a store of the view that could win an election, or nil (rule P5).
//
// It applies exactly the election rule of the replication core. A candidate holds a lineage, is not
// frozen, and is a voter in the newest configuration of its own log. It needs the votes of a majority of
// that configuration. A voter counts if it is listed with its current store, holds the same lineage, is
// not frozen, and has no newer log than the candidate. Each candidate is judged by its own configuration,
// because those may differ.
//
// With a looser rule, a cluster could wait for an election that never comes. With a stricter rule, a
// founding could freeze voters that can still win an election.
func electable(view []*Status, off switches) *Status {
	for _, s := range view {
		if s.Blank() {
			continue
		}
		if off.exact != weakOff {
			if intact(view, s, off.exact) {
				return s
			}
			continue
		}
		if canWin(view, s) {
			return s
		}
	}
	return nil
}

// canWin reports whether a store that holds a lineage could win an election.
func canWin(view []*Status, s *Status) bool {
	return !s.Frozen() && s.Configuration.Contains(s.Voter()) && votes(view, s) >= s.Configuration.Majority()
}

// votes counts the votes that the candidate could collect, its own included.
func votes(view []*Status, candidate *Status) int {
	count := 0
	for _, s := range view {
		if s.Lineage == candidate.Lineage && !s.Frozen() && candidate.Configuration.Contains(s.Voter()) &&
			candidate.compareLogs(s) >= 0 {
			count++
		}
	}
	return count
}

// intact is a weaker rule than canWin. The explorer uses it to show that the exact rule is needed.
func intact(view []*Status, holder *Status, how weak) bool {
	present := 0
	for _, s := range view {
		lost := !holder.Configuration.Contains(s.Voter()) || how == countAbove && s.Promise.Epoch > holder.Epoch
		if !lost {
			present++
		}
	}
	return present >= holder.Configuration.Majority()
}

// best returns the survivor that may found a lineage. Survivors rank by founding epoch, then by the term
// and index of the last entry, then by name. Bumps do not count, because an uncommitted bump would outrank
// acknowledged entries.
func best(view []*Status, off switches) *Status {
	var found *Status
	for _, s := range view {
		if found == nil || rank(s, found, off) > 0 {
			found = s
		}
	}
	return found
}

func rank(a, b *Status, off switches) int {
	epochs := cmp.Compare(a.Lineage.Epoch, b.Lineage.Epoch)
	if off.rankByFounding {
		epochs = cmp.Compare(a.Epoch, b.Epoch)
	}
	return cmp.Or(epochs, a.compareLogs(b), -strings.Compare(a.Member, b.Member))
}
