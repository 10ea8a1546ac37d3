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

// halt records a successor that has other members than this store's lineage. The two lineages need no
// common member to acknowledge writes, so the older one has to stop (rule P9).
type halt struct {
	holder  string // the member that reported the successor
	lineage protocol.Lineage
	base    protocol.Mark
}

// Halted reports whether this store must stay out of its lineage, because a successor with other
// members exists (rule P9). The replication core then neither leads nor follows, and gets no message.
// Unlike a freeze, a halt is not stored, and gives the store no right to leave.
func (c *Core) Halted() bool { return c.halt != nil }

// Follows reports whether this node's clients may be served by a leader of that lineage. A store with
// data accepts its own lineage, and a lineage whose founding it has granted. A halted store accepts none.
func (c *Core) Follows(lineage protocol.Lineage) bool {
	attempt := protocol.Attempt(lineage)
	granted := attempt == c.promise() || slices.Contains(c.local.Granted, attempt)
	return !c.Halted() && (c.local.Blank() || lineage == c.local.Lineage || granted)
}

// reviewHalt halts this store for a successor with other members. The halt outlasts the connection. It
// ends when the member that reported the successor no longer holds it.
func (c *Core) reviewHalt(by *peer) {
	if h := c.halt; h != nil {
		if p := c.members.peer(h.holder); p != nil && p.introduced && p.successor == nil && p.status.Lineage != h.lineage {
			c.halt = nil
			c.event(Info, "taking part in the lineage again: the member no longer holds the later lineage", "member", h.holder, "lineage", c.local.Lineage)
		}
	}
	if c.halt == nil && by != nil && !c.members.sameMembers(by) && !c.off.halt {
		c.halt = &halt{holder: by.name, lineage: by.status.Lineage, base: by.successor.Base}
		c.event(Warning, "no longer taking part in the lineage: a later lineage with other members has replaced it", "lineage", c.local.Lineage,
			"later_lineage", by.status.Lineage, "member", by.name)
	}
}

// followSuccessor grants a founding after the fact. The promise freezes the store, so old
// stores cannot revive their lineage, and lets it leave for the later one (rules P3 and P4).
func (c *Core) followSuccessor() {
	if c.finished {
		return
	}
	p := c.members.succeeded()
	c.reviewHalt(p)
	switch {
	case p != nil && c.promise().Epoch >= p.status.Lineage.Epoch:
	case p != nil && (c.mayLeave || c.superseded(p)):
		c.event(Warning, "a later lineage was founded on this store's log while the store was offline; joining that lineage", "store", c.local.Store,
			"lineage", c.local.Lineage, "index", c.local.LastIndex, "later_lineage", p.status.Lineage, "founded_at", p.successor.Base.Index+1, "member", p.name)
		c.givePromise(protocol.Attempt(p.status.Lineage))
	case c.Halted():
		if !c.local.Frozen() && !c.lastWriteWithin(c.halt.base) {
			c.reporter.alarmOfHalt(c.halt)
		}
	case p != nil && c.leader() != "" && !p.role.Leading && !c.lastWriteWithin(p.successor.Base):
		c.reporter.alarm("revived/"+p.name, c.reporter.revival(c.local.Lineage, p.status.Lineage, p.name), c.reporter.afterRevival(c.local.Lineage, p.name))
	}
}

// superseded reports whether this store may give way to the later lineage without an operator:
// it has no write that the founder lacked, or only such as the founding reported lost.
func (c *Core) superseded(by *peer) bool {
	s, led := by.successor, c.local.LeaderName != ""
	if c.lastWriteWithin(s.Base) {
		// A leader goes first, as only it knows that no write is under way. If it was named
		// absent, its lineage may never have stopped, and it stays. A halted store takes no more writes.
		return !led || c.local.Leader && !s.Absent || c.Halted()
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
