package mesh

import (
	"fmt"

	"holdfast/protocol"
)

// granter responds to the requests of founders (rule P5), and gives every promise of this store.
type granter struct {
	*env
	restorer *restorer
	promises *promises
	joiner   *joiner
	alarms   *alarms
	adviser  *adviser

	// confirmedTo and refusedTo name the last request that was logged, because founders repeat
	// their requests.
	confirmedTo, refusedTo string
}

// promise persists a promise and drops a staged snapshot (rule P3). It returns the ID of the write.
func (g *granter) promise(attempt protocol.Attempt) uint64 {
	writeID := g.promises.write(attempt)
	if g.joiner.staging() && !g.off.promiseDropsStage {
		g.joiner.dropStage(fmt.Sprintf("the store promised epoch %d", attempt.Epoch))
	}
	return writeID
}

// expireRequests drops the waiting requests that their founders no longer repeat.
func (g *granter) expireRequests() {
	for _, p := range g.members.peers {
		if p.asked != nil && g.now > p.askedAt+g.retry(patience) {
			p.asked = nil
		}
	}
}

// answerConfirm is step 1 of a founding at a member (rule P5). The member gives up any leadership and
// persists nothing. It confirms only if its own status is still the pinned one, and if it has the same
// statuses of the other members as the founder.
//
// The second condition fences the messages that are still in flight from processes that have ended. Links
// keep the order of messages. So a node that has a member's current status has already received every
// earlier message of that member.
func (g *granter) answerConfirm(p *peer, m *Message) {
	p.asked = nil
	if refusal, reason := g.judge(m); refusal != 0 {
		g.refuse(p, m, refusal, reason)
		return
	}
	if !g.off.ownPicture {
		switch member, later := g.differs(m.Pins); {
		case later:
			g.refuse(p, m, RefusedStale, fmt.Sprintf("it has seen a later status of %s", member))
			return
		case member != "":
			p.asked, p.askedAt = m, g.now // the status that the founder has is still in flight
			return
		}
	}
	if !g.local.Blank() && !g.off.confirmStepsDown {
		g.effects.StepDown = true // a candidate too, because votes of lost stores may be in flight
		if g.local.Leader {
			g.followNobody()
			g.event(Info, "stepping down: another member wants to found a lineage, and no quorum is reachable",
				"founder", m.Status.Voter(), "epoch", m.Attempt.Epoch, "attempt", m.Attempt.ID)
		}
	}
	if told := fmt.Sprint(m.Status.Voter(), m.Attempt.Epoch); g.confirmedTo != told {
		g.confirmedTo = told
		g.event(foundingLevel(m.Attempt), "confirmed to a founder that this store is unchanged and is not a leader",
			"founder", m.Status.Voter(), "epoch", m.Attempt.Epoch, "attempt", m.Attempt.ID,
			"store", g.local.Store, "lineage", g.local.Lineage, "index", g.local.LastIndex)
	}
	g.send(p, Message{Type: TypeConfirmed, Attempt: m.Attempt})
}

// differs returns the first member whose status here differs from the pinned one, and whether the status
// here is the later one.
func (g *granter) differs(pins []Status) (member string, later bool) {
	for i := range pins {
		pin := &pins[i]
		p := g.members.peer(pin.Member)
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
func (g *granter) answerAsked() {
	if g.finished {
		return
	}
	for _, p := range g.members.peers {
		if m := p.asked; m != nil {
			at := p.askedAt
			g.answerConfirm(p, m)
			p.askedAt = at
		}
	}
}

// answerGrant is step 3 of a founding at a member (rule P5). The response leaves only after the promise is
// durable. A repeated request gets the same response, as long as the store's log has not changed.
func (g *granter) answerGrant(p *peer, m *Message) {
	if g.local.Promise == m.Attempt && g.local.sameMemory(&m.Pinned) {
		g.send(p, Message{Type: TypeGranted, Attempt: m.Attempt})
		return
	}
	if g.promises.unsettled() && g.promises.highest() == m.Attempt {
		return // the answer waits for the write
	}
	if refusal, reason := g.judge(m); refusal != 0 {
		g.refuse(p, m, refusal, reason)
		return
	}
	g.event(foundingLevel(m.Attempt), "promised a founder not to act in older lineages",
		"founder", m.Status.Voter(), "epoch", m.Attempt.Epoch, "attempt", m.Attempt.ID,
		"store", g.local.Store, "lineage", g.local.Lineage, "index", g.local.LastIndex)
	g.promise(m.Attempt)
	g.effects.AfterWrite = append(g.effects.AfterWrite, Envelope{To: p.name,
		Message: Message{Type: TypeGranted, Status: g.local.Status, Archive: g.members.archive, Record: g.members.record, Attempt: m.Attempt}})
}

// judge returns the reason to refuse a request of step 1 or 3, or zero.
func (g *granter) judge(m *Message) (Refusal, string) {
	switch promise := g.promises.highest(); {
	case g.promises.unsettled():
		return RefusedBusy, fmt.Sprintf("a promise of epoch %d is being written", promise.Epoch)
	case promise.Epoch >= m.Attempt.Epoch:
		return RefusedPromised, fmt.Sprintf("it promised epoch %d", promise.Epoch)
	case !g.pinned(&m.Pinned):
		return RefusedChanged, "its status changed"
	case g.local.Leader && g.local.InContact && !g.off.leaderRefuses:
		return RefusedLeading, fmt.Sprintf("it leads lineage %s and is in contact with its quorum", g.local.Lineage)
	case !g.off.leaveTest && !g.mayLeaveForFounder(m):
		end := Position{Lineage: m.Status.Lineage, Index: m.Status.LastIndex}
		if m.Status.Blank() {
			end = m.Archive.End
		}
		reason := fmt.Sprintf("its store %s holds lineage %s to index %d, which the log of %s, lineage %s to index %d, does not contain",
			g.local.Store, g.local.Lineage, g.local.LastIndex, m.Status.Member, end.Lineage, end.Index)
		if g.local.restored() && m.Status.restored() {
			reason = "they were restored from different backups; " + reason
		}
		g.alarms.raise("leave/"+m.Status.Member, fmt.Sprintf("%s wants to found a new lineage without the data of %s: %s", m.Status.Member, g.options.Self, reason),
			g.adviser.eitherStore(m.Status.Voter(), g.local.Voter()))
		return RefusedLeave, reason
	case m.Status.Blank() && !m.Archive.usable() && g.members.archive.usable():
		return RefusedStale, "it has an archive, so the cluster is not empty"
	case m.Status.Blank() && !m.Archive.proven() && g.restorer.doubt() != "":
		return RefusedUnbidden, g.restorer.doubt()
	case m.Archive.usable() && !g.members.eligible(&m.Archive): // the founder may not have heard of the record
		return RefusedUnbidden, g.members.describeLeftArchive(m.Status.Member, &m.Archive)
	case m.Unbidden && g.members.isLeft(&m.Status):
		return RefusedUnbidden, sentence(g.members.describeLeftStore(&m.Status))
	case m.Unbidden && !g.options.Continue:
		return RefusedUnbidden, fmt.Sprintf("state is lost, and when_majority_lost = \"wait\" on %s requires an operator's decision: restore the lost stores, or run %s",
			g.options.Self, foundCommand(nil, m.Status.Member))
	}
	return 0, ""
}

// pinned reports whether the status that the founder pinned is still this store's status.
func (g *granter) pinned(pin *Status) bool {
	if g.off.counter {
		return g.local.sameMemory(pin)
	}
	return g.local.Status.Equal(pin)
}

// mayLeaveForFounder applies the leave rule (P4) to the founder's log. That log contains this store's log,
// or ranks at least as high in the same lineage. So it lacks no acknowledged entry of this store.
func (g *granter) mayLeaveForFounder(m *Message) bool {
	if g.local.Blank() || g.promises.mayLeaveFor(m.Foundings) || m.Contained && !g.local.restored() {
		return true
	}
	return m.Status.Lineage == g.local.Lineage && (m.Status.compareLogs(&g.local.Status) >= 0 || g.off.rankByFounding)
}

func (g *granter) refuse(p *peer, m *Message, refusal Refusal, reason string) {
	if told := fmt.Sprint(m.Status.Voter(), m.Attempt.Epoch, reason); g.refusedTo != told {
		g.refusedTo = told
		g.event(Info, "refused a founding request", "founder", m.Status.Voter(), "epoch", m.Attempt.Epoch, "attempt", m.Attempt.ID,
			"refusal", refusal, "reason", reason, "store", g.local.Store, "lineage", g.local.Lineage, "index", g.local.LastIndex)
	}
	g.send(p, Message{Type: TypeRefused, Attempt: m.Attempt, Refusal: refusal, Reason: reason})
}
