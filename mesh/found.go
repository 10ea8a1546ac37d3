package mesh

import (
	"fmt"
	"slices"
	"strings"

	"holdfast/protocol"
)

// founder makes this store's attempts to found a lineage (rule P5). The granter responds to the
// attempts of other members.
type founder struct {
	*env
	promises *promises
	restorer *restorer
	granter  *granter
	alarms   *alarms
	adviser  *adviser

	attempt  *attempt  // nil unless an attempt is running
	override *override // nil unless an operator's `found` is pending
	retryAt  uint64    // no attempt starts before this tick
	// timeouts counts the attempts that timed out, up to maxTimeouts. Each doubles the next timeout.
	timeouts    int
	obstacle    string // why the last attempt ended
	loggedEpoch uint64 // of the last attempt whose start was logged
	// abandoned are this founder's attempts that got a promise and founded nothing. It lacks those
	// whose promises replaced a grant that may have founded a lineage.
	abandoned []protocol.Attempt

	listenFrom uint64 // the tick from which outsiders could reach this node
	linked     bool   // a member has connected, so the network works
}

// attempt is a founding in progress (rule P5). It is kept only in memory. A restart abandons it, but
// the promises that members gave to it remain.
type attempt struct {
	protocol.Attempt
	// own is this store's status at the start. The attempt ends if anything in it changes, except
	// for the promise and the counter.
	own      Status
	inForce  protocol.Configuration // the newest committed one in this store's log
	archive  Archive                // this member's at the start
	log      *ArchiveLog            // that the founding continues; nil: the store's own (rule P13)
	asked    []asked                // the other members of the view, by name
	without  []string
	outlived []string // as in the prospect
	// operator is true if an operator ordered the attempt (rule P7).
	operator bool
	// needsConsent is true if state was lost and no operator ordered the attempt. Every member must
	// then have when_majority_lost = "continue".
	needsConsent bool
	phase        phase
	writeID      uint64 // of the founder's promise
	askAt        uint64 // the tick at which requests are repeated
	endAt        uint64 // the tick at which the attempt times out
}

// asked is a member that must confirm and grant the attempt.
type asked struct {
	pin                Status
	archive            Archive
	confirmed, granted bool
}

// phase is how far an attempt is. It only moves forward.
type phase uint8

const (
	confirming phase = iota // step 1: waits for every member to confirm
	promising               // step 2: waits for the founder's promise to be durable
	granting                // step 3: waits for every member's grant
)

// override is an operator's `found` command that has neither succeeded nor been cancelled.
type override struct {
	without []string
	endAt   uint64
	// needless is true if a leader existed or could be elected at the last check. An operator may
	// order a founding in spite of that.
	needless bool
}

func (f *founder) attempting() bool { return f.attempt != nil }

// lastObstacle says why the last attempt ended, or returns "".
func (f *founder) lastObstacle() string { return f.obstacle }

// progress says how far the running attempt is.
func (f *founder) progress() string {
	a := f.attempt
	step := map[phase]string{confirming: "1 of 3, collecting confirmations", promising: "2 of 3, writing its own promise", granting: "3 of 3, collecting promises"}[a.phase]
	text := fmt.Sprintf("founding a new lineage, epoch %d, step %s", a.Epoch, step)
	if waits := a.unanswered(); len(waits) > 0 && a.phase != promising {
		return text + "; waiting for " + list(waits)
	}
	return text + "; waiting for its own disk"
}

// order takes an operator's `found` command, which replaces a running attempt (rule P7).
func (f *founder) order(without []string) {
	f.override = &override{without: without, endAt: f.now + f.retry(overridePatience), needless: true}
	f.event(Warning, "an operator requested a founding", "without", strings.Join(without, ","), "store", f.local.Store,
		"lineage", f.local.Lineage, "index", f.local.LastIndex, "epoch", f.local.Epoch)
	if f.attempt != nil {
		f.abandon("an operator requested a founding without " + either(without, "nobody"))
	}
	f.retryAt = 0
}

// consider starts an attempt when this store may found.
func (f *founder) consider() {
	if f.finished || f.attempt != nil || f.promises.unsettled() || f.now < f.retryAt {
		return
	}
	if f.override != nil {
		f.considerOverride()
		return
	}
	if f.leader() != "" {
		return
	}
	now := f.prospect(nil)
	if f.objection(&now) == "" && (!now.lost || f.options.Continue) && (!f.local.Blank() || f.allListened()) {
		f.startAttempt(&now, nil, false)
	}
}

// considerOverride starts the founding that an operator ordered. It cancels the order if the cluster
// has recovered since, because the members that were named absent may now lead it.
func (f *founder) considerOverride() {
	o, now := f.override, f.prospect(nil)
	needless := f.leader() != "" || now.winner != nil
	if needless && !o.needless {
		f.override = nil
		f.event(Warning, "founding requested by the operator was cancelled: a leader exists or can be elected", "without", strings.Join(o.without, ","))
		return
	}
	o.needless = needless
	if now = f.prospect(o.without); f.objection(&now) == "" {
		f.startAttempt(&now, o.without, true)
	}
}

// expireOverride cancels an operator's founding that has not succeeded in time.
func (f *founder) expireOverride() {
	if f.override != nil && f.restorer.busy() { // a large archive takes longer than the order lasts
		f.override.endAt = f.now + f.retry(overridePatience)
	}
	if o := f.override; o != nil && f.now > o.endAt && f.attempt == nil {
		f.override = nil
		now := f.prospect(o.without)
		why := f.objection(&now)
		if why == "" {
			why = f.obstacle
		}
		f.event(Warning, "founding requested by the operator was cancelled; run the command again", "reason", why, "without", strings.Join(o.without, ","))
	}
}

// objection returns the reason why this store may not found a lineage in that view, or "".
func (f *founder) objection(p *prospect) string {
	switch {
	case len(p.missing) > 0:
		return fmt.Sprintf("no status from %s", list(p.missing))
	case p.winner != nil:
		return fmt.Sprintf("%s can be elected in lineage %s", p.winner.Member, p.winner.Lineage)
	case p.differs:
		return "the member lists differ"
	case p.best.Member != f.options.Self && p.fromArchive():
		return fmt.Sprintf("%s has the newest archive and must found the lineage", p.best.Member)
	case p.best.Member != f.options.Self:
		return fmt.Sprintf("%s has the more recent log and must found the lineage: lineage %s, last entry %d of term %d",
			p.best.Member, p.best.Lineage, p.best.LastIndex, p.best.LastTerm)
	}
	return f.restorer.objection(p)
}

// nextEpoch returns an epoch above every known one. That includes the epochs of absent members, and
// those of quarantined stores, which may be put back later, and of archives, which must not outrank the
// new lineage. The records stand in for the archives that are out of sight.
func (f *founder) nextEpoch() uint64 {
	epoch := max(f.promises.highest().Epoch, f.local.Epoch, f.local.Replaced.Epoch, f.members.archive.Epoch)
	for _, q := range f.members.peers {
		epoch = max(epoch, q.status.Promise.Epoch, q.status.Epoch, q.status.Replaced.Epoch, q.archive.Epoch)
	}
	return max(epoch, f.recordedEpoch()) + 1
}

// recordedEpoch returns the highest epoch in the known records.
func (f *founder) recordedEpoch() uint64 {
	if f.off.recordedEpoch {
		return 0
	}
	epoch := f.options.Record.epoch()
	for _, q := range f.members.peers {
		epoch = max(epoch, q.record.epoch())
	}
	return epoch
}

// startAttempt pins the view and asks every member to confirm. An archive is read first, because that
// may take long, and may show that another member's archive is better.
func (f *founder) startAttempt(p *prospect, without []string, operator bool) {
	var log *ArchiveLog
	if p.fromArchive() {
		log = f.restorer.prepare()
		if log == nil {
			return
		}
	}
	a := &attempt{
		Attempt: protocol.Attempt{Epoch: f.nextEpoch(), ID: protocol.AttemptID(f.fresh())},
		own:     f.local.Status, inForce: f.local.InForce, without: without, outlived: p.outlived, archive: f.members.archive, log: log,
		operator: operator, needsConsent: p.lost && !operator, endAt: f.now + f.retry(patience<<f.timeouts),
	}
	for _, status := range p.view {
		if status.Member != f.options.Self {
			a.asked = append(a.asked, asked{pin: *status, archive: *f.members.archiveOf(status.Member), confirmed: f.off.confirm})
		}
	}
	f.attempt = a
	if f.local.Leader { // it has lost its quorum, or a store would be electable
		f.effects.StepDown = true
		f.followNobody()
	}
	if f.loggedEpoch != a.Epoch {
		f.loggedEpoch = a.Epoch
		f.startEvent(p, a)
	}
	f.pursue()
}

func (f *founder) startEvent(p *prospect, a *attempt) {
	f.event(foundingLevel(a.Attempt), "asking all members to found a new lineage", "epoch", a.Epoch, "attempt", a.ID,
		"store", a.own.Store, "from_lineage", a.own.Lineage, "index", a.own.LastIndex, "term", a.own.LastTerm,
		"reason", p.reason(a.operator), "without", strings.Join(a.without, ","))
	if text := p.newerArchive(); text != "" {
		f.event(Warning, text)
	}
}

// pursue advances the attempt as far as the responses allow.
func (f *founder) pursue() {
	a := f.attempt
	if a == nil || f.finished {
		return
	}
	if why := f.obsolete(a); why != "" {
		f.abandon(why)
		return
	}
	if a.phase == confirming && !slices.ContainsFunc(a.asked, func(s asked) bool { return !s.confirmed }) {
		a.phase, a.writeID = promising, f.granter.promise(a.Attempt) // step 2
		f.event(foundingLevel(a.Attempt), "all members confirmed the founding; writing this node's promise", "epoch", a.Epoch, "attempt", a.ID, "store", a.own.Store)
	}
	if a.phase == granting && !slices.ContainsFunc(a.asked, func(s asked) bool { return !s.granted }) {
		f.install()
		return
	}
	if a.phase != promising && f.now >= a.askAt {
		a.askAt = f.now + f.retry(1)
		f.ask(a)
	}
}

// obsolete returns the reason why the attempt can no longer succeed, or "".
func (f *founder) obsolete(a *attempt) string {
	switch {
	case !f.local.sameMemory(&a.own):
		return "this node's store changed"
	case a.phase == confirming && f.promises.highest() != a.own.Promise && !f.off.ownPromise:
		return fmt.Sprintf("this store promised epoch %d to another attempt", f.promises.highest().Epoch)
	case a.phase != confirming && f.promises.highest() != a.Attempt && !f.off.ownPromise:
		return fmt.Sprintf("this store promised epoch %d to another attempt", f.promises.highest().Epoch)
	case len(f.members.former(nil, a.without)) > 0:
		return list(f.members.former(nil, a.without)) + " has data"
	case f.now >= a.endAt:
		f.timeouts = min(f.timeouts+1, maxTimeouts)
		if a.phase == promising {
			return "writing the promise to this node's disk timed out"
		}
		return "no response from " + list(a.unanswered())
	}
	if a.phase == confirming {
		return f.doubtful(a)
	}
	return ""
}

// doubtful returns the reason why a member will not confirm, or "". The founder does not wait for the
// refusal, because a new attempt costs nothing while no promise exists.
func (f *founder) doubtful(a *attempt) string {
	if f.members.archive != a.archive {
		return "the rank of this node's archive changed"
	}
	if f.recordedEpoch() >= a.Epoch {
		return "a member has recorded a higher epoch"
	}
	for i := range a.asked {
		p := f.members.peer(a.asked[i].pin.Member) // the list has not changed, or the attempt would have ended
		if !p.connected {
			return fmt.Sprintf("the connection to %s was lost", p.name)
		}
		if !f.off.counter && !p.status.Equal(&a.asked[i].pin) {
			return fmt.Sprintf("the status of %s changed", p.name)
		}
		if p.archive != a.asked[i].archive {
			return fmt.Sprintf("the archive of %s changed", p.name)
		}
	}
	return ""
}

// unanswered lists the members that still have to agree in the present phase.
func (a *attempt) unanswered() []string {
	var names []string
	for _, s := range a.asked {
		if !s.confirmed || a.phase == granting && !s.granted {
			names = append(names, s.pin.Member)
		}
	}
	return names
}

// ask sends the request of the current phase to every member that has not responded to it.
func (f *founder) ask(a *attempt) {
	for i := range a.asked {
		s := &a.asked[i]
		m := Message{Type: TypeConfirm, Attempt: a.Attempt, Pinned: s.pin,
			Contained: contains(f.local.Log, &s.pin), Foundings: f.local.Foundings, Pins: a.pins(), Unbidden: a.needsConsent}
		if a.log != nil {
			m.Contained = a.log.covers(&s.pin)
			m.Foundings = a.log.Foundings
		}
		if a.phase == granting {
			m.Type, m.Pins = TypeGrant, nil
		}
		if done := s.confirmed && a.phase == confirming || s.granted; !done {
			f.send(f.members.peer(s.pin.Member), m)
		}
	}
}

// pins returns the statuses that every member must see as the founder does. It returns none if an
// operator named members absent, because the operator then vouches for those members.
func (a *attempt) pins() []Status {
	if len(a.without) > 0 {
		return nil
	}
	all := make([]Status, len(a.asked))
	for i := range a.asked {
		all[i] = a.asked[i].pin
	}
	return all
}

// askAgain makes a running attempt repeat its requests at once. It also ends the long pause after a member has withheld
// its consent, because that member connects again when its reason has gone.
func (f *founder) askAgain() {
	f.retryAt = min(f.retryAt, f.now+f.retry(2))
	if f.attempt != nil {
		f.attempt.askAt = 0
	}
}

// persisted begins step 3 if that write made the founder's own promise durable.
func (f *founder) persisted(writeID uint64) {
	if a := f.attempt; a != nil && a.phase == promising && writeID >= a.writeID {
		a.phase, a.askAt = granting, 0
	}
}

// agreed records a member's confirmation or grant.
func (f *founder) agreed(p *peer, m *Message) {
	a := f.attempt
	if a == nil || a.Attempt != m.Attempt {
		return
	}
	i := slices.IndexFunc(a.asked, func(s asked) bool { return s.pin.Member == p.name })
	if i < 0 || a.asked[i].pin.Store != m.Status.Store {
		return
	}
	switch {
	case m.Type == TypeConfirmed && a.phase == confirming:
		a.asked[i].confirmed = true
	case m.Type == TypeGranted && a.phase == granting:
		a.asked[i].granted = true
	}
}

// refused ends the attempt that a member has refused.
func (f *founder) refused(p *peer, m *Message) {
	if a := f.attempt; a == nil || a.Attempt != m.Attempt {
		return
	}
	f.abandon(fmt.Sprintf("%s refuses (%s): %s", p.name, m.Refusal, m.Reason))
	if m.Refusal == RefusedUnbidden { // an operator may take days
		f.retryAt = f.now + uint64(f.options.ReportTicks)
	}
	if m.Refusal == RefusedLeave {
		f.alarms.raise("refused/"+p.name, fmt.Sprintf("%s does not let %s found a new lineage: %s", p.name, f.options.Self, m.Reason),
			f.adviser.eitherStore(f.local.Voter(), m.Status.Voter()))
	}
}

// abandon ends the attempt. The promises that members gave to it remain, so the next attempt takes a
// higher epoch.
func (f *founder) abandon(why string) {
	a := f.attempt
	f.attempt = nil
	if a.phase != confirming && len(a.outlived) == 0 {
		f.abandoned = append(f.abandoned, a.Attempt)
	}
	f.retryAt = f.backOff(2)
	if f.obstacle != why {
		f.event(Warning, "founding aborted; will retry", "epoch", a.Epoch, "attempt", a.ID, "reason", why)
	}
	f.obstacle = why
}

// install is step 4 of rule P5. Every member has granted, and obsolete has just checked that this
// store's status and promise are still those of the attempt.
func (f *founder) install() {
	a := f.attempt
	store := protocol.StoreID(f.fresh())
	if f.off.freshStore {
		store = f.local.Store
	}
	founding := protocol.Founding{
		Attempt: a.Attempt, Index: f.local.LastIndex + 1, Voter: protocol.Voter{Name: f.options.Self, Store: store},
		Loss: a.loss(),
	}
	term := f.local.Term
	if a.log != nil {
		founding.Index, founding.FromArchive, founding.ArchiveDate = a.log.LastIndex+1, true, a.log.Date
		term = max(term, a.log.LastTerm)
	}
	f.effects.Install = &Install{Founding: founding, Term: term + 1}
	f.finished, f.attempt = true, nil
	level := Info
	if founding.Loss != (protocol.Loss{}) {
		level = Warning
	}
	f.event(level, Account(founding), "epoch", a.Epoch, "attempt", a.ID, "from_lineage", a.own.Lineage,
		"index", founding.Index, "store", store, "replaces", a.own.Store, "without", strings.Join(a.without, ","))
}

// listening reports whether this blank store still gives outsiders time to connect (rule P10).
func (f *founder) listening() bool {
	return f.local.Blank() && (len(f.members.list()) > 1 || f.options.ListenAlone) && f.now < f.listenFrom+uint64(f.options.ListenTicks)
}

// countListening counts a tick of the wait for outsiders, and reports whether the wait has just ended.
// In a list of several members the wait begins with the first connection, because the network may come
// up long after the process.
func (f *founder) countListening() bool {
	if f.options.ListenTicks == 0 {
		return false
	}
	if !f.linked && len(f.members.list()) > 1 {
		f.linked = slices.ContainsFunc(f.members.peers, func(p *peer) bool { return p.connected })
		f.listenFrom = f.now - 1
	}
	return f.now == f.listenFrom+uint64(f.options.ListenTicks)
}

// Listening reports whether this node is blank and waits for outsiders, or has just stopped waiting and
// is reading its archive or founding a lineage (rule P10).
func (c *Core) Listening() bool {
	return c.founder.listening() || c.restorer.busy() || (c.local.Blank() && c.founder.attempting())
}

// Offline says that this node's network is down. A blank store then begins its wait for outsiders anew
// (rule P10).
func (c *Core) Offline() { c.founder.restartListening() }

func (f *founder) restartListening() {
	if f.listening() {
		f.listenFrom = f.now
	}
}

// allListened reports whether every member has given outsiders time to connect.
func (f *founder) allListened() bool {
	return f.options.ListenTicks == 0 ||
		!f.listening() && !slices.ContainsFunc(f.members.peers, func(p *peer) bool { return f.members.lists(p.name) && (!p.introduced || p.listening) })
}
