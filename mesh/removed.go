package mesh

import (
	"slices"

	"holdfast/protocol"
)

// This file is the exception to rule P9: a removed member cannot stop the cluster. Its owner can still
// found a lineage on its store, but that lineage is another cluster, and no successor.

// lacksMember reports whether a name is no member of a lineage, according to the newest known log of
// that lineage. The log must rank at least as high as base. An older log may lack a member only because
// the member was added later.
func (l *memberList) lacksMember(base protocol.Mark, name string) bool {
	var newest *Status
	consider := func(s *Status) {
		if s.Lineage == base.Lineage && (newest == nil || s.compareLogs(newest) > 0) {
			newest = s
		}
	}
	consider(&l.local.Status)
	for _, p := range l.peers {
		consider(&p.status)
	}
	for i := range l.outsiders {
		consider(&l.outsiders[i])
	}
	if newest == nil || newest.compareLogs(&Status{LastTerm: base.Term, LastIndex: base.Index}) < 0 {
		return false
	}
	_, votes := newest.Configuration.Store(name)
	members := newest.Configuration.Members
	return len(members) > 0 && !votes && !slices.Contains(members, name)
}

// secededFrom reports whether this store's log left an older lineage by a `found --without` on a node
// that is no member of that lineage.
func (l *memberList) secededFrom(old protocol.Lineage) bool {
	f, base := l.local.foundingAfter(old)
	return f != nil && f.Loss.Absent != "" && l.lacksMember(base, f.Voter.Name) && !l.off.secession
}

// disowns reports whether this store ignores the successor that a peer has reported, because the peer
// was removed. Such a peer has not heard of its removal yet. A peer that only the
// list names still counts, because it may have replaced the founder of a true successor.
func (l *memberList) disowns(name string, base protocol.Mark) bool {
	onlyListed := l.lists(name) && !slices.Contains(l.names, name)
	return !onlyListed && l.lacksMember(base, name) && !l.off.disown
}

// departed reports whether a name is no member any more, although the file still marks it as leaving.
// Its lineage is no rival, and its offers and epochs do not count.
func (l *memberList) departed(name string) bool {
	return slices.Contains(l.local.Leaving, name) && !slices.Contains(l.names, name) && !l.off.departed
}
