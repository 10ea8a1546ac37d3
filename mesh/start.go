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
	*env
	rollbacks *rollbacks

	active bool
	// waited counts the ticks in which the linked members could have elected a leader.
	waited int
	// skipped: the store has skipped the terms that it may have forgotten.
	skipped bool
	// ledAfterSkip: a leader was elected after that.
	ledAfterSkip bool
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
	return c.start.voteFloor()
}

// Outlived reports whether a leader was elected after this store skipped its terms. Any vote or
// acknowledgement that the store has forgotten no longer matters then, so a quarantine would only cost the
// cluster a voter.
func (c *Core) Outlived() bool { return c.start.outlived() }

func (s *start) voteFloor() protocol.Mark {
	if !s.active || s.waited >= 2*s.options.StartTicks {
		return protocol.Mark{}
	}
	if _, complete := s.members.attendance(); !s.skipped && !complete {
		return noLog
	}
	var floor protocol.Mark
	var top *Status
	here := s.members.linkedHolders(s.local.Lineage)
	for _, h := range here {
		if canWin(here, h) && (top == nil || h.compareLogs(top) > 0) {
			top, floor = h, protocol.Mark{Index: h.LastIndex, Term: h.LastTerm, Lineage: h.Lineage}
		}
	}
	return floor
}

func (s *start) outlived() bool { return s.ledAfterSkip }

// pursue ends the wait when a leader is known. It skips terms when an election has to do
// without a member: that member may hold entries of terms that this store has forgotten, and
// two leaders of one term would write entries that cannot be told apart.
func (s *start) pursue() {
	switch {
	case !s.active || s.finished:
	case s.local.Blank() || s.local.Frozen():
		s.active = false
	case s.local.LeaderName != "":
		s.active, s.ledAfterSkip = false, s.skipped
		if s.ledAfterSkip {
			s.rollbacks.excuseEarlierTerms()
		}
	case !s.skipped && s.electionDue():
		unheard, complete := s.members.attendance()
		if s.waited < s.options.StartTicks && (len(unheard) > 0 || complete) {
			return
		}
		s.skipped, s.effects.SkipTerms = true, true
		s.event(Info, "electing a leader without waiting for all members; skipping terms", "missing", list(unheard),
			"store", s.local.Store, "lineage", s.local.Lineage, "term", s.local.Term)
	}
}

// countTick counts a tick of the wait.
func (s *start) countTick() {
	if s.active && s.waited < 2*s.options.StartTicks && s.electionDue() {
		s.waited++
	}
}

// electionDue reports whether the linked members could elect a leader and none of them has one.
func (s *start) electionDue() bool {
	for _, p := range s.members.peers {
		if p.connected && p.status.Lineage == s.local.Lineage && p.role.Leader != "" {
			return false
		}
	}
	return s.members.mayBeLed()
}

// waitReason says why the election has not begun, or "".
func (s *start) waitReason() string {
	missing, _ := s.members.attendance()
	if !s.active || s.skipped || len(missing) == 0 {
		return ""
	}
	return fmt.Sprintf("no leader; this node has just started and is waiting up to %s for %s, which may have the newest data",
		s.seconds(uint64(s.options.StartTicks)), list(missing))
}
