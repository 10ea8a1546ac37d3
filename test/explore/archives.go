package explore

import (
	"slices"

	"holdfast/mesh"
	"holdfast/protocol"
)

// This file has the members' archives, and judges the foundings of blank stores (rule P13).

// archive is what a member keeps on a second disk, which a wipe leaves alone.
type archive struct {
	entries  []protocol.Entry // never changed in place
	readable int              // how many of them are intact; only a reading shows that
	stop     mesh.Position
	// unmounted hides the archive from the next process. Foreign says that it was written under another secret.
	unmounted, foreign bool
	reading            bool
	staged             []protocol.Entry
}

// dateOf stands for the date of a log's end: the place of its last write among all acknowledged ones.
func (j *judge) dateOf(entries []protocol.Entry) int64 {
	for i := len(entries) - 1; i >= 0; i-- {
		if k := slices.IndexFunc(j.acked, func(a ack) bool { return sameEntry(&a.entry, &entries[i]) }); k >= 0 {
			return int64(k + 1)
		}
	}
	return 0
}

// describeArchive is what a starting member finds in its archive. A store with data ends an orderly stop.
func (w *World) describeArchive(n *node) mesh.Archive {
	n.archive.reading, n.archive.staged = false, nil
	if n.archive.unmounted {
		return mesh.Archive{Doubt: "its disk is not mounted"}
	}
	if !n.store.identity.Lineage.Blank() {
		n.archive.stop = mesh.Position{}
	}
	found := mesh.Archive{OtherSecret: n.archive.foreign, Stop: n.archive.stop, Date: w.judge.dateOf(n.archive.entries)}
	if count := len(n.archive.entries); count > 0 {
		found.End = mesh.Position{Lineage: n.archive.entries[count-1].Lineage, Index: uint64(count)}
		found.Term = n.archive.entries[count-1].Term
	} else if n.record.elsewhere {
		found.Doubt = "its store may be elsewhere"
	}
	return found
}

// Archive brings a member's archive up to its applied log.
func (w *World) Archive(i int) bool {
	n := w.nodes[i]
	if !n.up || n.archive.unmounted || n.applied == 0 || n.applied > n.store.Last() {
		return false
	}
	entries := n.store.entries[:n.applied:n.applied]
	if own := (&store{entries: n.archive.entries[:n.archive.readable]}); own.holds(&entries[len(entries)-1]) {
		return false
	}
	a := &w.own(i).archive
	a.entries, a.readable, a.foreign = entries, len(entries), false
	return true
}

// Shutdown stops a member in order, and takes its store away as a RAM disk does. The member stays down.
func (w *World) Shutdown(i int) bool {
	if !w.nodes[i].up {
		return false
	}
	w.Archive(i)
	if n := w.own(i); !n.store.identity.Lineage.Blank() && !n.archive.unmounted {
		n.archive.stop = n.replica.StopPosition(n.applied)
	}
	w.loseStore(i)
	return true
}

func (w *World) loseStore(i int) {
	w.kill(i)
	n := w.nodes[i]
	n.aside, n.store, n.gaveUp = n.store, n.blank(), false
}

// Blackout takes every store away at once, after orderly stops or not, and starts all members.
func (w *World) Blackout(orderly bool) {
	for i := range w.nodes {
		if !orderly || !w.Shutdown(i) {
			w.loseStore(i)
		}
	}
	for i := range w.nodes {
		w.start(i)
	}
}

// Rot corrupts the last readable entry of a member's archive, or takes the whole archive away.
func (w *World) Rot(i int, whole bool) bool {
	if w.nodes[i].archive.readable == 0 {
		return false
	}
	a := &w.own(i).archive
	a.readable--
	if whole {
		a.entries, a.readable, a.stop = nil, 0, mesh.Position{}
	}
	return true
}

// giveUpArchive is the operator who moves an archive away of which nothing can be read, if no member has a better one.
func (w *World) giveUpArchive(i int) {
	if len(w.nodes[i].archive.entries) == 0 || slices.ContainsFunc(w.nodes, func(n *node) bool { return n.archive.readable > 0 }) {
		return
	}
	n := w.own(i)
	n.archive.entries, n.archive.stop = nil, mesh.Position{}
	for k := range w.nodes { // as the manual says
		if w.nodes[k].up {
			w.kill(k)
			w.start(k)
		}
	}
}

// Mount takes the disk of a member's archive away, or brings it back. A member that runs begins a new session.
func (w *World) Mount(i int, mounted bool) bool {
	if w.nodes[i].archive.unmounted != mounted {
		return false
	}
	n := w.own(i)
	n.archive.unmounted = !mounted
	if !mounted { // the member cannot remove the record while it goes on, and a blank one ignores what it cannot write
		n.archive.stop = mesh.Position{}
	}
	if n.up {
		w.kill(i)
		w.start(i)
	}
	return true
}

// Read completes the reading of an archive that the member has asked for.
func (w *World) Read(i int) bool {
	if !w.nodes[i].up || !w.nodes[i].archive.reading {
		return false
	}
	n := w.own(i)
	n.archive.reading, n.archive.staged = false, n.archive.entries[:n.archive.readable]
	staged := &store{entries: n.archive.staged}
	log := mesh.ArchiveLog{Date: w.judge.dateOf(staged.entries)}
	log.LastIndex, log.LastTerm = staged.last()
	log.Foundings, log.Epoch = staged.foundings()
	for k, e := range staged.entries {
		if k == 0 || e.Term != staged.entries[k-1].Term || e.Kind == protocol.KindFound {
			log.Marks = append(log.Marks, protocol.Mark{Index: e.Index, Term: e.Term, Lineage: e.Lineage})
		}
	}
	w.say("%s has read its archive to index %d", n.name, log.LastIndex)
	n.replica.ArchiveRead(log)
	w.settle(i)
	return true
}

// foundOnArchive makes the staged log of the archive, with the founding, the member's store.
func (w *World) foundOnArchive(i int, install *mesh.Install) {
	n := w.own(i)
	s, last := n.store, uint64(len(n.archive.staged))
	if last == 0 || install.Founding.Index != last+1 {
		panic("explore: the founding does not continue a staged archive")
	}
	s.entries = n.archive.staged
	write := install.Write(protocol.HardState{Commit: last + 1, Release: last})
	w.judge.writes(w, i, write, func() { s.commit(write) })
	w.stop(i)
	w.start(i)
}

// archives judges a founding of a blank store, whose entries are those that it has read from its archive. No member that
// took part has a readable archive with all of these entries and more, or with a later write. A founding on an archive
// reports every acknowledged write that it loses.
func (j *judge) archives(w *World, i int, founding *protocol.Founding) {
	n := w.nodes[i]
	own := n.store
	for m, other := range w.nodes {
		theirs := &store{entries: other.archive.entries[:other.archive.readable]}
		if theirs.Last() == 0 || !w.takesPart(m, i) || w.isLeft(theirs.entries, i) || !other.store.identity.Lineage.Blank() {
			continue
		}
		if other.archive.foreign || (other.archive.unmounted && own.Last() > 0) { // only an empty cluster must wait for it
			continue
		}
		longer := theirs.Last() > own.Last() && (own.Last() == 0 || theirs.holds(&own.entries[own.Last()-1]))
		later := own.Last() > 0 && !own.holds(&theirs.entries[0]) && j.dateOf(theirs.entries) > j.dateOf(own.entries)
		if longer || later || n.archive.foreign {
			j.fault(w, "archive", "%s founds on %d entries, although the archive of %s is newer", w.voter(i), own.Last(), other.name)
		}
	}
	for k := range j.acked {
		a := &j.acked[k]
		if a.reported || own.holds(&a.entry) || !w.archiving() {
			continue
		}
		a.reported = true
		if founding.FromArchive && founding.Loss == (protocol.Loss{}) && !j.returned {
			j.fault(w, "report", "%s founds on its archive without entry %d of %s, and reports no loss", w.voter(i), a.entry.Index, a.entry.Lineage)
		}
	}
}

// survivor judges a founding of a store with data. No blank member that took part has an archive which continues that store's log.
func (j *judge) survivor(w *World, i int) {
	own := w.nodes[i].store
	for m, other := range w.nodes {
		a := &other.archive
		theirs := &store{entries: a.entries[:a.readable]}
		counts := w.takesPart(m, i) && other.store.identity.Lineage.Blank() && !a.foreign && !a.unmounted && !w.isLeft(theirs.entries, i)
		if counts && theirs.Last() > own.Last() && theirs.holds(&own.entries[own.Last()-1]) {
			j.fault(w, "archive", "%s founds on its store, although the archive of %s is newer", w.voter(i), other.name)
		}
	}
}

func (w *World) archiving() bool {
	return w.used[Archive]+w.used[Shutdown]+w.used[Blackout] > 0 ||
		slices.ContainsFunc(w.nodes, func(n *node) bool { return len(n.archive.entries) > 0 })
}

// archiveActions lists what can happen to a member's archive.
func (r *run) archiveActions(list []Action, w *World, a int8) []Action {
	n := w.nodes[a]
	if n.up && n.archive.reading {
		list = append(list, Action{Op: Read, A: a})
	}
	for _, op := range [...]Op{Archive, Shutdown} {
		if n.up && r.allowed(w, op) {
			list = append(list, Action{Op: op, A: a})
		}
	}
	for k := range int8(2) {
		if n.archive.readable > 0 && r.allowed(w, Rot) {
			list = append(list, Action{Op: Rot, A: a, K: k})
		}
		if n.archive.unmounted == (k > 0) && r.allowed(w, Mount) {
			list = append(list, Action{Op: Mount, A: a, K: k})
		}
		if a == 0 && r.allowed(w, Blackout) {
			list = append(list, Action{Op: Blackout, K: k})
		}
	}
	return list
}
