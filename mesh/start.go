package mesh

import (
	"fmt"
	"math"

	"holdfast/protocol"
)

// start is rule P8. A process cannot tell whether its store was rolled back while it was
// off. Its vote could then elect a leader that lacks acknowledged entries. So until it
// knows a leader, it waits a moment for all members and prefers the best log among them.
type start struct {
	active bool
	// waited counts the ticks in which the linked members could have elected a leader.
	waited int
	// skipped: the store has skipped the terms that it may have forgotten.
	skipped bool
	// outlived: a leader was elected after that.
	outlived bool
}

// noLog is a position that no log reaches.
var noLog = protocol.Mark{Term: math.MaxUint64, Lineage: protocol.Lineage{Epoch: math.MaxUint64}}

// VoteFloor is where a log has to end at least before this store votes for it, or stands
// for election with it (rule P8). It is zero once the process has known a leader, unless the store is
// Halted.
func (c *Core) VoteFloor() protocol.Mark {
	if c.Halted() {
		return noLog
	}
	if !c.start.active || c.start.waited >= 2*c.options.StartTicks {
		return protocol.Mark{}
	}
	if _, complete := c.members.attendance(); !c.start.skipped && !complete {
		return noLog
	}
	var floor protocol.Mark
	var top *Status
	here := c.members.linkedHolders(c.local.Lineage)
	for _, s := range here {
		if canWin(here, s) && (top == nil || s.compareLogs(top) > 0) {
			top, floor = s, protocol.Mark{Index: s.LastIndex, Term: s.LastTerm, Lineage: s.Lineage}
		}
	}
	return floor
}

// Outlived reports whether a leader was elected after this store skipped its terms. Any vote or
// acknowledgement that the store has forgotten no longer matters then, so a quarantine would only cost the
// cluster a voter.
func (c *Core) Outlived() bool { return c.start.outlived }

// pursueStart ends the wait when a leader is known. It skips terms when an election has to do
// without a member: that member may hold entries of terms that this store has forgotten, and
// two leaders of one term would write entries that cannot be told apart.
func (c *Core) pursueStart() {
	s := &c.start
	switch {
	case !s.active || c.finished || c.Halted():
	case c.local.Blank() || c.local.Frozen():
		s.active = false
	case c.local.LeaderName != "":
		s.active, s.outlived = false, s.skipped
		if s.outlived {
			c.began.Term = c.local.Term
		}
	case !s.skipped && c.electionDue():
		unheard, complete := c.members.attendance()
		if s.waited < c.options.StartTicks && (len(unheard) > 0 || complete) {
			return
		}
		s.skipped, c.effects.SkipTerms = true, true
		c.event(Info, "electing a leader without waiting for all members; skipping terms", "missing", list(unheard),
			"store", c.local.Store, "lineage", c.local.Lineage, "term", c.local.Term)
	}
}

// countStart counts a tick of the wait.
func (c *Core) countStart() {
	if s := &c.start; s.active && s.waited < 2*c.options.StartTicks && c.electionDue() {
		s.waited++
	}
}

// electionDue reports whether the linked members could elect a leader and none of them has one.
func (c *Core) electionDue() bool {
	for _, p := range c.members.peers {
		if p.connected && p.status.Lineage == c.local.Lineage && p.role.Leader != "" {
			return false
		}
	}
	return c.members.mayBeLed()
}

// startWait says why the election has not begun, or "".
func (c *Core) startWait() string {
	missing, _ := c.members.attendance()
	if !c.start.active || c.start.skipped || len(missing) == 0 {
		return ""
	}
	return fmt.Sprintf("no leader; this node has just started and is waiting up to %s for %s, which may have the newest data",
		c.seconds(uint64(c.options.StartTicks)), list(missing))
}
