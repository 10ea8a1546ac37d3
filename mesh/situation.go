package mesh

import (
	"fmt"
	"slices"

	"holdfast/protocol"
)

// situation says where this node stands, why, and what would let it go on.
// Nothing waits silently: whatever keeps a node from taking part has a sentence.
func (c *Core) situation() (state State, reason, remedy string) {
	if a := c.ownAlarm(); a != nil {
		return StateAlarmed, a.text, a.remedy
	}
	state, reason, remedy = c.standing()
	if c.local.Hindrance != "" { // without its disk nothing else that it waits for helps
		reason, remedy = c.local.Hindrance, ""
	}
	return state, reason, remedy
}

// standing is the situation as far as the protocols go.
func (c *Core) standing() (State, string, string) {
	switch leader := c.leader(); {
	case c.attempt != nil:
		return StateFounding, c.attempt.progress(), ""
	case c.stage != nil:
		return StateJoining, c.stage.progress(), ""
	case leader == "" && c.members.excludedBy() != nil && !c.crowded():
		return c.members.outside(c.members.excludedBy())
	case c.local.Blank() || c.local.Frozen():
		return c.withoutVoice()
	case c.crowded():
		return StateWaiting, "lagging behind the leader; cannot receive a snapshot: " + c.cramped, ""
	case leader == "":
		return c.withoutLeader()
	case c.local.Configuration.Contains(c.local.Voter()):
		reason, remedy := c.hampered(leader)
		return StateVoter, reason, remedy
	default:
		return StateLearner, c.notListed(leader), ""
	}
}

// crowded reports that this store needs a copy, and had no room for the last one.
func (c *Core) crowded() bool { return c.cramped != "" && c.now < c.stageAt }

// progress says how far an attempt is.
func (a *attempt) progress() string {
	step := map[phase]string{confirming: "1 of 3, collecting confirmations", promising: "2 of 3, writing its own promise", granting: "3 of 3, collecting promises"}[a.phase]
	text := fmt.Sprintf("founding a new lineage, epoch %d, step %s", a.Epoch, step)
	if waits := a.unanswered(); len(waits) > 0 && a.phase != promising {
		return text + "; waiting for " + list(waits)
	}
	return text + "; waiting for its own disk"
}

// progress says how far a copy is.
func (s *stage) progress() string {
	text := fmt.Sprintf("receiving a snapshot of lineage %s from %s", s.Lineage, s.From)
	if s.total == 0 {
		return text
	}
	return text + fmt.Sprintf(": %d of %d bytes, %d %%", s.copied, s.total, min(100, 100*s.copied/s.total))
}

// hampered says what keeps a voter with a leader from serving, or "".
func (c *Core) hampered(leader string) (reason, remedy string) {
	if leader != c.options.Self {
		switch role := &c.members.peer(leader).role; {
		case role.Reason != "" && (!role.Leading || role.State == StateVoter): // not an alarm of a leader that serves
			return fmt.Sprintf("waiting for the leader; %s reports: %s", leader, role.Reason), role.Remedy
		case !role.Leading:
			return fmt.Sprintf("%s is the leader but is not ready", leader), ""
		}
	} else if !c.local.Ready {
		return fmt.Sprintf("leader in term %d but not ready: a majority of the voters must store its first entry, and %s",
			c.local.Term, list(c.laggards())), c.startMissing()
	}
	if voters := len(c.local.Configuration.Voters); voters < c.majority() {
		return fmt.Sprintf("lineage %s is closed to writes: %d of %d members are voters, %d are needed",
			c.local.Lineage, voters, c.MemberCount(), c.majority()), c.startMissing()
	}
	if storing := c.members.storing(); leader == c.options.Self && storing < c.majority() {
		return fmt.Sprintf("publishes are blocked: %d of %d members can store them, %d are needed",
			storing, c.MemberCount(), c.majority()), c.startMissing()
	}
	return "", ""
}

// laggards lists the other voters and why each has not stored what a leader
// waits for.
func (c *Core) laggards() []string {
	var words []string
	for _, v := range c.local.Configuration.Voters {
		p := c.members.peer(v.Name)
		if p == nil {
			continue
		}
		why := "has not responded yet"
		switch f, _ := c.local.follower(v); {
		case !p.connected:
			why = "is missing"
		case p.status.Store != v.Store:
			why = "has lost its voting store"
		case p.status.Frozen():
			why = "has agreed to a new lineage and no longer votes in this one"
		case f.Lagging:
			why = "needs a snapshot first"
		}
		words = append(words, v.Name+" "+why)
	}
	if len(words) == 0 {
		return []string{"its own disk has not finished the write"}
	}
	return words
}

// notListed is the situation of a store that holds the lineage and does not vote.
func (c *Core) notListed(leader string) string {
	if old, listed := c.local.Configuration.Store(c.options.Self); listed {
		return fmt.Sprintf("holds lineage %s and is waiting for %s to replace its old store %s", c.local.Lineage, leader, old)
	}
	return fmt.Sprintf("holds lineage %s and is waiting for %s to add it as a voter", c.local.Lineage, leader)
}

// withoutVoice is the situation of a store that is blank or frozen: it needs a
// leader to copy from, or a founding.
func (c *Core) withoutVoice() (State, string, string) {
	what := "the store is blank"
	if !c.local.Replaced.Blank() {
		what = fmt.Sprintf("the store is blank; the previous store, of lineage %s, was quarantined", c.local.Replaced)
	}
	if !c.local.Blank() {
		what = fmt.Sprintf("the store promised a founder of epoch %d to stop taking part in its lineage %s", c.promise().Epoch, c.local.Lineage)
	}
	if c.crowded() {
		return StateWaiting, what + "; cannot receive a snapshot: " + c.cramped, ""
	}
	for _, p := range c.members.peers {
		if p.connected && p.offer != nil {
			if v := c.judgeOffer(p.offer); v.why != "" {
				return StateWaiting, fmt.Sprintf("%s; %s leads lineage %s: %s", what, p.name, p.offer.leader.Lineage, v.why), ""
			}
			return StateWaiting, fmt.Sprintf("%s; about to request a snapshot from %s", what, p.name), ""
		}
	}
	for _, p := range c.members.peers {
		if p.connected && p.role.Leading {
			return StateWaiting, fmt.Sprintf("%s; %s is the leader and will offer a snapshot", what, p.name), ""
		}
	}
	state, reason, remedy := c.withoutLeader()
	return state, what + "; " + reason, remedy
}

// withoutLeader is the situation of a store that nobody leads: somebody is
// elected soon, or has to found, or is missing.
func (c *Core) withoutLeader() (State, string, string) {
	now := c.prospect(nil)
	switch {
	case now.winner != nil && c.startWait() != "":
		return StateWaiting, c.startWait(), ""
	case now.winner != nil:
		return StateWaiting, fmt.Sprintf("no leader; %s can be elected in lineage %s", now.winner.Member, now.winner.Lineage),
			"an election takes a second or two; if it takes longer, check that the members can reach each other's mesh addresses"
	case now.differs:
		files, _ := c.members.describeLists()
		return StateWaiting, sentence("no leader; a new lineage is founded only if you use the same names in the member list of every node", files),
			sentence("edit the files and reload the nodes", c.startMissing())
	case len(now.missing) > 0:
		return StateWaiting, c.voices() + "missing: " + list(c.describeMissing(now.missing)), c.startMissing()
	case now.lost && !c.options.Continue && now.best.restored():
		return StateWaiting, fmt.Sprintf("%s was restored from a backup, but another member still has an old store", now.best.Member),
			fmt.Sprintf("stop that member, move its store directory away, and start it; or run %s %s", foundCommand(nil, now.best.Member), outcome(now.best))
	case now.lost && !c.options.Continue:
		return StateWaiting, fmt.Sprintf("a majority has lost its state (%s), and when_majority_lost = \"wait\" requires an operator's decision", list(c.lostVoters(&now))),
			fmt.Sprintf("restore the lost stores, or run %s %s%s", foundCommand(nil, now.best.Member), outcome(now.best), c.fromAside())
	case now.best.Member != c.options.Self:
		return StateWaiting, fmt.Sprintf("no member can be elected; %s has the most recent log and must found a new lineage", now.best.Member), ""
	case c.obstacle != "":
		return StateWaiting, "this node must found a new lineage and will retry; the last attempt failed: " + c.obstacle, ""
	}
	return StateWaiting, "this node is about to found a new lineage", ""
}

// fromAside says what becomes of stores that were set aside, if there are any.
func (c *Core) fromAside() string {
	if !slices.ContainsFunc(c.members.knownStores(), func(s *Status) bool { return !s.Replaced.Blank() }) {
		return ""
	}
	return "; a quarantined store cannot be put back into use, but you can recover its messages with `holdfast inspect --export` and then `holdfast import --add`"
}

// voices says how many votes there are, or that this is the first start.
func (c *Core) voices() string {
	first := true
	for _, s := range c.members.knownStores() {
		first = first && s.Blank() && s.Replaced.Blank()
	}
	switch configuration := c.local.Configuration; {
	case first && len(c.members.outsidersWithData()) > 0:
		return "no leader; all members are blank, but this is not a new cluster; "
	case first || isRestore(c.members.knownStores()):
		return "no leader: the first start of a cluster needs every member; "
	case c.local.Blank() || c.local.Frozen() || c.local.restored():
		return "no leader; "
	default:
		here, lost := 0, ""
		for _, v := range configuration.Voters {
			switch p := c.members.peer(v.Name); {
			case v == c.local.Voter():
				here++
			case p == nil || !p.connected:
			case p.status.Voter() != v:
				lost += fmt.Sprintf("%s has lost its voting store; ", v.Name)
			case !c.members.holds(p):
				lost += fmt.Sprintf("%s has agreed to a new lineage and no longer votes in this one; ", v.Name)
			default:
				here++
			}
		}
		return fmt.Sprintf("no leader: %d of %d voters are reachable, %d are needed; %s", here, len(configuration.Voters), configuration.Majority(), lost)
	}
}

// describeMissing adds to each name since when it is missing.
func (c *Core) describeMissing(names []string) []string {
	words := make([]string, len(names))
	for i, name := range names {
		p := c.members.peer(name)
		if slices.Contains(c.members.outsidersWithData(), name) {
			words[i] = name + " (has data but is not in the member list)"
			continue
		}
		if !c.members.lists(name) {
			words[i] = name + " (is a voter but is not in the member list)"
			continue
		}
		what := "not seen yet"
		switch {
		case c.barred(name):
			what = "running, but one side refuses the connection"
		case p.seen:
			what = "connection lost"
		}
		words[i] = fmt.Sprintf("%s (%s, %s)", name, what, c.seconds(c.now-p.lostAt))
	}
	return words
}

// seconds says a number of ticks in words.
func (c *Core) seconds(ticks uint64) string {
	return fmt.Sprintf("%d s", ticks/uint64(c.options.SecondTicks))
}

// holds reports whether a voter of the best survivor's lineage is in the view.
func (p *prospect) holds(v protocol.Voter) bool {
	return v.IsBackup() || slices.ContainsFunc(p.view, func(s *Status) bool { return s.Voter() == v && s.Lineage == p.best.Lineage })
}

// lostVoters lists the members whose memory of the best survivor's lineage is
// gone; for a blank survivor those whose store was set aside.
func (c *Core) lostVoters(p *prospect) []string {
	var before protocol.Configuration // that a change which is not committed would replace
	if p.best.Member == c.options.Self {
		before = c.local.InForce
	}
	names := gone(p.holds, p.best.Configuration, before)
	for _, s := range p.view {
		if p.best.Blank() && !s.Replaced.Blank() {
			names = append(names, s.Member)
		}
	}
	return names
}

// report writes, every ReportTicks, what this node waits for, if it does.
func (c *Core) report() {
	if c.finished || c.now < c.reportAt {
		return
	}
	c.reportAt = c.now + uint64(c.options.ReportTicks)
	state, reason, remedy := c.situation()
	if reason == "" {
		return
	}
	c.event(Warning, sentence(reason, remedy), "state", state, "store", c.local.Store, "lineage", c.local.Lineage,
		"epoch", c.local.Epoch, "promise", c.local.Promise.Epoch)
}
