package mesh

import (
	"slices"
	"strings"

	"holdfast/protocol"
)

// Successor tells a member that the sender's lineage was founded on top of the member's
// (rule P9). The member's store was away at that founding, and has come back.
type Successor struct {
	// Base is the last entry that the sender's log has of the member's lineage.
	Base protocol.Mark
	// Absent: an operator named the member absent. Otherwise it took part with another store.
	Absent bool
}

// successorOf says how this store's lineage went on from an older one. It is nil if it did
// not, or if it cannot have acknowledged anything since.
func (c *Core) successorOf(old protocol.Lineage, member string) *Successor {
	foundings := c.local.Foundings
	next := 1 + c.local.foundingOf(old)
	closed := next == len(foundings)-1 && len(c.local.Configuration.Voters) < c.majority()
	if next == 0 || next == len(foundings) || closed || c.local.Log == nil || c.off.successor {
		return nil
	}
	if crossesRestore(foundings[next-1:]) { // rule P12
		return nil
	}
	f := &foundings[next]
	base, ok := c.local.Log.Mark(f.Index - 1)
	if !ok {
		return nil
	}
	base.Index = f.Index - 1
	return &Successor{Base: base, Absent: slices.Contains(strings.Split(f.Loss.Absent, ","), member)}
}

// followSuccessor grants a founding after the fact. The promise freezes the store, so old
// stores cannot revive their lineage, and lets it leave for the later one (rules P3 and P4).
func (c *Core) followSuccessor() {
	p := c.members.succeeded()
	if p == nil || c.finished || c.promise().Epoch >= p.status.Lineage.Epoch {
		return
	}
	if !c.mayLeave && !c.superseded(p) {
		if c.leader() != "" && !p.role.Leading && !c.lastWriteWithin(p.successor.Base) {
			c.reporter.alarm("revived/"+p.name, c.reporter.revival(c.local.Lineage, p.status.Lineage, p.name), c.reporter.afterRevival(c.local.Lineage, p.name))
		}
		return
	}
	c.event(Warning, "a later lineage was founded on this store's log while the store was offline; joining that lineage", "store", c.local.Store,
		"lineage", c.local.Lineage, "index", c.local.LastIndex, "later_lineage", p.status.Lineage, "founded_at", p.successor.Base.Index+1, "member", p.name)
	c.givePromise(protocol.Attempt(p.status.Lineage))
}

// superseded reports whether this store may give way to the later lineage without an operator:
// it has no write that the founder lacked, or only such as the founding reported lost.
func (c *Core) superseded(by *peer) bool {
	s, led := by.successor, c.local.LeaderName != ""
	if c.lastWriteWithin(s.Base) {
		// A leader goes first, as only it knows that no write is under way. If it was named
		// absent, its lineage may never have stopped, and it stays.
		return !led || c.local.Leader && !s.Absent
	}
	if led || s.Absent || by.role.Leader != "" || electable(c.members.linkedHolders(by.status.Lineage), switches{}) != nil {
		return false // one of the two lineages works, so there is time to ask an operator
	}
	// Old stores elect a leader only after skipping terms (rule P8). Without such a gap, their
	// entries were written before the founding.
	return c.local.LastTerm < s.Base.Term+protocol.MinTermSkip && c.local.Epoch == c.local.Lineage.Epoch
}

// lastWriteWithin reports whether the own log ranks no higher than base when the no-ops at its
// end are left out. The first entry of each term is a no-op.
func (c *Core) lastWriteWithin(base protocol.Mark) bool {
	limit := Status{LastTerm: base.Term, LastIndex: base.Index}
	end := Status{LastTerm: c.local.LastTerm, LastIndex: c.local.LastIndex}
	for end.compareLogs(&limit) > 0 {
		before, ok := c.local.Log.Mark(end.LastIndex - 1)
		if !ok || before.Term == end.LastTerm || before.Lineage != c.local.Lineage {
			return false
		}
		end = Status{LastTerm: before.Term, LastIndex: end.LastIndex - 1}
	}
	return true
}
