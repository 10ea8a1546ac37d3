package mesh

import (
	"fmt"

	"holdfast/protocol"
)

// joiner decides which snapshot may replace this store, and follows its transfer (rule P4).
type joiner struct {
	*env
	promises *promises
	alarms   *alarms
	adviser  *adviser

	stage    *stage // nil unless a snapshot was requested
	stageAt  uint64 // no snapshot is requested before this tick
	failures int    // of transfers; each one lengthens the next pause
	noSpace  string // why the last snapshot did not fit on the disk; "" after the next request
}

// offer is a leader's offer to send a snapshot of its lineage.
type offer struct {
	from      string
	leader    Status
	foundings []protocol.Founding
	pinned    Status // this store's status as the leader knew it
	contained bool   // the leader's log contains the whole pinned log
	catchUp   bool
	voters    int
	at        uint64 // tick at which it came
}

// stage is a snapshot that is being received, or that is complete and waits to be installed.
type stage struct {
	StageRequest
	copied, total uint64
	arrived       bool // all bytes have arrived, and are being written
	// sender identifies the sending process by its store and boot counter.
	sender Trace
	// interrupted: the link to the sender broke at tick brokenAt, and has not come back.
	interrupted bool
	brokenAt    uint64
	whole       *Copy
	// as is this store's status when the snapshot became complete. OwnLogIsPrefix refers to it.
	as Status
}

// resumePatience is how long a transfer waits for its sender to reconnect, in RetryTicks. The sender
// waits longer.
const resumePatience = 25 // 5 s

// maxCopyBackOff bounds the pause between two transfers, in RetryTicks.
const maxCopyBackOff = 16

// roomPause is the pause after a snapshot that did not fit on the disk, in seconds. Free space rarely
// returns soon, and each transfer may fill the disk.
const roomPause = 30

// verdict says whether this store may install a snapshot.
type verdict struct {
	purpose Purpose // zero if the store may not or need not install it
	why     string
	// remedy is set only if the store needs an operator.
	remedy string
}

// takeOffer keeps a leader's latest offer. A leader may offer a catch-up before it has committed an
// entry of its own term.
func (j *joiner) takeOffer(p *peer, m *Message) {
	p.role = m.Role
	if !m.Role.Leading && !m.CatchUp || m.Status.Blank() {
		p.offer = nil
		return
	}
	p.offer = &offer{
		from: p.name, leader: m.Status, foundings: m.Foundings, pinned: m.Pinned, contained: m.Contained,
		catchUp: m.CatchUp, voters: len(m.Status.Configuration.Voters), at: j.now,
	}
}

// expireOffers drops the offers that their leaders no longer repeat.
func (j *joiner) expireOffers() {
	for _, p := range j.members.peers {
		if p.offer != nil && j.now > p.offer.at+j.retry(patience) {
			p.offer = nil
		}
	}
}

// pursue requests an offered snapshot that this store may install, and installs it once it is complete
// (rule P4). It requests none while this store is founding a lineage.
func (j *joiner) pursue(founding bool) {
	if j.finished {
		return
	}
	if j.stage != nil {
		j.pursueStage()
		return
	}
	if founding || j.promises.unsettled() {
		return
	}
	var chosen *offer
	var purpose Purpose
	for _, p := range j.members.peers {
		if !p.connected || p.offer == nil {
			continue
		}
		v := j.judgeOffer(p.offer)
		if v.remedy != "" {
			j.alarms.raise("stay/"+p.name, v.why, v.remedy)
		}
		if v.purpose != 0 && (chosen == nil || preferred(p.offer, chosen)) {
			chosen, purpose = p.offer, v.purpose
		}
	}
	if chosen == nil || j.now < j.stageAt {
		return
	}
	sender := &j.members.peer(chosen.from).status
	j.stage = &stage{
		StageRequest: StageRequest{From: chosen.from, Lineage: chosen.leader.Lineage, Purpose: purpose},
		sender:       Trace{Store: sender.Store, Boot: sender.Boot},
	}
	j.noSpace = ""
	request := j.stage.StageRequest
	j.effects.Stage = &request
	j.event(Debug, "accepted the leader's snapshot offer", "from", chosen.leader.Voter(), "lineage", chosen.leader.Lineage,
		"epoch", chosen.leader.Epoch, "purpose", purpose, "store", j.local.Store, "own_lineage", j.local.Lineage)
}

// preferred chooses between the offers of two live lineages, which only a wrong override creates. The
// lineage with more voters can reach a majority first.
func preferred(a, b *offer) bool {
	if a.voters != b.voters {
		return a.voters > b.voters
	}
	return a.leader.Lineage.Epoch > b.leader.Lineage.Epoch
}

// judgeOffer applies the rules before the transfer, using the leader's description of its log. The
// complete snapshot is judged again.
func (j *joiner) judgeOffer(o *offer) verdict {
	if o.catchUp {
		// The offer may have been meant for an earlier process, or for a log that an append has extended
		// since. If this store still lags, the leader repeats the offer when it gets the next status.
		current := o.pinned.Store == j.local.Store && o.pinned.Boot == j.local.Boot && o.pinned.compareLogs(&j.local.Status) == 0
		if o.leader.Lineage == j.local.Lineage && !j.local.Frozen() && current {
			return verdict{purpose: PurposeCatchUp}
		}
		return verdict{}
	}
	current := o.pinned.sameMemory(&j.local.Status)
	v := j.judgeLeave(o.leader.Lineage, o.foundings, o.contained && current, o.from)
	if v.remedy != "" && !current { // raise no alarm before a current offer arrives
		return verdict{why: fmt.Sprintf("%s has not received the current status of this store yet", o.from)}
	}
	if v.purpose == 0 {
		return v
	}
	if why := j.promiseForbids(o.leader.Epoch, o.foundings); why != "" {
		return verdict{why: why}
	}
	return v
}

// judgeLeave is the leave rule (P4). A store that holds a lineage joins another lineage in three cases:
// that log contains a FOUND entry which this store granted, that log contains this store's whole log,
// or an operator has discarded this store. In its own lineage a store waits to be added, unless it is
// frozen.
func (j *joiner) judgeLeave(lineage protocol.Lineage, foundings []protocol.Founding, prefix bool, from string) verdict {
	switch {
	case j.local.Blank():
		return verdict{purpose: PurposeJoin}
	case lineage == j.local.Lineage && (j.local.Frozen() || j.off.holderStays):
		return verdict{purpose: PurposeRestage}
	case lineage == j.local.Lineage:
		return verdict{why: fmt.Sprintf("it holds the lineage of %s and is waiting to be added as a voter", from)}
	case j.off.leaveRule || j.promises.mayLeaveFor(foundings):
		return verdict{purpose: PurposeJoin}
	case j.local.restored():
		return verdict{
			why: j.stays(lineage, from, "it was restored from a backup, and so starts a new cluster"),
			remedy: fmt.Sprintf("to start the restored cluster, stop all other members, move their store directories away, and start them; to give up the restore and let %s join, run %s (%s)",
				j.local.Member, discardCommand(j.local.Voter()), kept),
		}
	case j.members.departed(from):
		return verdict{why: j.stays(lineage, from, from+" is no member, and is marked as leaving")}
	case j.local.leads():
		return verdict{why: j.stays(lineage, from, "it leads its own lineage")} // with an alarm about the rival
	case j.leader() != "":
		// A store does not leave a lineage that has a leader.
		return verdict{why: j.stays(lineage, from, fmt.Sprintf("%s leads its own lineage", j.leader())), remedy: j.adviser.eitherLineage(j.local.Lineage, lineage)}
	case prefix:
		return verdict{purpose: PurposeJoin}
	case j.members.mayBeLed():
		return verdict{why: j.stays(lineage, from, "its own lineage can elect a leader")}
	case j.members.successorOf(lineage, from) != nil:
		return verdict{why: j.adviser.revival(lineage, j.local.Lineage, j.options.Self), remedy: j.adviser.afterRevival(lineage, j.options.Self)}
	}
	return verdict{
		why: j.stays(lineage, from, fmt.Sprintf("its log up to index %d is not contained in the log of the other lineage", j.local.LastIndex)),
		remedy: fmt.Sprintf("run %s to discard the data that only this store holds and let %s join (its acknowledged writes are lost to the cluster; %s)",
			discardCommand(j.local.Voter()), j.options.Self, kept),
	}
}

// stays explains why this store does not join another lineage.
func (j *joiner) stays(lineage protocol.Lineage, from, why string) string {
	return fmt.Sprintf("store %s of %s stays in lineage %s and does not join lineage %s, which %s leads: %s",
		j.local.Store, j.options.Self, j.local.Lineage, lineage, from, why)
}

// promiseForbids returns the reason why this store's promise forbids a snapshot, or "". The snapshot
// must contain the FOUND entry of the promised attempt, or have a higher epoch. A leader that commits a
// bump above a promise has outlived that attempt.
func (j *joiner) promiseForbids(epoch uint64, foundings []protocol.Founding) string {
	promise := j.promises.highest()
	if promise.Epoch == 0 || epoch > promise.Epoch || j.off.aboveEpoch && epoch == promise.Epoch {
		return ""
	}
	for _, f := range foundings {
		if f.Attempt == promise {
			return ""
		}
	}
	return fmt.Sprintf("it promised epoch %d, and is waiting for the leader to commit an epoch above %d", promise.Epoch, epoch)
}

// pursueStage installs the snapshot once it is complete, or drops it.
func (j *joiner) pursueStage() {
	s := j.stage
	if s.whole == nil {
		j.keepStage(s)
		return
	}
	if why := j.judgeSnapshot(s); why != "" {
		j.dropStage(why)
		return
	}
	a := &Activation{Purpose: s.Purpose, Keep: s.Purpose == PurposeCatchUp, Discarded: j.promises.discarded(), Reason: j.quarantineReason(s)}
	a.Identity = protocol.Identity{Store: j.local.Store, Lineage: s.whole.Lineage}
	if !a.Keep {
		a.Identity.Store = protocol.StoreID(j.fresh())
	}
	j.effects.Activate = a
	j.finished = true
	j.event(Debug, "installing snapshot", "from", s.From, "purpose", s.Purpose, "lineage", s.whole.Lineage, "epoch", s.whole.Epoch,
		"index", s.whole.LastIndex, "store", a.Identity.Store, "replaces", j.local.Store, "own_lineage", j.local.Lineage)
}

// keepStage resumes a transfer after its connection broke. A snapshot's content is fixed at its start,
// so only the process that began the transfer can finish it. The transfer is dropped if that process
// has ended, or if it is disconnected while another member offers a snapshot.
func (j *joiner) keepStage(s *stage) {
	p := j.members.peer(s.From)
	switch {
	case s.arrived, p.connected && !s.interrupted:
	case p.connected && p.status.Store == s.sender.Store && p.status.Boot == s.sender.Boot:
		s.interrupted = false
		request := s.StageRequest
		request.Resume = true
		j.effects.Stage = &request
		j.event(Info, "resuming snapshot transfer", "from", s.From, "lineage", s.Lineage, "copied", s.copied, "total", s.total)
	case p.connected:
		j.dropStage(fmt.Sprintf("the sender %s restarted", s.From))
	case !s.interrupted:
		s.interrupted, s.brokenAt = true, j.now
		j.event(Info, "snapshot transfer interrupted: lost the connection to the sender", "from", s.From, "copied", s.copied, "total", s.total)
		fallthrough
	default:
		if other := j.otherOffer(s.From); other != "" {
			j.dropStage(fmt.Sprintf("the connection to %s was lost, and %s offers another snapshot", s.From, other))
		} else if j.now-s.brokenAt > j.retry(resumePatience) {
			j.dropStage(fmt.Sprintf("the connection to %s was lost", s.From))
		}
	}
}

// otherOffer returns another member that offers a snapshot which this store may install, or "".
func (j *joiner) otherOffer(than string) string {
	for _, p := range j.members.peers {
		if p.name != than && p.connected && p.offer != nil && j.judgeOffer(p.offer).purpose != 0 {
			return p.name
		}
	}
	return ""
}

// quarantineReason says why the snapshot replaces this store, and whether the store has entries that
// the snapshot lacks.
func (j *joiner) quarantineReason(s *stage) string {
	why := fmt.Sprintf("replaced by a snapshot of lineage %s from %s; it held lineage %s to index %d", s.whole.Lineage, s.From, j.local.Lineage, j.local.LastIndex)
	if s.Purpose == PurposeCatchUp {
		why = fmt.Sprintf("caught up from a snapshot of %s to index %d; it ended at index %d", s.From, s.whole.LastIndex, j.local.LastIndex)
	}
	if s.whole.OwnLogIsPrefix && s.as.sameMemory(&j.local.Status) {
		return why + "; the snapshot contains all of its log"
	}
	return why + "; the snapshot does not contain all of its log"
}

// judgeSnapshot applies all rules to the complete snapshot. It returns the reason that forbids the
// installation, or "".
func (j *joiner) judgeSnapshot(s *stage) string {
	w := s.whole
	switch n := len(w.Foundings); {
	case w.From != s.From || w.Lineage != s.Lineage || n == 0 || protocol.Lineage(w.Foundings[n-1].Attempt) != w.Lineage:
		return fmt.Sprintf("the snapshot holds lineage %s of %s instead of %s of %s, or lacks the start of that lineage", w.Lineage, w.From, s.Lineage, s.From)
	case w.LastIndex < w.Foundings[n-1].Index || w.Epoch < w.Lineage.Epoch:
		return fmt.Sprintf("the snapshot ends at index %d, before its lineage begins", w.LastIndex)
	}
	if s.Purpose != PurposeJoin && !j.off.holderStays {
		if w.Lineage != j.local.Lineage || j.local.Frozen() != (s.Purpose == PurposeRestage) {
			return fmt.Sprintf("the store no longer needs a %s", s.Purpose)
		}
		if w.status().compareLogs(&j.local.Status) < 0 {
			return fmt.Sprintf("the snapshot ends at index %d of term %d, behind this node's log at index %d of term %d",
				w.LastIndex, w.LastTerm, j.local.LastIndex, j.local.LastTerm)
		}
	}
	if s.Purpose == PurposeCatchUp {
		return ""
	}
	v := j.judgeLeave(w.Lineage, w.Foundings, w.OwnLogIsPrefix && s.as.sameMemory(&j.local.Status), s.From)
	if v.purpose == 0 {
		return v.why
	}
	if j.off.promiseDropsStage {
		return ""
	}
	return j.promiseForbids(w.Epoch, w.Foundings)
}

// dropStage abandons the snapshot. The next request waits for a pause and for a new offer, because a
// store that lagged may have caught up meanwhile.
func (j *joiner) dropStage(why string) {
	s := j.stage
	j.failures++
	j.stage, j.stageAt = nil, j.backOff(min(j.failures, maxCopyBackOff))
	j.effects.DropStage, j.effects.Stage = true, nil
	if p := j.members.peer(s.From); p != nil {
		p.offer = nil
	}
	j.event(Warning, "snapshot transfer aborted; will retry", "from", s.From, "lineage", s.Lineage, "reason", why)
}

// Staged reports that the snapshot of the last StageRequest is complete and durable.
func (c *Core) Staged(copied Copy) {
	if !c.finished && c.joiner.complete(&copied) {
		c.act()
	}
}

// StageFailed reports that the snapshot of the last StageRequest could not be received or activated.
// The core continues, even if it has handed out Activate.
func (c *Core) StageFailed(reason string) {
	if !c.joiner.staging() {
		return
	}
	c.finished = false
	c.joiner.dropStage(reason)
	c.act()
}

// StageLacksRoom is StageFailed for a snapshot that does not fit on the disk.
func (c *Core) StageLacksRoom(reason string) {
	if c.joiner.staging() {
		c.StageFailed(reason)
		c.joiner.awaitSpace(reason)
	}
}

// StageProgress reports how many bytes of the snapshot have arrived, and its size. Once all have
// arrived, the sender is no longer needed.
func (c *Core) StageProgress(copied, total uint64, arrived bool) {
	c.joiner.advance(copied, total, arrived)
}

func (j *joiner) advance(copied, total uint64, arrived bool) {
	if s := j.stage; s != nil {
		s.copied, s.total, s.arrived = copied, total, arrived
	}
}

// complete takes a complete snapshot, and reports whether it is still wanted.
func (j *joiner) complete(copied *Copy) bool {
	if j.stage == nil || j.stage.From != copied.From {
		j.effects.DropStage = true
		return false
	}
	j.stage.whole, j.stage.as = copied, j.local.Status
	return true
}

// staging reports whether a snapshot was requested, and has not been dropped.
func (j *joiner) staging() bool { return j.stage != nil }

// sender returns the member that sends the staged snapshot, or "".
func (j *joiner) sender() string {
	if j.stage == nil {
		return ""
	}
	return j.stage.From
}

// transferred returns the bytes of the staged snapshot that have arrived, and its size.
func (j *joiner) transferred() (copied, total uint64) {
	if j.stage == nil {
		return 0, 0
	}
	return j.stage.copied, j.stage.total
}

// progress says how far the running snapshot transfer is.
func (j *joiner) progress() string {
	s := j.stage
	text := fmt.Sprintf("receiving a snapshot of lineage %s from %s", s.Lineage, s.From)
	if s.total == 0 {
		return text
	}
	return text + fmt.Sprintf(": %d of %d bytes, %d %%", s.copied, s.total, min(100, 100*s.copied/s.total))
}

// awaitSpace delays the next request after a snapshot that did not fit on the disk.
func (j *joiner) awaitSpace(reason string) {
	j.noSpace, j.stageAt = reason, j.now+uint64(roomPause*j.options.SecondTicks)
}

// spaceProblem says why the last snapshot did not fit on the disk.
func (j *joiner) spaceProblem() string { return j.noSpace }

// lacksSpace reports whether this store needs a snapshot, and the last one did not fit on the disk.
func (j *joiner) lacksSpace() bool { return j.noSpace != "" && j.now < j.stageAt }
