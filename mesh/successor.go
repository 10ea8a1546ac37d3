package mesh

import (
	"fmt"
	"slices"
	"strings"

	"holdfast/protocol"
)

// Successor tells a member that the sender's lineage was founded on top of the member's
// (rule P9). The member's store was away at that founding, and has come back.
type Successor struct {
	// Base is the last entry that the sender's log has of the member's lineage.
	Base protocol.Mark
	// Absent: an operator named the member absent, or the founding continued an archive, to which a newer
	// store never gives way (rule P13). Otherwise the member took part with another store.
	Absent bool
}

// successorOf says how this store's lineage went on from an older one. It is nil if it did
// not, if it cannot have acknowledged anything since, or if it is another cluster (removed.go and
// rule P12).
func (l *memberList) successorOf(old protocol.Lineage, member string) *Successor {
	f, base := l.local.foundingAfter(old)
	if f == nil || l.off.successor {
		return nil
	}
	closed := protocol.Lineage(f.Attempt) == l.local.Lineage && len(l.local.Configuration.Voters) < l.majority()
	if closed || l.secededFrom(old) || crossesRestore(l.local.Foundings[l.local.foundingOf(old):]) {
		return nil
	}
	return &Successor{Base: base, Absent: f.FromArchive || slices.Contains(strings.Split(f.Loss.Absent, ","), member)}
}

// succession makes this store give way to a lineage that was founded on its own (rule P9).
type succession struct {
	*env
	promises *promises
	granter  *granter
	alarms   *alarms
	adviser  *adviser

	halt *halt // nil unless a successor has stopped this store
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
func (c *Core) Halted() bool { return c.succession.halted() }

// Follows reports whether this node's clients may be served by a leader of that lineage. A store with
// data accepts its own lineage, and a lineage whose founding it has granted. A halted store accepts none.
func (c *Core) Follows(lineage protocol.Lineage) bool {
	attempt := protocol.Attempt(lineage)
	granted := attempt == c.promises.highest() || slices.Contains(c.local.Granted, attempt)
	return !c.Halted() && (c.local.Blank() || lineage == c.local.Lineage || granted)
}

func (su *succession) halted() bool { return su.halt != nil }

// haltReason says which successor has stopped this store. The store must be halted.
func (su *succession) haltReason() string {
	return fmt.Sprintf("lineage %s on %s has replaced its lineage %s, and has other members", su.halt.lineage, su.halt.holder, su.local.Lineage)
}

// reviewHalt halts this store for a successor with other members. The halt outlasts the connection. It
// ends when the member that reported the successor no longer holds it, or turns out to be removed.
func (su *succession) reviewHalt(by *peer) {
	if h := su.halt; h != nil {
		if p := su.members.peer(h.holder); p != nil && p.introduced && p.successor == nil && p.status.Lineage != h.lineage {
			su.halt = nil
			su.event(Info, "taking part in the lineage again: the member no longer holds the later lineage", "member", h.holder, "lineage", su.local.Lineage)
		} else if su.members.disowns(h.holder, h.base) {
			su.halt = nil
			su.event(Info, "taking part in the lineage again: the later lineage belongs to a removed member", "member", h.holder, "lineage", su.local.Lineage)
		}
	}
	if su.halt == nil && by != nil && !su.members.sameMembers(by) && !su.off.halt {
		su.halt = &halt{holder: by.name, lineage: by.status.Lineage, base: by.successor.Base}
		su.event(Warning, "no longer taking part in the lineage: a later lineage with other members has replaced it", "lineage", su.local.Lineage,
			"later_lineage", by.status.Lineage, "member", by.name)
	}
}

// pursue grants a founding after the fact. The promise freezes the store, so old
// stores cannot revive their lineage, and lets it leave for the later one (rules P3 and P4).
func (su *succession) pursue() {
	if su.finished {
		return
	}
	p := su.members.succeeded()
	su.reviewHalt(p)
	switch {
	case p != nil && su.promises.highest().Epoch >= p.status.Lineage.Epoch:
	case p != nil && (su.promises.discarded() || su.superseded(p)):
		su.event(Warning, "a later lineage was founded on this store's log while the store was offline; joining that lineage", "store", su.local.Store,
			"lineage", su.local.Lineage, "index", su.local.LastIndex, "later_lineage", p.status.Lineage, "founded_at", p.successor.Base.Index+1, "member", p.name)
		su.granter.promise(protocol.Attempt(p.status.Lineage))
	case su.halted():
		if !su.local.Frozen() && !su.lastWriteWithin(su.halt.base) {
			su.alarmOfHalt(su.halt)
		}
	case p != nil && su.leader() != "" && !p.role.Leading && !su.lastWriteWithin(p.successor.Base):
		su.alarms.raise("revived/"+p.name, su.adviser.revival(su.local.Lineage, p.status.Lineage, p.name), su.adviser.afterRevival(su.local.Lineage, p.name))
	}
}

// superseded reports whether this store may give way to the later lineage without an operator:
// it has no write that the founder lacked, or only such as the founding reported lost.
func (su *succession) superseded(by *peer) bool {
	s, led := by.successor, su.local.LeaderName != ""
	if su.lastWriteWithin(s.Base) {
		// A leader goes first, as only it knows that no write is under way. If it was named
		// absent, its lineage may never have stopped, and it stays. A halted store takes no more writes.
		return !led || su.local.Leader && !s.Absent || su.halted()
	}
	if led || s.Absent || by.role.Leader != "" || electable(su.members.linkedHolders(by.status.Lineage), switches{}) != nil {
		return false // one of the two lineages works, so there is time to ask an operator
	}
	// Old stores elect a leader only after skipping terms (rule P8). Without such a gap, their
	// entries were written before the founding.
	return su.local.LastTerm < s.Base.Term+protocol.MinTermSkip && su.local.Epoch == su.local.Lineage.Epoch
}

// lastWriteWithin reports whether the own log ranks no higher than base when the no-ops at its
// end are left out. The first entry of each term is a no-op.
func (su *succession) lastWriteWithin(base protocol.Mark) bool {
	limit := Status{LastTerm: base.Term, LastIndex: base.Index}
	end := Status{LastTerm: su.local.LastTerm, LastIndex: su.local.LastIndex}
	for end.compareLogs(&limit) > 0 {
		before, ok := su.local.Log.Mark(end.LastIndex - 1)
		if !ok || before.Term == end.LastTerm || before.Lineage != su.local.Lineage {
			return false
		}
		end = Status{LastTerm: before.Term, LastIndex: end.LastIndex - 1}
	}
	return true
}

// alarmOfHalt raises the alarm of a halted store whose log has entries that the successor lacks.
func (su *succession) alarmOfHalt(h *halt) {
	su.alarms.raise("revived/"+h.holder,
		fmt.Sprintf("this node has stopped serving: lineage %s on %s has replaced its lineage %s and has other members; its log from index %d on may hold acknowledged writes that the later lineage lacks",
			h.lineage, h.holder, su.local.Lineage, h.base.Index+1),
		fmt.Sprintf("to continue with the later lineage, %s; to make it a member there, also add it to that member list and run %s; to continue with the old lineage instead, stop the nodes of the later one, move their store directories away, and start them with the old member list",
			exportAdvice(su.options.Self), discardCommand(su.local.Voter())))
}
