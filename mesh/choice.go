package mesh

import (
	"fmt"
	"slices"
)

// This file chooses between the archives and the surviving stores of a view (rule P13). No date has a part in it.

// archiveOf returns the archive of this node or of a peer.
func (l *memberList) archiveOf(name string) *Archive {
	if p := l.peer(name); p != nil {
		return &p.archive
	}
	return &l.archive
}

// eligible reports whether a description is that of a state which may be continued.
func (l *memberList) eligible(a *Archive) bool { return a.usable() && l.leftBy(a.End.Lineage) == "" }

// rankArchives makes the member with the best archive the founder, if that archive is ahead of every store. Otherwise it
// only notes the best archive.
func (l *memberList) rankArchives(p *prospect) {
	p.survivor = p.best
	holder := l.bestArchiver(p.view, func(a *Archive) bool { return l.outranksStores(a, p) })
	if holder != nil {
		p.best = holder
	} else {
		holder = l.bestArchiver(p.view, (*Archive).usable)
	}
	if holder != nil {
		p.archive = *l.archiveOf(holder.Member)
		p.archiver = holder.Member
	}
}

// bestArchiver returns the member with the best eligible archive among those that count, or nil.
func (l *memberList) bestArchiver(view []*Status, counts func(*Archive) bool) (holder *Status) {
	top := &Archive{}
	for _, s := range view {
		a := l.archiveOf(s.Member)
		if s.Blank() && l.eligible(a) && counts(a) && a.compare(top) > 0 {
			holder = s
			top = a
		}
	}
	return holder
}

// outranksStores ranks an archive like a survivor's log. A store wins a tie, because it needs no reading. A restored store
// always wins, because an operator has chosen it.
func (l *memberList) outranksStores(a *Archive, p *prospect) bool {
	store := p.survivor
	switch {
	case store.Blank():
		return true
	case a.Term == 0 || !a.proven() || slices.ContainsFunc(p.view, (*Status).restored) || l.off.archiveAhead:
		return false
	case a.End.Lineage == store.Lineage:
		return store.compareLogs(&Status{LastTerm: a.Term, LastIndex: a.End.Index}) < 0
	}
	return a.End.Lineage.Epoch > store.Lineage.Epoch || l.isLeft(store)
}

// yieldsToArchive reports whether the log that was read gives way to an archive whose lineage it lacks. Epochs need not
// order those two, because members without records begin again at 1 in an empty cluster, and go back with a restore.
func (r *restorer) yieldsToArchive() bool {
	return r.log.LastIndex > 0 && slices.ContainsFunc(r.members.peers, func(p *peer) bool {
		other := &p.archive
		if !r.members.lists(p.name) || !r.members.eligible(other) || r.log.lastOf(other.End.Lineage) > 0 {
			return false
		}
		isProven := !r.own.OtherSecret
		if other.proven() != isProven {
			return other.proven()
		}
		return r.members.servedLast(other.End.Lineage) && !r.off.servedLast
	})
}

// yieldsToStores reports whether the log that was read does not descend from the best survivor's lineage. Its higher epoch
// then says nothing, and that store would refuse it.
func (r *restorer) yieldsToStores() bool {
	if r.log.LastIndex == 0 || r.off.archiveAncestry {
		return false
	}
	store := r.members.survivors(nil).survivor
	return !store.Blank() && r.log.lastOf(store.Lineage) == 0 && !r.members.isLeft(store)
}

// fromArchive reports whether the founding would continue an archive.
func (p *prospect) fromArchive() bool { return p.archive.usable() && p.best.Blank() }

// newerArchive describes an archive that seems to be ahead of the founder's store and has not won, or returns "".
func (p *prospect) newerArchive() string {
	if p.best.Blank() || p.best.restored() || !p.archive.End.isAfter(Position{p.best.Lineage, p.best.LastIndex}) {
		return ""
	}
	return fmt.Sprintf("the archive of %s may be newer than the store of %s, and is not used; it has the writes up to %s, "+
		"and `holdfast restore --archive` can restore them", p.archiver, p.best.Member, formatDate(p.archive.Date))
}

// describeLeftStore says why a store founds nothing without an operator.
func (l *memberList) describeLeftStore(s *Status) (reason, remedy string) {
	reason = fmt.Sprintf("the store of %s has a state that an operator has left, as %s has recorded", s.Member, l.leftBy(s.Lineage))
	remedy = fmt.Sprintf("stop all members, move their stores away, and repeat the restore; or run %s to go back to that state",
		foundCommand(nil, s.Member))
	return reason, remedy
}

// describeLeftArchive says why a member's archive is not continued, or returns "".
func (l *memberList) describeLeftArchive(member string, a *Archive) string {
	witness := l.leftBy(a.End.Lineage)
	if !a.usable() || witness == "" {
		return ""
	}
	return fmt.Sprintf("the archive of %s has a state that an operator has left, as %s has recorded, and no archive has the state that "+
		"replaced it; stop all members, move their stores away, and repeat the restore; to go back to the state from before, "+
		"use `holdfast restore --archive DIR` for that", member, witness)
}
