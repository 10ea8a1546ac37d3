package mesh

import (
	"slices"

	"holdfast/protocol"
)

// Record is what a member remembers outside its store and its archive (rule P13). It may be missing or stale, so it
// only helps to choose among the states on which a founding is safe. The zero value stands for none.
type Record struct {
	// Lineage is the last one that the member has served.
	Lineage protocol.Lineage
	// Left are the lineages that an operator has left, as with a restore. A state that ends in one of them is abandoned.
	Left []protocol.Lineage
}

// epoch returns the highest founding epoch that the record names, or 0.
func (r *Record) epoch() uint64 {
	epoch := r.Lineage.Epoch
	for _, left := range r.Left {
		epoch = max(epoch, left.Epoch)
	}
	return epoch
}

// leftBy returns a blank member whose record calls the lineage left, or "".
func (l *memberList) leftBy(lineage protocol.Lineage) string {
	if l.off.left {
		return ""
	}
	if l.vetoes(&l.record, lineage) {
		return l.self
	}
	for _, p := range l.peers {
		if l.lists(p.name) && l.vetoes(&p.record, lineage) {
			return p.name
		}
	}
	return ""
}

func (l *memberList) vetoes(r *Record, lineage protocol.Lineage) bool {
	return slices.Contains(r.Left, lineage) && !l.hasMissedReturn(r, lineage)
}

// hasMissedReturn reports whether the cluster has gone back to a lineage since a record was written, as when an operator
// undoes a restore. A majority is then in that lineage, and one of them has left the record's lineage.
func (l *memberList) hasMissedReturn(stale *Record, lineage protocol.Lineage) bool {
	// A record that has left its own lineage tells of a restore that nobody has served, so the others cannot know better.
	if slices.Contains(stale.Left, stale.Lineage) || l.off.missedReturn {
		return false
	}
	returned, isRefuted := 0, false
	count := func(s *Status, r *Record) {
		if s.Lineage == lineage || r.Lineage == lineage { // only a blank member sends its record
			returned++
			isRefuted = isRefuted || slices.Contains(r.Left, stale.Lineage)
		}
	}
	count(&l.local.Status, &l.record)
	for _, p := range l.peers {
		if p.connected && l.lists(p.name) {
			count(&p.status, &p.record)
		}
	}
	return isRefuted && returned > len(l.list())/2
}

// isLeft reports whether a store holds an abandoned state. A backup that is restored again has the same lineage as before.
func (l *memberList) isLeft(s *Status) bool {
	return !s.Blank() && !s.restored() && l.leftBy(s.Lineage) != ""
}

// servedLast reports whether a lineage is the last one that a majority of the members is known to have served.
// For a member without a record, that is the lineage of its archive.
func (l *memberList) servedLast(lineage protocol.Lineage) bool {
	count := 0
	if l.record.Lineage == lineage {
		count++
	}
	for _, p := range l.peers {
		last := p.record.Lineage
		if last.Blank() {
			last = p.archive.End.Lineage
		}
		if last == lineage && l.lists(p.name) {
			count++
		}
	}
	return count > len(l.list())/2
}
