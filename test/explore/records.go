package explore

import (
	"slices"

	"holdfast/mesh"
	"holdfast/protocol"
)

// This file has the members' records, and judges what a founding makes of them (rule P13).

// record is what a member keeps on a third disk. Its slices are never changed in place.
type record struct {
	writable bool               // otherwise it is missing or stale
	ancestry []protocol.Lineage // of the last log that the member has served, oldest first
	left     []protocol.Lineage
	// elsewhere says that the store's path leads to another place than the recorded one.
	elsewhere bool
}

// KeepRecords gives every member a record.
func (w *World) KeepRecords() *World {
	for i := range w.nodes {
		n := w.own(i)
		n.record.writable = true
		n.renewRecord()
	}
	return w
}

// renewRecord notes the lineage of a store that can serve, and returns the record for a new session.
func (n *node) renewRecord() mesh.Record {
	r := &n.record
	r.elsewhere = r.elsewhere && n.store.identity.Lineage.Blank()
	if r.writable {
		foundings, _ := n.store.foundings()
		r.follow(foundings)
	}
	return mesh.Record{Lineage: r.last(), Left: r.left}
}

func (r *record) follow(foundings []protocol.Founding) {
	if len(foundings) == 0 {
		return
	}
	var ancestry, sinceRestore []protocol.Lineage
	for _, f := range foundings {
		lineage := protocol.Lineage(f.Attempt)
		if f.Voter.IsBackup() && !slices.Contains(r.ancestry, lineage) {
			r.left = slices.Concat(r.left, r.ancestry)
		}
		if f.Voter.IsBackup() {
			sinceRestore = nil
		}
		ancestry, sinceRestore = append(ancestry, lineage), append(sinceRestore, lineage)
	}
	isContinued := func(l protocol.Lineage) bool { return slices.Contains(sinceRestore, l) }
	if slices.ContainsFunc(r.left, isContinued) { // the restore was undone
		r.left = slices.Concat(r.left, r.ancestry)
	}
	r.ancestry = ancestry
	r.left = slices.DeleteFunc(slices.Clone(r.left), isContinued)
}

// last returns the lineage that the member has served last, or zero.
func (r *record) last() protocol.Lineage {
	if len(r.ancestry) == 0 {
		return protocol.Lineage{}
	}
	return r.ancestry[len(r.ancestry)-1]
}

// Hide starts a member on a blank store at another place, as after a disk was mounted over its store. Return undoes it.
func (w *World) Hide(i int) bool {
	if w.nodes[i].store.identity.Lineage.Blank() {
		return false
	}
	w.loseStore(i)
	r := &w.nodes[i].record
	r.elsewhere = len(r.ancestry) > 0
	w.start(i)
	return true
}

// Spoil makes a member's record read-only, or also takes it away.
func (w *World) Spoil(i int, whole bool) {
	r := &w.own(i).record
	r.writable = false
	if whole {
		*r = record{}
	}
}

// giveUpHidden is the operator's `found --empty`. It is used only if no member has a state in sight.
func (w *World) giveUpHidden(i int) {
	hasState := func(n *node) bool { return n.archive.readable > 0 || !n.store.identity.Lineage.Blank() }
	if w.used[Hide] == 0 || slices.ContainsFunc(w.nodes, hasState) {
		return
	}
	w.kill(i)
	w.own(i).record.elsewhere = false
}

// takesPart reports whether member m counts in the founding of member i.
func (w *World) takesPart(m, i int) bool {
	return !w.nodes[i].ordered || w.nodes[i].without&(1<<m) == 0
}

// isLeft reports whether a log ends in a lineage that is left in the record of a blank member of the founding of member i.
func (w *World) isLeft(entries []protocol.Entry, i int) bool {
	return len(entries) > 0 && slices.ContainsFunc(w.nodes, func(n *node) bool {
		isHeard := w.takesPart(n.index, i) && n.store.identity.Lineage.Blank()
		end := entries[len(entries)-1].Lineage
		return isHeard && slices.Contains(n.record.left, end) && !w.hasReturned(n.record.last(), end)
	})
}

// hasReturned reports whether a majority has gone from one lineage back to another, and one of them remembers that.
func (w *World) hasReturned(from, to protocol.Lineage) bool {
	count, isRemembered := 0, false
	for _, n := range w.nodes {
		if n.record.last() == to || n.store.identity.Lineage == to {
			count++
			isRemembered = isRemembered || slices.Contains(n.record.left, from)
		}
	}
	return isRemembered && count > len(w.nodes)/2
}

// records checks that no founding is empty while a member's data may be elsewhere, and that only an operator brings
// an abandoned state back.
func (j *judge) records(w *World, i int) {
	n := w.nodes[i]
	if !n.ordered && w.isLeft(n.store.entries, i) {
		j.fault(w, "record", "%s founds on a lineage that an operator has left", w.voter(i))
	}
	for m, other := range w.nodes {
		if n.store.Last() == 0 && other.record.elsewhere && w.takesPart(m, i) {
			j.fault(w, "record", "%s founds an empty cluster, although the data of %s may be elsewhere", w.voter(i), other.name)
		}
	}
}

// recordActions lists what can happen to a member's record and to the place of its store.
func (r *run) recordActions(list []Action, w *World, a int8) []Action {
	if r.allowed(w, Hide) && !w.nodes[a].store.identity.Lineage.Blank() {
		list = append(list, Action{Op: Hide, A: a})
	}
	if r.allowed(w, Spoil) && w.nodes[a].record.writable {
		list = append(list, Action{Op: Spoil, A: a}, Action{Op: Spoil, A: a, K: 1})
	}
	return list
}
