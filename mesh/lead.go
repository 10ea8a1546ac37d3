package mesh

import (
	"fmt"
	"slices"

	"holdfast/protocol"
)

// handoverSeconds is how long a new leader removes no connected member. That member may be the
// previous leader, which still has to pass on the requests of its clients.
const handoverSeconds = 2

// leadership is what a leader keeps while it leads one term.
type leadership struct {
	term     uint64 // of the leadership that the rest belongs to; zero: none
	learners []protocol.Voter
	rivalled bool   // another lineage lives among the peers
	removeAt uint64 // tick from which a connected member may be removed
	// changed is the configuration that a change was last proposed on, at
	// changedAt; the proposal may have failed.
	changed   protocol.Configuration
	changedAt uint64
	bumped    uint64 // epoch proposed last, at bumpedAt
	bumpedAt  uint64
}

// question is what a leader asked a member before it replaces its store: "A
// leader replaces a listed storeID only on a reply to a request that it sent
// after it knew that ID was listed" (rule P2). A status that was on its way
// before cannot be told from one that tells of the listed store's end.
type question struct {
	listed protocol.StoreID // zero: nothing was asked
	nonce  uint64           // stays when the request is repeated: an answer may take longer than the pause
	at     uint64           // tick of the last request
	store  protocol.StoreID // of the reply; zero: none yet
}

func (q *question) answered(m *Message) {
	if q.listed != 0 && q.nonce == m.Nonce {
		q.store = m.Status.Store
	}
}

// leadMembers does what a leader does for the others: offers copies, replaces
// stores that are gone, adds those that caught up, and bumps the epoch.
func (c *Core) leadMembers() {
	if c.finished {
		return
	}
	if !c.local.leads() {
		if c.lead.term != 0 {
			c.endLeadership()
		}
		if c.local.Leader && c.local.InContact && !c.off.serveLagging {
			c.serveLagging()
		}
		return
	}
	if c.lead.term != c.local.Term {
		c.endLeadership()
		c.lead.term, c.lead.removeAt = c.local.Term, c.now+uint64(handoverSeconds*c.options.SecondTicks)
	}
	rival := c.members.rival()
	c.lead.rivalled = rival != nil
	for _, p := range c.members.peers {
		c.serve(p)
	}
	c.relearn()
	c.change()
	c.bump(rival)
}

func (c *Core) endLeadership() {
	c.lead = leadership{}
	for _, p := range c.members.peers {
		p.question, p.offeredAt = question{}, 0
	}
}

// serve offers a copy to a member that needs one, and asks the question that a
// replacement needs.
func (c *Core) serve(p *peer) {
	if !p.connected || !p.seen || !c.members.admits(p) {
		return
	}
	listed, isListed := c.local.Configuration.Store(p.name)
	f, _ := c.local.follower(p.status.Voter())
	switch {
	case !c.members.holds(p):
		c.offer(p, false)
	case f.Lagging:
		c.offer(p, true)
	case c.off.holderStays && (!isListed || listed != p.status.Store):
		c.offer(p, false)
	}
	if !c.members.holds(p) || !isListed || listed == p.status.Store {
		return
	}
	q := &p.question
	switch {
	case q.listed != listed:
		*q = question{listed: listed, nonce: c.fresh()}
	case q.store != 0 || c.now < q.at+c.retry(1):
		return
	}
	q.at = c.now
	c.send(p, Message{Type: TypeAsk, Nonce: q.nonce})
}

// serveLagging offers copies to those that lag behind what this store keeps,
// before the leader has committed an entry of its own term: that entry may wait
// for the acknowledgement of just such a voter. It changes nothing else, and the
// copy has only what is committed.
func (c *Core) serveLagging() {
	for _, p := range c.members.peers {
		if f, _ := c.local.follower(p.status.Voter()); p.connected && c.members.holds(p) && f.Lagging {
			c.offer(p, true)
		}
	}
}

// offer tells the member that a copy can be had, when it has not been told of
// the present state, and again every RetryTicks.
func (c *Core) offer(p *peer, catchUp bool) {
	if p.offeredAt != 0 && c.now < p.offeredAt+c.retry(1) && p.offered.Equal(&p.status) {
		return
	}
	p.offeredAt, p.offered = max(c.now, 1), p.status
	c.send(p, Message{
		Type: TypeOffer, Role: c.role(), Pinned: p.status, Contained: contains(c.local.Log, &p.status),
		Foundings: c.local.Foundings, CatchUp: catchUp,
	})
}

// relearn sets the stores to which the leader replicates before they are voters:
// those that hold the lineage under a name that no store is listed for.
func (c *Core) relearn() {
	same := true
	count := 0
	for _, p := range c.members.peers {
		if !c.members.learner(p) {
			continue
		}
		same = same && count < len(c.lead.learners) && c.lead.learners[count] == p.status.Voter()
		count++
	}
	if same && count == len(c.lead.learners) {
		return
	}
	learners := make([]protocol.Voter, 0, count)
	for _, p := range c.members.peers {
		if c.members.learner(p) {
			learners = append(learners, p.status.Voter())
		}
	}
	before := c.lead.learners
	c.lead.learners = learners
	c.effects.Relearn, c.effects.Learners = true, learners
	for _, v := range learners {
		if slices.Contains(before, v) {
			continue
		}
		c.event(Debug, "replicating to a learner", "voter", v, "lineage", c.local.Lineage, "epoch", c.local.Epoch)
	}
}

// change proposes the next change of the configuration, one at a time: first it
// removes a member that is to leave (rule P11), then it adds a learner that caught
// up, then it removes a listed store in whose place the member has another (rule P2:
// remove, then add).
func (c *Core) change() {
	l := &c.lead
	if c.local.ChangePending || l.changedAt != 0 && c.now < l.changedAt+c.retry(1) && l.changed.Equal(c.local.Configuration) {
		return
	}
	if c.removeSurplus() {
		return
	}
	for _, p := range c.members.peers {
		if f, ok := c.local.follower(p.status.Voter()); c.members.learner(p) && ok && f.CaughtUp && !f.Lagging {
			v := p.status.Voter()
			c.effects.Add, c.effects.Members = &v, c.members.membersWith(p.name)
			c.proposed(Debug, "adding a voter: it holds the lineage and has caught up", "voter", v)
			return
		}
	}
	for _, p := range c.members.peers {
		listed, ok := c.local.Configuration.Store(p.name)
		if !ok || !c.members.holds(p) || listed == p.status.Store {
			continue
		}
		gone := p.question.listed == listed && p.question.store != 0 && p.question.store != listed
		if !gone && !c.off.nonce {
			continue
		}
		now := p.status.Voter()
		if c.off.removeThenAdd {
			c.effects.Add = &now
			c.proposed(Info, "replacing a voter in one step", "voter", now)
			return
		}
		c.effects.Remove = &protocol.Voter{Name: p.name, Store: listed}
		c.effects.Members = c.members.membersWith(p.name)
		c.proposed(Info, "removing a voter: the member has a new store", "voter", *c.effects.Remove, "store", now.Store)
		return
	}
}

// removeSurplus proposes to remove a member that is to leave, and reports whether it did. Nobody goes
// while a rival lineage lives, because both lineages might then have a majority of their members.
func (c *Core) removeSurplus() bool {
	leaving := c.members.surplus()
	if leaving == nil || c.lead.rivalled || leaving.connected && c.now < c.lead.removeAt {
		return false
	}
	c.effects.Members = c.members.membersWithout(leaving.name)
	if store, votes := c.local.Configuration.Store(leaving.name); votes {
		c.effects.Remove = &protocol.Voter{Name: leaving.name, Store: store}
	}
	c.proposed(Info, "removing a member: it is no longer in the member list", "member", leaving.name)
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

func (c *Core) proposed(level Level, text string, details ...any) {
	c.lead.changed, c.lead.changedAt = c.local.Configuration, max(c.now, 1)
	c.event(level, text, append(details, "lineage", c.local.Lineage, "epoch", c.local.Epoch, "configuration", c.local.Configuration)...)
}

// bump commits an epoch above every foreign promise and epoch, so that the
// stores which gave or hold them can join (rule P6). Of two live lineages
// neither bumps: they would outbid each other, and none of them is the right one.
func (c *Core) bump(rival *Status) {
	foreign, source := c.members.foreign()
	if rival != nil {
		c.alarm("rival/"+rival.Lineage.String(), fmt.Sprintf("two lineages are active: %s leads %s with voters %s, and %s is in %s with voters %s",
			c.options.Self, c.local.Lineage, c.local.Configuration, rival.Member, rival.Lineage, rival.Configuration),
			c.eitherLineage(c.local.Lineage, rival.Lineage))
		if !c.off.oneLive {
			return
		}
	}
	if c.members.succeeded() != nil {
		return // it must not outbid the lineage that replaced it (rule P9)
	}
	l := &c.lead
	if foreign < c.local.Epoch || c.off.bump || l.bumped > foreign && c.now < l.bumpedAt+c.retry(1) {
		return
	}
	l.bumped, l.bumpedAt = foreign+1, c.now
	c.effects.Bump = l.bumped
	c.event(Info, "raising the epoch above that of another lineage or founding attempt", "epoch", c.local.Epoch, "foreign", foreign, "of", source,
		"to", l.bumped, "lineage", c.local.Lineage)
}
