package explore

import (
	"math/rand/v2"
	"slices"
	"strings"

	"holdfast/protocol"
)

// Changing returns a cluster whose member list is about to change (rule P11). Each list has one letter
// for each member. The members of from have formed a cluster, and have from in their files. The other
// nodes run with blank stores, and have to in their files.
func Changing(rules []string, from, to string) *World {
	return changing(rules, from, to, func(*World) {})
}

// Retiring is Changing in the documented way: the new list marks the members that it lacks as leaving.
func Retiring(rules []string, from, to string) *World {
	return changing(rules, from, to, func(w *World) { w.leavers = w.set(from) &^ w.set(to) })
}

// Operated is Changing with when_majority_lost = "wait", in which a file may also list one node alone.
func Operated(rules []string, from, to string) *World {
	w := changing(rules, from, to, func(w *World) { w.wait = true })
	w.lists = append(w.lists, 1, 1<<(len(w.nodes)-1))
	return w
}

func changing(rules []string, from, to string, configure func(*World)) *World {
	names := slices.Compact(slices.Sorted(slices.Values(strings.Split(from+to, ""))))
	w := empty(rules, names)
	configure(w)
	w.goal = w.set(from)
	for i, n := range w.nodes {
		if n.file = w.goal; w.goal&(1<<i) == 0 {
			n.file = w.set(to)
		}
	}
	for i := range w.nodes {
		w.start(i)
	}
	if why := w.form(rand.New(rand.NewPCG(1, 0))); why != "" {
		panic("explore: the first members do not form a cluster: " + why)
	}
	w.quiet()
	w.lists, w.goal = []uint32{w.set(from), w.set(to)}, w.set(to)
	return w
}

// set returns the bits of the members whose names are the letters.
func (w *World) set(letters string) (bits uint32) {
	for _, letter := range letters {
		bits |= 1 << w.index(string(letter))
	}
	return bits
}

func (w *World) everybody() uint32 { return 1<<len(w.nodes) - 1 }

// Edit writes a list into a node's file, and reloads the node if it runs.
func (w *World) Edit(i int, list uint32) bool {
	if w.nodes[i].file == list {
		return false
	}
	n := w.own(i)
	if n.file = list; n.up {
		n.replica.MarkLeaving(w.subset(w.leavers &^ list))
		n.replica.Relist(w.subset(list))
		w.settle(i)
	}
	return true
}

// followContacts makes and breaks the links of a member whose contacts have changed.
func (w *World) followContacts(i int) {
	contacts := uint32(0)
	for _, name := range slices.Concat(w.nodes[i].replica.Contacts(), w.nodes[i].replica.Visitors()) {
		contacts |= 1 << w.index(name)
	}
	changed := contacts ^ w.nodes[i].contacts
	w.nodes[i].contacts = contacts
	for j := range w.nodes {
		if changed&(1<<j) == 0 {
			continue
		}
		if contacts&(1<<j) == 0 {
			w.unlink(i, j)
		}
		w.link(i, j)
	}
}

// handOver lets a leader that has to leave ask the first of its heirs to lead.
func (n *node) handOver() {
	if heirs := n.replica.Heirs(); len(heirs) > 0 {
		if status, _ := n.raft(); !status.Transferring {
			_ = n.replica.Transfer(func(name string) bool { return slices.Contains(heirs, name) }) // the next tick tries again
		}
	}
}

// forgotten returns the nodes that a founder cannot know of, although their logs are newer than its own.
// Its file lacks them, even as leaving, and so does the newest configuration of every store that it
// asks. A founding without them is like an override (section 7.6 of the argument).
func (w *World) forgotten(founder int) (bits uint32) {
	own := w.nodes[founder]
	for m, other := range w.nodes {
		known := (own.file|w.leavers)&(1<<m) != 0 || slices.ContainsFunc(w.nodes, func(n *node) bool {
			return (own.file&^own.without)&(1<<n.index) != 0 && names(n.store.configuration(), other.name)
		})
		if !known && !other.store.identity.Lineage.Blank() && !own.store.contains(other.store) {
			bits |= 1 << m
		}
	}
	return bits
}

// names reports whether a configuration has a member or a voter of that name.
func names(c protocol.Configuration, name string) bool {
	_, votes := c.Store(name)
	return votes || slices.Contains(c.Members, name)
}

// contains reports whether the log has every entry but the no-ops of the other store's log.
func (s *store) contains(other *store) bool {
	for i := range other.entries {
		if e := &other.entries[i]; e.Kind != protocol.KindNoop && !s.holds(e) {
			return false
		}
	}
	return true
}
