package replication

import (
	"cmp"
	"slices"

	"holdfast/protocol"
)

// hurryTicks bounds the random pause before a campaign when the leader's
// connection broke: long enough to keep followers that notice together apart.
const hurryTicks = 3

// restTimer starts a fresh, random election timeout. A sole voter has nobody
// to wait for.
func (c *Core) restTimer() {
	c.quiet = 0
	c.timeout = c.options.ElectionTicks + c.random.IntN(c.options.ElectionTicks)
	if c.eligible() && len(c.newest().Configuration.Voters) == 1 {
		c.timeout = 1
	}
	c.restHoldBack()
}

func (c *Core) restHoldBack() {
	if c.holdBack = 0; c.reluctant && len(c.newest().Configuration.Voters) > 1 {
		c.holdBack = c.options.ElectionTicks
	}
}

// SetReluctant makes the core campaign one election timeout later than the others, or a few ticks
// later if the leader's connection broke. It stops waiting when it refuses a pre-vote, because that
// candidate may be unable to win without it. It votes as before, and obeys a leader's transfer.
func (c *Core) SetReluctant(reluctant bool) {
	if c.reluctant != reluctant {
		c.reluctant = reluctant
		c.restHoldBack()
	}
}

// eligible reports whether this store may stand for election.
func (c *Core) eligible() bool {
	return !c.stopped() && c.newest().Configuration.Contains(c.self) && compareLogs(c.log.lastPosition(), c.floor) >= 0
}

// deserves reports whether a log that ends at this position may have this store's vote.
func (c *Core) deserves(end protocol.Mark) bool {
	return compareLogs(end, c.log.lastPosition()) >= 0 && compareLogs(end, c.floor) >= 0
}

// SetVoteFloor makes the core vote only for logs that end at floor or later, and stand for
// election only with such a log (rule P8). The zero Mark lifts that. Refusing a vote is always
// safe; the owner sees to it that the floor is lifted in time.
func (c *Core) SetVoteFloor(floor protocol.Mark) { c.floor = floor }

// randomTermSkip bounds the random part of a skip.
const randomTermSkip = 1_000_000

// SkipTerms moves on to a term that no leader can have used, even if the store was rolled back
// and has forgotten later terms (rule P8). The term is the wall clock in milliseconds, so that
// it is also above a forgotten skip. Where the clock is behind, a random term is only different.
func (c *Core) SkipTerms(clockMillis uint64) {
	if c.stopped() {
		return
	}
	term := clockMillis
	if least := c.state.Term + protocol.MinTermSkip; term < least {
		term = least + c.random.Uint64N(randomTermSkip)
	}
	c.becomeFollower(term, protocol.Voter{})
}

// sticky reports whether a leader was heard so lately that no other is wanted.
// A leader that loses its quorum finds out by itself (check-quorum).
func (c *Core) sticky() bool {
	return c.leader != protocol.Voter{} && (c.role == Leader || c.quiet < c.options.ElectionTicks)
}

// PeerDown tells that the connection to a store broke. When it is the leader,
// its process is probably dead, and the core campaigns within hurryTicks
// instead of waiting out the timeout; pre-vote keeps a false alarm harmless.
func (c *Core) PeerDown(v protocol.Voter) {
	switch {
	case c.stopped():
	case c.role == Leader:
		if p := c.peer(v); p != nil {
			p.down = true
			p.probe(p.match + 1)
		}
	case c.leader == v:
		c.leader = protocol.Voter{}
		if !c.eligible() {
			return
		}
		c.quiet, c.timeout, c.holdBack = 0, c.random.IntN(hurryTicks+1), min(c.holdBack, 2*hurryTicks)
		if c.timeout+c.holdBack == 0 {
			c.campaignAsking()
		}
	}
}

// campaignAsking starts a campaign with a pre-vote: the term is raised only
// when a majority says that it would vote for this store.
func (c *Core) campaignAsking() {
	c.becomeFollower(c.state.Term, protocol.Voter{})
	c.role = PreCandidate
	c.votes.reset()
	c.votes.record(c.self, true)
	if c.votes.won(c.newest().Configuration) {
		c.campaign(false)
		return
	}
	for _, v := range c.newest().Configuration.Voters {
		if v != c.self {
			c.send(Message{Type: PreVote, To: v, Term: c.state.Term + 1, At: c.log.lastPosition()})
		}
	}
}

// campaign stands for election in a new term.
//
// The requests leave only when term, vote and log are durable. A candidate that
// asked earlier and forgot could ask again in the same term with a shorter log,
// and count grants that were given for the longer one.
func (c *Core) campaign(transfer bool) {
	c.becomeFollower(c.state.Term+1, protocol.Voter{})
	c.role = Candidate
	c.state.Vote = c.self.Store
	c.votes.reset()
	c.ownVote = 0 // counted by Persisted
	for _, v := range c.newest().Configuration.Voters {
		if v != c.self {
			c.promise(Message{Type: Vote, To: v, At: c.log.lastPosition(), Transfer: transfer})
		}
	}
}

// awaitsOwnVote reports whether this store stands for election and its own vote is not
// durable yet. However slow the disk is, another campaign would only begin that again.
func (c *Core) awaitsOwnVote() bool {
	return c.role == Candidate && !slices.Contains(c.votes.granted, c.self)
}

// stepPreVote says whether the sender could have this store's vote.
func (c *Core) stepPreVote(m *Message) {
	free := m.Term > c.state.Term || c.state.Vote == 0 || c.state.Vote == m.From.Store
	grant := free && !c.sticky() && c.deserves(m.At) && !c.outranks(m)
	reply := Message{Type: PreVoteReply, To: m.From, Reject: !grant}
	if grant {
		reply.Term = m.Term
	} else {
		c.holdBack = 0
	}
	c.send(reply)
}

// outranks reports whether this store is asking for the same pre-votes and has
// precedence, by log and then by name. Were both to grant, both would go on to
// a real election in the same term and split the vote. Whoever has refused this
// store already does not clash with it.
func (c *Core) outranks(m *Message) bool {
	return c.role == PreCandidate && !slices.Contains(c.votes.refused, m.From) &&
		cmp.Or(compareLogs(c.log.lastPosition(), m.At), cmp.Compare(m.From.Name, c.self.Name)) > 0
}

// stepVote grants the vote of the term to the first candidate whose log is at
// least as up to date (Raft, sections 5.2 and 5.4.1).
func (c *Core) stepVote(m *Message) {
	free := c.state.Vote == m.From.Store || c.state.Vote == 0 && c.leader == protocol.Voter{}
	if !free || !c.deserves(m.At) {
		c.send(Message{Type: VoteReply, To: m.From, Reject: true})
		return
	}
	c.state.Vote = m.From.Store
	c.restTimer()
	c.promise(Message{Type: VoteReply, To: m.From})
}

// stepVoteReply counts an answer to the present campaign.
func (c *Core) stepVoteReply(m *Message) {
	switch {
	case m.Type == VoteReply && c.role == Candidate:
		c.votes.record(m.From, !m.Reject)
	case m.Type == PreVoteReply && c.role == PreCandidate && (m.Reject || m.Term == c.state.Term+1):
		c.votes.record(m.From, !m.Reject)
	default:
		return
	}
	c.decideCampaign()
}

// decideCampaign acts once the answers decide the campaign.
func (c *Core) decideCampaign() {
	configuration := c.newest().Configuration
	switch {
	case c.votes.won(configuration) && c.role == PreCandidate:
		c.campaign(false)
	case c.votes.won(configuration):
		c.becomeLeader()
	case c.votes.lost(configuration):
		c.becomeFollower(c.state.Term, protocol.Voter{})
	}
}

// countOwnVote counts a candidate's vote for itself once it is durable. Only then do the
// requests leave, so the time for the answers begins.
func (c *Core) countOwnVote(persisted uint64) {
	if c.role == Candidate && c.ownVote != 0 && c.ownVote <= persisted {
		if c.awaitsOwnVote() {
			c.quiet = 0
		}
		c.votes.record(c.self, true)
		c.decideCampaign()
	}
}

// stepTimeoutNow stands for election at once, without a pre-vote, because the
// leader asks for it.
func (c *Core) stepTimeoutNow(m *Message) {
	if c.eligible() && c.role == Follower && c.leader == m.From {
		c.campaign(true)
	}
}
