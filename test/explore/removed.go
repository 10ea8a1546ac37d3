package explore

import (
	"slices"

	"holdfast/protocol"
)

// secedes reports whether a founding was an override on a node that a store knows to be no member.
func (f *founded) secedes(s *store) bool {
	if f.overrider == "" || f.parent != s.identity.Lineage {
		return false
	}
	index, term := s.last()
	c := s.configuration()
	return (term > f.base.Term || term == f.base.Term && index >= f.base.Index) && len(c.Members) > 0 && !names(c, f.overrider)
}

// succeeds reports whether a store has to give way to a lineage: that lineage descends from the store's,
// and not through the founding of a removed member.
func (j *judge) succeeds(lineage protocol.Lineage, s *store) bool {
	return j.descends(lineage, s.identity.Lineage) && !slices.ContainsFunc(j.founds, func(f founded) bool {
		return f.secedes(s) && (f.lineage == lineage || j.descends(lineage, f.lineage))
	})
}

// stopped checks that a store halts only if a successor exists. A longer log of its lineage may have added
// the founder again, so those logs count too.
func (j *judge) stopped(w *World, i int) {
	n := w.nodes[i]
	if !n.up || n.replica.Follows(n.store.identity.Lineage) || w.Fired("removed") {
		return
	}
	for _, other := range w.nodes {
		current := other == n || other.store.identity.Lineage == n.store.identity.Lineage && !n.store.contains(other.store)
		if current && slices.ContainsFunc(j.founds, func(f founded) bool { return j.succeeds(f.lineage, other.store) }) {
			return
		}
	}
	if slices.ContainsFunc(j.founds, func(f founded) bool { return f.secedes(n.store) }) {
		j.fault(w, "removed", "%s stops for the lineage of a removed member", w.voter(i))
	}
}
