package mesh

import (
	"fmt"
	"slices"

	"holdfast/protocol"
)

// handoverSeconds is how long a new leader removes no connected member. That member may be the
// previous leader, which still has to pass on the requests of its clients.
const handoverSeconds = 2

// steward does a leader's work for the other members. It offers snapshots, changes the configuration
// and bumps the epoch (rules P2, P4, P6 and P11).
type steward struct {
	*env
	reporter *reporter
	alarms   *alarms
	adviser  *adviser

	lead leadership
}

// leadership is the state that a leader keeps for one term.
type leadership struct {
	term     uint64 // zero while this store does not lead
	learners []protocol.Voter
	removeAt uint64 // tick from which a connected member may be removed
	// changed is the configuration that a change was last proposed on, at
	// changedAt; the proposal may have failed.
	changed   protocol.Configuration
	changedAt uint64
	bumped    uint64 // epoch proposed last, at bumpedAt
	bumpedAt  uint64
}

// question is the nonce that a leader sends to a member before it replaces the member's store (rule
// P2). Only a response to a request that was sent after the old store was listed proves that this store
// is gone. An ordinary status may have been in flight since before then.
type question struct {
	listed protocol.StoreID // zero: nothing was asked
	nonce  uint64           // kept when the request is repeated, because the response may be slow
	at     uint64           // tick of the last request
	store  protocol.StoreID // of the reply; zero: none yet
}

func (q *question) answered(m *Message) {
	if q.listed != 0 && q.nonce == m.Nonce {
		q.store = m.Status.Store
	}
}

// pursue offers snapshots, replaces lost stores, adds learners that have caught up, and bumps the
// epoch.
func (st *steward) pursue() {
	if st.finished {
		return
	}
	if !st.local.leads() {
		if st.lead.term != 0 {
			st.endLeadership()
		}
		if st.local.Leader && st.local.InContact && !st.off.serveLagging {
			st.serveLagging()
		}
		return
	}
	if st.lead.term != st.local.Term {
		st.endLeadership()
		st.lead.term, st.lead.removeAt = st.local.Term, st.now+uint64(handoverSeconds*st.options.SecondTicks)
	}
	rival := st.members.rival()
	st.members.countWholeList(rival != nil)
	for _, p := range st.members.peers {
		st.serve(p)
	}
	st.relearn()
	st.change(rival != nil)
	st.bump(rival)
}

func (st *steward) endLeadership() {
	st.lead = leadership{}
	st.members.countWholeList(false)
	for _, p := range st.members.peers {
		p.question, p.offeredAt = question{}, 0
	}
}

// serve offers a snapshot to a member that needs one. If the member has a new store, it sends the
// question that the replacement requires.
func (st *steward) serve(p *peer) {
	if !p.connected || !p.seen || !st.members.admits(p) {
		return
	}
	listed, isListed := st.local.Configuration.Store(p.name)
	f, _ := st.local.follower(p.status.Voter())
	switch {
	case !st.members.holds(p):
		st.offer(p, false)
	case f.Lagging:
		st.offer(p, true)
	case st.off.holderStays && (!isListed || listed != p.status.Store):
		st.offer(p, false)
	}
	if !st.members.holds(p) || !isListed || listed == p.status.Store {
		return
	}
	q := &p.question
	switch {
	case q.listed != listed:
		*q = question{listed: listed, nonce: st.fresh()}
	case q.store != 0 || st.now < q.at+st.retry(1):
		return
	}
	q.at = st.now
	st.send(p, Message{Type: TypeAsk, Nonce: q.nonce})
}

// serveLagging offers snapshots to lagging followers before the leader has committed an entry of its
// own term. That entry may need the acknowledgement of just such a follower. The offer is safe, because
// a snapshot holds only committed entries.
func (st *steward) serveLagging() {
	for _, p := range st.members.peers {
		if f, _ := st.local.follower(p.status.Voter()); p.connected && st.members.holds(p) && f.Lagging {
			st.offer(p, true)
		}
	}
}

// offer offers a snapshot to a member whenever the member's status has changed, and every RetryTicks.
func (st *steward) offer(p *peer, catchUp bool) {
	if p.offeredAt != 0 && st.now < p.offeredAt+st.retry(1) && p.offered.Equal(&p.status) {
		return
	}
	p.offeredAt, p.offered = max(st.now, 1), p.status
	st.send(p, Message{
		Type: TypeOffer, Role: st.reporter.role(), Pinned: p.status, Contained: contains(st.local.Log, &p.status),
		Foundings: st.local.Foundings, CatchUp: catchUp,
	})
}

// relearn updates the learners. A learner holds the lineage, and its member has no voter yet.
func (st *steward) relearn() {
	same := true
	count := 0
	for _, p := range st.members.peers {
		if !st.members.learner(p) {
			continue
		}
		same = same && count < len(st.lead.learners) && st.lead.learners[count] == p.status.Voter()
		count++
	}
	if same && count == len(st.lead.learners) {
		return
	}
	learners := make([]protocol.Voter, 0, count)
	for _, p := range st.members.peers {
		if st.members.learner(p) {
			learners = append(learners, p.status.Voter())
		}
	}
	before := st.lead.learners
	st.lead.learners = learners
	st.effects.Relearn, st.effects.Learners = true, learners
	for _, v := range learners {
		if slices.Contains(before, v) {
			continue
		}
		st.event(Debug, "replicating to a learner", "voter", v, "lineage", st.local.Lineage, "epoch", st.local.Epoch)
	}
}

// change proposes the next change of the configuration, one at a time. First it removes a member that
// is to leave (rule P11). Then it adds a learner that has caught up. Then it removes the voter of a
// member that has a new store (rule P2: remove, then add).
func (st *steward) change(rivalled bool) {
	l := &st.lead
	if st.local.ChangePending || l.changedAt != 0 && st.now < l.changedAt+st.retry(1) && l.changed.Equal(st.local.Configuration) {
		return
	}
	if st.removeSurplus(rivalled) {
		return
	}
	for _, p := range st.members.peers {
		if f, ok := st.local.follower(p.status.Voter()); st.members.learner(p) && ok && f.CaughtUp && !f.Lagging {
			v := p.status.Voter()
			st.effects.Add, st.effects.Members = &v, st.members.membersWith(p.name)
			st.proposed(Debug, "adding a voter: it holds the lineage and has caught up", "voter", v)
			return
		}
	}
	for _, p := range st.members.peers {
		listed, ok := st.local.Configuration.Store(p.name)
		if !ok || !st.members.holds(p) || listed == p.status.Store {
			continue
		}
		gone := p.question.listed == listed && p.question.store != 0 && p.question.store != listed
		if !gone && !st.off.nonce {
			continue
		}
		now := p.status.Voter()
		if st.off.removeThenAdd {
			st.effects.Add = &now
			st.proposed(Info, "replacing a voter in one step", "voter", now)
			return
		}
		st.effects.Remove = &protocol.Voter{Name: p.name, Store: listed}
		st.effects.Members = st.members.membersWith(p.name)
		st.proposed(Info, "removing a voter: the member has a new store", "voter", *st.effects.Remove, "store", now.Store)
		return
	}
}

// removeSurplus proposes to remove a member that is to leave, and reports whether it did. Nobody goes
// while a rival lineage lives, because both lineages might then have a majority of their members.
func (st *steward) removeSurplus(rivalled bool) bool {
	leaving := st.members.surplus()
	if leaving == nil || rivalled || leaving.connected && st.now < st.lead.removeAt {
		return false
	}
	st.effects.Members = st.members.membersWithout(leaving.name)
	if store, votes := st.local.Configuration.Store(leaving.name); votes {
		st.effects.Remove = &protocol.Voter{Name: leaving.name, Store: store}
	}
	st.proposed(Info, "removing a member: it is no longer in the member list", "member", leaving.name)
	return true
}

// Heirs returns the voters to which this leader has to hand over, because the agreed list lacks
// it. It is empty at all other times.
func (c *Core) Heirs() (names []string) {
	if !c.local.leads() {
		return nil
	}
	return c.members.heirs()
}

func (st *steward) proposed(level Level, text string, details ...any) {
	st.lead.changed, st.lead.changedAt = st.local.Configuration, max(st.now, 1)
	st.event(level, text, append(details, "lineage", st.local.Lineage, "epoch", st.local.Epoch, "configuration", st.local.Configuration)...)
}

// bump commits an epoch above every foreign promise and epoch, so that their stores can join (rule P6).
// If two lineages are live, neither bumps, because they would outbid each other for ever.
func (st *steward) bump(rival *Status) {
	foreign, source := st.members.foreign()
	if rival != nil {
		st.alarms.raise("rival/"+rival.Lineage.String(), fmt.Sprintf("two lineages are active: %s leads %s with voters %s, and %s is in %s with voters %s",
			st.options.Self, st.local.Lineage, st.local.Configuration, rival.Member, rival.Lineage, rival.Configuration),
			st.adviser.eitherLineage(st.local.Lineage, rival.Lineage))
		if !st.off.oneLive {
			return
		}
	}
	if st.members.succeeded() != nil {
		return // it must not outbid the lineage that replaced it (rule P9)
	}
	l := &st.lead
	if foreign < st.local.Epoch || st.off.bump || l.bumped > foreign && st.now < l.bumpedAt+st.retry(1) {
		return
	}
	l.bumped, l.bumpedAt = foreign+1, st.now
	st.effects.Bump = l.bumped
	st.event(Info, "raising the epoch above that of another lineage or founding attempt", "epoch", st.local.Epoch, "foreign", foreign, "of", source,
		"to", l.bumped, "lineage", st.local.Lineage)
}
