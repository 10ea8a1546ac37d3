package mesh

import (
	"fmt"
	"slices"

	"holdfast/protocol"
)

// promise returns the highest attempt that this store has promised, even if the write is not durable yet.
func (c *Core) promise() protocol.Attempt {
	if c.promised.Epoch > c.local.Promise.Epoch {
		return c.promised
	}
	return c.local.Promise
}

// unsettled reports whether a promise was handed to the owner, and local does not show it yet.
func (c *Core) unsettled() bool { return c.promise() != c.local.Promise }

// givePromise persists a promise (rule P3), gives up the leadership and drops a staged snapshot. Each
// promise has a higher epoch than the one before. The store is frozen at once, before the promise is
// durable.
func (c *Core) givePromise(attempt protocol.Attempt) {
	if attempt.Epoch <= c.promise().Epoch {
		panic(fmt.Sprintf("mesh: promise %d after %d", attempt.Epoch, c.promise().Epoch))
	}
	c.promised = attempt
	c.writeID++
	c.effects.Promise, c.effects.WriteID = &attempt, c.writeID
	c.effects.StepDown = true
	c.effects.Freeze = c.effects.Freeze || !c.local.Blank() && attempt.Epoch > c.local.Lineage.Epoch
	c.followNobody()
	if c.joiner.stage != nil && !c.off.promiseDropsStage {
		c.joiner.dropStage(fmt.Sprintf("the store promised epoch %d", attempt.Epoch))
	}
}

// answerConfirm is step 1 of a founding at a member (rule P5). The member gives up any leadership and
// persists nothing. It confirms only if its own status is still the pinned one, and if it has the same
// statuses of the other members as the founder.
//
// The second condition fences the messages that are still in flight from processes that have ended. Links
// keep the order of messages. So a node that has a member's current status has already received every
// earlier message of that member.
func (c *Core) answerConfirm(p *peer, m *Message) {
	p.asked = nil
	if refusal, reason := c.judge(m); refusal != 0 {
		c.refuse(p, m, refusal, reason)
		return
	}
	if !c.off.ownPicture {
		switch member, later := c.differs(m.Pins); {
		case later:
			c.refuse(p, m, RefusedStale, fmt.Sprintf("it has seen a later status of %s", member))
			return
		case member != "":
			p.asked, p.askedAt = m, c.now // the status that the founder has is still in flight
			return
		}
	}
	if !c.local.Blank() && !c.off.confirmStepsDown {
		c.effects.StepDown = true // a candidate too, because votes of lost stores may be in flight
		if c.local.Leader {
			c.followNobody()
			c.event(Info, "stepping down: another member wants to found a lineage, and no quorum is reachable",
				"founder", m.Status.Voter(), "epoch", m.Attempt.Epoch, "attempt", m.Attempt.ID)
		}
	}
	if told := fmt.Sprint(m.Status.Voter(), m.Attempt.Epoch); c.confirmedTo != told {
		c.confirmedTo = told
		c.event(foundingLevel(m.Attempt), "confirmed to a founder that this store is unchanged and is not a leader",
			"founder", m.Status.Voter(), "epoch", m.Attempt.Epoch, "attempt", m.Attempt.ID,
			"store", c.local.Store, "lineage", c.local.Lineage, "index", c.local.LastIndex)
	}
	c.send(p, Message{Type: TypeConfirmed, Attempt: m.Attempt})
}

// differs returns the first member whose status here differs from the pinned one, and whether the status
// here is the later one.
func (c *Core) differs(pins []Status) (member string, later bool) {
	for i := range pins {
		pin := &pins[i]
		p := c.members.peer(pin.Member)
		if p == nil || p.seen && !p.refuted && p.status.Equal(pin) {
			continue // judge checks this store's own status
		}
		later := p.seen && p.status.Store == pin.Store &&
			(p.status.Boot > pin.Boot || p.status.Boot == pin.Boot && p.status.Counter > pin.Counter)
		return pin.Member, later
	}
	return "", false
}

// answerAsked checks again the requests to confirm that are waiting for a status.
func (c *Core) answerAsked() {
	if c.finished {
		return
	}
	for _, p := range c.members.peers {
		if m := p.asked; m != nil {
			at := p.askedAt
			c.answerConfirm(p, m)
			p.askedAt = at
		}
	}
}

// answerGrant is step 3 of a founding at a member (rule P5). The response leaves only after the promise is
// durable. A repeated request gets the same response, as long as the store's log has not changed.
func (c *Core) answerGrant(p *peer, m *Message) {
	if c.local.Promise == m.Attempt && c.local.sameMemory(&m.Pinned) {
		c.send(p, Message{Type: TypeGranted, Attempt: m.Attempt})
		return
	}
	if c.unsettled() && c.promised == m.Attempt {
		return // the answer waits for the write
	}
	if refusal, reason := c.judge(m); refusal != 0 {
		c.refuse(p, m, refusal, reason)
		return
	}
	c.event(foundingLevel(m.Attempt), "promised a founder not to act in older lineages",
		"founder", m.Status.Voter(), "epoch", m.Attempt.Epoch, "attempt", m.Attempt.ID,
		"store", c.local.Store, "lineage", c.local.Lineage, "index", c.local.LastIndex)
	c.givePromise(m.Attempt)
	c.effects.AfterWrite = append(c.effects.AfterWrite, Envelope{To: p.name,
		Message: Message{Type: TypeGranted, Status: c.local.Status, Attempt: m.Attempt}})
}

// judge returns the reason to refuse a request of step 1 or 3, or zero.
func (c *Core) judge(m *Message) (Refusal, string) {
	switch promise := c.promise(); {
	case c.unsettled():
		return RefusedBusy, fmt.Sprintf("a promise of epoch %d is being written", promise.Epoch)
	case promise.Epoch >= m.Attempt.Epoch:
		return RefusedPromised, fmt.Sprintf("it promised epoch %d", promise.Epoch)
	case !c.pinned(&m.Pinned):
		return RefusedChanged, "its status changed"
	case c.local.Leader && c.local.InContact && !c.off.leaderRefuses:
		return RefusedLeading, fmt.Sprintf("it leads lineage %s and is in contact with its quorum", c.local.Lineage)
	case !c.off.leaveTest && !c.mayLeaveForFounder(m):
		reason := fmt.Sprintf("its store %s holds lineage %s to index %d, which the log of %s, lineage %s to index %d, does not contain",
			c.local.Store, c.local.Lineage, c.local.LastIndex, m.Status.Member, m.Status.Lineage, m.Status.LastIndex)
		if c.local.restored() && m.Status.restored() {
			reason = "they were restored from different backups; " + reason
		}
		c.reporter.alarm("leave/"+m.Status.Member, fmt.Sprintf("%s wants to found a new lineage without the data of %s: %s", m.Status.Member, c.options.Self, reason),
			c.reporter.eitherStore(m.Status.Voter(), c.local.Voter()))
		return RefusedLeave, reason
	case m.Unbidden && !c.options.Continue:
		return RefusedUnbidden, fmt.Sprintf("state is lost, and when_majority_lost = \"wait\" on %s requires an operator's decision: restore the lost stores, or run %s",
			c.options.Self, foundCommand(nil, m.Status.Member))
	}
	return 0, ""
}

// pinned reports whether the status that the founder pinned is still this store's status.
func (c *Core) pinned(pin *Status) bool {
	if c.off.counter {
		return c.local.sameMemory(pin)
	}
	return c.local.Status.Equal(pin)
}

// mayLeaveForFounder applies the leave rule (P4) to the founder's log. That log contains this store's log,
// or ranks at least as high in the same lineage. So it lacks no acknowledged entry of this store.
func (c *Core) mayLeaveForFounder(m *Message) bool {
	if c.local.Blank() || c.mayLeave || c.grantedAny(m.Foundings) || m.Contained && !c.local.restored() {
		return true
	}
	return m.Status.Lineage == c.local.Lineage && (m.Status.compareLogs(&c.local.Status) >= 0 || c.off.rankByFounding)
}

// grantedAny reports whether this store has granted one of the foundings. It compares whole attempts,
// because two attempts may have the same epoch.
func (c *Core) grantedAny(foundings []protocol.Founding) bool {
	for _, f := range foundings {
		if c.off.exactAttempt && c.local.Promise.Epoch >= f.Attempt.Epoch {
			return true
		}
		if f.Attempt.ID != 0 && (f.Attempt == c.local.Promise || slices.Contains(c.local.Granted, f.Attempt)) {
			return true
		}
	}
	return false
}

func (c *Core) refuse(p *peer, m *Message, refusal Refusal, reason string) {
	if told := fmt.Sprint(m.Status.Voter(), m.Attempt.Epoch, reason); c.refusedTo != told {
		c.refusedTo = told
		c.event(Info, "refused a founding request", "founder", m.Status.Voter(), "epoch", m.Attempt.Epoch, "attempt", m.Attempt.ID,
			"refusal", refusal, "reason", reason, "store", c.local.Store, "lineage", c.local.Lineage, "index", c.local.LastIndex)
	}
	c.send(p, Message{Type: TypeRefused, Attempt: m.Attempt, Refusal: refusal, Reason: reason})
}
