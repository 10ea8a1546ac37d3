package mesh

import (
	"fmt"
	"slices"

	"holdfast/protocol"
)

// reporter describes this node to people: its situation and its log lines. It only asks the other
// parts questions.
type reporter struct {
	*env
	promises   *promises
	founder    *founder
	joiner     *joiner
	restorer   *restorer
	succession *succession
	start      *start
	alarms     *alarms
	adviser    *adviser

	reportAt uint64 // the tick of the next log line about waiting
	// followed and followedIn are the last leader that was logged, and its term.
	followed   string
	followedIn uint64
}

// situation returns this node's state, the reason for it, and the remedy. Every cause that keeps a node
// from taking part has a reason.
func (r *reporter) situation() (state State, reason, remedy string) {
	if a := r.alarms.callingForDiscard(); a != nil {
		return StateAlarmed, a.text, a.remedy
	}
	state, reason, remedy = r.standing()
	if r.local.Hindrance != "" { // no other remedy helps while the disk fails
		reason, remedy = r.local.Hindrance, ""
	}
	return state, reason, remedy
}

// standing is the situation without alarms and without problems of the disk.
func (r *reporter) standing() (State, string, string) {
	switch leader := r.leader(); {
	case r.founder.attempting():
		return StateFounding, r.founder.progress(), ""
	case r.restorer.busy():
		return StateFounding, "restoring this node's archive", ""
	case r.joiner.staging():
		return StateJoining, r.joiner.progress(), ""
	case r.succession.halted() && !r.offered():
		return StateWaiting, "this node is not a member of the cluster: " + r.succession.haltReason(),
			"stop this node; or, to make it a member, use the same names in the member list of every node and reload them"
	case leader == "" && r.members.excludedBy() != nil && !r.joiner.lacksSpace():
		return r.members.outside()
	case r.local.Blank() || r.local.Frozen():
		return r.withoutVote()
	case r.joiner.lacksSpace():
		return StateWaiting, "lagging behind the leader; cannot receive a snapshot: " + r.joiner.spaceProblem(),
			"this member needs space for two stores until the snapshot is complete: free up space on its disk, or raise store_limit_mb if the snapshot exceeds it; " +
				"or, while all other members serve, stop this node, move its store directory to another disk, and start it with an empty one"
	case leader == "":
		return r.withoutLeader()
	case r.local.Configuration.Contains(r.local.Voter()):
		reason, remedy := r.notServing(leader)
		return StateVoter, reason, remedy
	default:
		return StateLearner, r.notListed(leader), ""
	}
}

// notServing returns the reason why a voter with a leader cannot serve, or "".
func (r *reporter) notServing(leader string) (reason, remedy string) {
	if leader != r.options.Self {
		switch role := &r.members.peer(leader).role; {
		case role.Reason != "" && (!role.Leading || role.State == StateVoter): // not an alarm of a leader that serves
			return fmt.Sprintf("waiting for the leader; %s reports: %s", leader, role.Reason), role.Remedy
		case !role.Leading:
			return fmt.Sprintf("%s is the leader but is not ready", leader), ""
		}
	} else if !r.local.Ready {
		return fmt.Sprintf("leader in term %d but not ready: a majority of the voters must store its first entry, and %s",
			r.local.Term, list(r.laggards())), r.adviser.startMissing()
	}
	if voters := len(r.local.Configuration.Voters); voters < r.members.majority() {
		return fmt.Sprintf("lineage %s is closed to writes: %d of %d members are voters, %d are needed",
			r.local.Lineage, voters, r.members.count(), r.members.majority()), r.adviser.startMissing()
	}
	if storing := r.members.storing(); leader == r.options.Self && storing < r.members.majority() {
		return fmt.Sprintf("publishes are blocked: %d of %d members can store them, %d are needed",
			storing, r.members.count(), r.members.majority()), r.adviser.startMissing()
	}
	return "", ""
}

// laggards lists the other voters, each with the reason why it has not stored the leader's first entry.
func (r *reporter) laggards() []string {
	var words []string
	for _, v := range r.local.Configuration.Voters {
		p := r.members.peer(v.Name)
		if p == nil {
			continue
		}
		why := "has not responded yet"
		switch f, _ := r.local.follower(v); {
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
func (r *reporter) notListed(leader string) string {
	if old, listed := r.local.Configuration.Store(r.options.Self); listed {
		return fmt.Sprintf("holds lineage %s and is waiting for %s to replace its old store %s", r.local.Lineage, leader, old)
	}
	return fmt.Sprintf("holds lineage %s and is waiting for %s to add it as a voter", r.local.Lineage, leader)
}

// withoutVote is the situation of a blank or frozen store. It needs a snapshot from a leader, or a
// founding.
func (r *reporter) withoutVote() (State, string, string) {
	what := "the store is blank"
	if !r.local.Replaced.Blank() {
		what = fmt.Sprintf("the store is blank; the previous store, of lineage %s, was quarantined", r.local.Replaced)
	}
	if !r.local.Blank() {
		what = fmt.Sprintf("the store promised a founder of epoch %d to stop taking part in its lineage %s", r.promises.highest().Epoch, r.local.Lineage)
	}
	if r.joiner.lacksSpace() {
		return StateWaiting, what + "; cannot receive a snapshot: " + r.joiner.spaceProblem(), ""
	}
	for _, p := range r.members.peers {
		if p.connected && p.offer != nil {
			if v := r.joiner.judgeOffer(p.offer); v.why != "" {
				return StateWaiting, fmt.Sprintf("%s; %s leads lineage %s: %s", what, p.name, p.offer.leader.Lineage, v.why), ""
			}
			return StateWaiting, fmt.Sprintf("%s; about to request a snapshot from %s", what, p.name), ""
		}
	}
	for _, p := range r.members.peers {
		if p.connected && p.role.Leading {
			return StateWaiting, fmt.Sprintf("%s; %s is the leader and will offer a snapshot", what, p.name), ""
		}
	}
	state, reason, remedy := r.withoutLeader()
	return state, what + "; " + reason, remedy
}

// withoutLeader is the situation of a store without a leader. It waits for an election, for a founding
// or for missing members.
func (r *reporter) withoutLeader() (State, string, string) {
	now := r.founder.prospect(nil)
	switch leader := r.adviser.unreachableLeader(); {
	case leader != "":
		return StateWaiting, sentence(fmt.Sprintf("the mesh link between %s and the leader, %s, is broken", r.options.Self, leader), r.members.peer(leader).outage.DialError),
			r.adviser.repairLink(leader)
	case now.winner != nil && r.start.waitReason() != "":
		return StateWaiting, r.start.waitReason(), ""
	case now.winner != nil:
		return StateWaiting, fmt.Sprintf("no leader; %s can be elected in lineage %s", now.winner.Member, now.winner.Lineage),
			"an election takes a second or two; if it takes longer, check that the members can reach each other's mesh addresses"
	case !r.members.lists(r.options.Self):
		return StateWaiting, "no leader; this node is leaving the cluster, or has been removed",
			"stop it once `holdfast status` on a member that stays shows that the change is complete; if that member has no leader either, follow the advice there"
	case now.differs:
		files, _ := r.members.describeLists()
		return StateWaiting, sentence("no leader; a new lineage is founded only if you use the same names in the member list of every node", files),
			sentence("edit the files and reload the nodes", r.adviser.startMissing())
	case len(now.missing) == 0 && r.restorer.objection(&now) != "":
		return StateWaiting, r.restorer.doubt(), ""
	case len(now.missing) > 0:
		return StateWaiting, r.describeVotes() + "missing: " + list(r.describeMissing(now.missing)), r.adviser.startMissing()
	case r.members.isLeft(now.best):
		reason, remedy := r.members.describeLeftStore(now.best)
		return StateWaiting, reason, remedy
	case now.lost && !r.options.Continue && now.best.restored() && len(now.outlived) == 0:
		return StateWaiting, fmt.Sprintf("%s was restored from a backup, but another member still has an old store", now.best.Member),
			fmt.Sprintf("stop that member, move its store directory away, and start it; or run %s %s", foundCommand(nil, now.best.Member), outcome(&now))
	case now.lost && !r.options.Continue:
		return StateWaiting, fmt.Sprintf("a majority has lost its state (%s), and when_majority_lost = \"wait\" requires an operator's decision", list(r.lostVoters(&now))),
			fmt.Sprintf("restore the lost stores, or run %s %s%s", foundCommand(nil, now.best.Member), outcome(&now), r.quarantineHint())
	case now.best.Member != r.options.Self && now.fromArchive():
		return StateWaiting, fmt.Sprintf("%s has the newest archive and must restore it", now.best.Member), ""
	case now.fromArchive() && r.restorer.lastProblem() != "":
		return StateWaiting, "this node must restore its archive and will retry; the last attempt failed: " + r.restorer.lastProblem(),
			"remove the cause; or, to go on without this archive, stop this node, move its archive directory away, and start it"
	case now.best.Member != r.options.Self:
		return StateWaiting, fmt.Sprintf("no member can be elected; %s has the most recent log and must found a new lineage", now.best.Member), ""
	case r.local.Blank() && !r.founder.allListened():
		return StateWaiting, "this node is about to found a new lineage; it first gives former members time to connect, once its network is up", ""
	case r.founder.lastObstacle() != "":
		return StateWaiting, "this node must found a new lineage and will retry; the last attempt failed: " + r.founder.lastObstacle(), ""
	}
	return StateWaiting, "this node is about to found a new lineage", ""
}

// quarantineHint says how to recover the messages of quarantined stores, if a member has one.
func (r *reporter) quarantineHint() string {
	if !slices.ContainsFunc(r.members.knownStores(), func(s *Status) bool { return !s.Replaced.Blank() }) {
		return ""
	}
	return "; a quarantined store cannot be put back into use, but you can recover its messages with `holdfast inspect --export` and then `holdfast import --add`"
}

// describeVotes says how many voters are reachable, or that this is the first start.
func (r *reporter) describeVotes() string {
	first := true
	for _, s := range r.members.knownStores() {
		first = first && s.Blank() && s.Replaced.Blank()
	}
	switch configuration := r.local.Configuration; {
	case first && len(r.members.outsidersWithData(nil)) > 0:
		return "no leader; all members are blank, but this is not a new cluster; "
	case first && r.members.archive.usable():
		return "no leader: a start from the archives needs every member; "
	case first || isRestore(r.members.knownStores()):
		return "no leader: the first start of a cluster needs every member; "
	case r.local.Blank() || r.local.Frozen() || r.local.restored():
		return "no leader; "
	default:
		here, lost := 0, ""
		for _, v := range configuration.Voters {
			switch p := r.members.peer(v.Name); {
			case v == r.local.Voter():
				here++
			case p == nil || !p.connected:
			case p.status.Voter() != v:
				lost += fmt.Sprintf("%s has lost its voting store; ", v.Name)
			case !r.members.holds(p):
				lost += fmt.Sprintf("%s has agreed to a new lineage and no longer votes in this one; ", v.Name)
			default:
				here++
			}
		}
		return fmt.Sprintf("no leader: %d of %d voters are reachable, %d are needed; %s", here, len(configuration.Voters), configuration.Majority(), lost)
	}
}

// describeMissing adds to each name why that member is missing, and for how long.
func (r *reporter) describeMissing(names []string) []string {
	words := make([]string, len(names))
	for i, name := range names {
		p := r.members.peer(name)
		if r.members.unheardLeaver(name) {
			words[i] = fmt.Sprintf("%s (is leaving and may have data; not connected for %s)", name, r.seconds(r.now-p.lostAt))
			continue
		}
		if slices.Contains(r.members.outsidersWithData(nil), name) {
			words[i] = name + " (has data but is not in the member list)"
			continue
		}
		if !r.members.lists(name) {
			words[i] = name + " (is a voter but is not in the member list)"
			continue
		}
		what := "not seen yet"
		switch {
		case r.adviser.refusedLately(name):
			what = "running, but one side refuses the connection"
		case r.adviser.signOfLife(name) != "":
			what = "running, but without a mesh link"
		case p.seen:
			what = "connection lost"
		}
		words[i] = fmt.Sprintf("%s (%s)", name, sentence(what+", "+r.seconds(r.now-p.lostAt), p.outage.DialError))
	}
	return words
}

// lostVoters lists the members that have lost their store of the best survivor's lineage. If that
// survivor is blank, it lists the members that have quarantined a store.
func (r *reporter) lostVoters(p *prospect) []string {
	var before protocol.Configuration // in force until the newest one is committed
	if p.best.Member == r.options.Self {
		before = r.local.InForce
	}
	names := gone(p.holds, p.survivor.Configuration, before)
	for _, s := range p.view {
		if p.best.Blank() && !s.Replaced.Blank() {
			names = append(names, s.Member)
		}
	}
	return renewed(nil, append(names, p.outlived...))
}

// logWaiting logs what this node is waiting for, every ReportTicks.
func (r *reporter) logWaiting() {
	if r.finished || r.now < r.reportAt {
		return
	}
	r.reportAt = r.now + uint64(r.options.ReportTicks)
	state, reason, remedy := r.situation()
	if reason == "" {
		return
	}
	r.event(Warning, sentence(reason, remedy), "state", state, "store", r.local.Store, "lineage", r.local.Lineage,
		"epoch", r.local.Epoch, "promise", r.local.Promise.Epoch)
}

// role returns the volatile state that an announcement carries beside the status.
func (r *reporter) role() Role {
	state, reason, remedy := r.situation()
	role := Role{Leading: r.local.leads(), Leader: r.leader(), State: state, Reason: reason, Remedy: remedy}
	role.Copied, role.Total = r.joiner.transferred()
	return role
}
