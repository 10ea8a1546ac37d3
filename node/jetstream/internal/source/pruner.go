package source

import (
	"errors"
	"time"

	"holdfast/internal/sites/sitelink"
	"holdfast/node/machine"
)

// A mirror that follows deletes compares itself with its origin now and then, in rounds. A round asks for the
// origin's counts. Unless they prove that nothing has gone, it goes on to list the origin (listing.go), and drops
// the messages that the listing lacks (sweep.go). This file says when a round runs, and how it ends. All sequences are the origin's.
// A round leaves out the messages that the mirror has kept from other histories.

const (
	// settleTime passes before the round that a copied message or a reconnect causes. A client that replaces an
	// object purges the old chunks right after its last message.
	settleTime = int64(2 * time.Second)
	// minRoundPause lies between two rounds, unless the mirror has reconnected.
	minRoundPause = int64(time.Minute)
	// IdleRoundPause lies between the rounds of idle mirrors. They take turns, so their number adds no traffic.
	IdleRoundPause = int64(5 * time.Minute)
	// answerTimeout ends a round without a response. It covers a large message on a slow line.
	answerTimeout = int64(3 * time.Minute)
	// If counts cannot save the listings, those that find nothing take at most 1 MiB a day, beyond freeBytes each.
	pausePerByte = int64(24*time.Hour) >> 20
	freeBytes    = 4 << 10
)

var errNoListing = errors.New("the origin does not respond to STREAM.INFO; permit that request")

// pruner is the volatile state with which a mirror follows deletes.
type pruner struct {
	*fetcher
	round
	rounds uint64 // the number of the current round

	startedAt int64  // of the last round
	dueAt     int64  // of the next one
	notBefore int64  // see pausePerByte
	timeouts  int    // of consecutive rounds
	problem   error  // why the mirror does not follow deletes
	lack      string // the status of a mirror that lacks messages, or ""

	heldBefore uint64 // the mirror's messages at the start of the last round

	lookedAt int64 // at the line
	reached  bool  // the origin's API has had a known subscriber; it has none behind a gateway
	cutOff   bool  // that subscriber is missing

	// compared has the origin's counts at the start of the last round that left nothing to drop. That round
	// has covered the mirror up to the sequence comparedTo.
	compared   counts
	comparedTo uint64
	// wasEqual says that the mirror had all of the origin's messages after that round, unlike one with lower limits.
	wasEqual bool
	// caughtUpAt is the sequence of the last proposed message that had none pending behind it.
	caughtUpAt uint64
}

// counts are the numbers of a stream that change with every removal.
type counts struct{ messages, last uint64 }

// round is the state of one comparison.
type round struct {
	step     step
	deadline int64
	inbox    string // for the response

	origin     counts                              // from the first response
	position   uint64                              // of the mirror at the last request
	offset     uint64                              // of the mirror at that time
	held       struct{ messages, subjects uint64 } // by the mirror at the first request
	page       page
	listed     int  // bytes of the listings
	dropped    bool // messages were dropped
	incomplete bool // messages may be left to drop
}

type step uint8

const (
	resting  step = iota
	counting      // the request for the origin's counts is in flight
	listing       // the request for a page is in flight
	holding       // the page waits until the mirror has caught up
	sweeping      // the mirror's messages are compared with the page
	dropping      // a command that drops messages is in flight
)

// followConfig gives the fetcher a pruner exactly while its mirror follows deletes.
func (f *fetcher) followConfig() {
	follows := f.name == "" && !f.gone && f.stream.FollowsDeletes()
	switch {
	case follows && f.pruner == nil:
		f.pruner = &pruner{fetcher: f}
	case !follows && f.pruner != nil:
		f.pruner.abandon()
		f.pruner = nil
	}
}

// tick begins a round that is due, and ends one that takes too long.
func (p *pruner) tick(now int64) {
	p.watchOrigin(now)
	switch {
	case p.step == resting && p.isDue(now):
		p.begin(now)
	case p.step == holding && p.isStuck():
		p.sweepPage(true)
	case p.step == holding && now > p.deadline:
		p.finish(now)
	case (p.step == counting || p.step == listing) && now > p.deadline:
		p.timeOut(now)
	}
}

func (p *pruner) isDue(now int64) bool {
	if p.stopped != nil || now < p.notBefore || p.stream.MirrorPosition() == 0 || p.hasOutdated() {
		return false
	}
	if p.isStuck() {
		return now >= p.startedAt+minRoundPause && !p.cutOff
	}
	if p.lag > 0 { // the lag stays if the origin removes the pending messages
		return now >= p.dueAt+IdleRoundPause && p.isFollowing()
	}
	return (now >= p.dueAt || p.hasExpired(now)) && p.isFollowing()
}

// hasExpired reports that the mirror's own ttl has removed keys since the last round, which its origin may keep.
func (p *pruner) hasExpired(now int64) bool {
	if p.lack != "" || now < p.startedAt+minRoundPause || p.stream.Config().MaxAge == 0 || !sitelink.IsBucket(p.source.Name) {
		return false
	}
	messages, _ := p.stream.Size()
	return messages < p.heldBefore
}

// isFollowing reports that the origin has accepted the mirror's position, and still delivers.
func (p *pruner) isFollowing() bool {
	return !p.broken && !p.cutOff && (p.remote == nil || p.remote.state == remoteFollowing)
}

// watchOrigin notices an outage of the line. The mirror keeps its consumer through a short one.
func (p *pruner) watchOrigin(now int64) {
	if p.remote == nil || p.remote.local || now-p.lookedAt < lookInterval {
		return
	}
	reaches := p.set.Bus.Interest(p.infoSubject())
	if reaches && p.cutOff {
		p.notBefore = 0
		p.connected(now)
	}
	p.lookedAt, p.cutOff = now, p.reached && !reaches
	p.reached = p.reached || reaches
}

func (p *pruner) begin(now int64) {
	followers := int64(0)
	for _, f := range p.set.all {
		if f.pruner != nil {
			followers++
		}
	}
	p.startedAt, p.dueAt = now, now+followers*IdleRoundPause
	state := p.stream.State()
	p.held.messages, p.held.subjects = state.Msgs, uint64(state.NumSubjects)
	p.heldBefore = state.Msgs
	p.ask(counting, 0, now)
}

// abandon ends the round without a result.
func (p *pruner) abandon() {
	p.stopReceiving(p.inbox)
	p.round = round{}
	p.rounds++
}

// fail ends the round, and shows its cause in the status.
func (p *pruner) fail(cause error) {
	if p.problem != cause {
		p.set.Logger.Warn("a mirror does not follow deletes", "stream", p.stream.Name(), "source", p.source.Name, "error", cause)
	}
	p.problem = cause
	p.abandon()
}

// timeOut ends a round without a response. A single request may have been lost with the origin's leader.
func (p *pruner) timeOut(now int64) {
	p.dueAt = min(p.dueAt, max(now, p.startedAt+minRoundPause))
	if p.isFollowing() {
		p.timeouts++
	}
	if p.timeouts > 1 {
		p.fail(errNoListing)
	} else {
		p.abandon()
	}
}

// needsListing reports whether the origin's counts leave room for a message that has gone.
func (p *pruner) needsListing() bool {
	unchanged := p.origin == p.compared && p.stream.MirrorPosition() == p.comparedTo
	staysEqual := p.wasEqual && p.origin == countsOf(p.stream)
	return !unchanged && !staysEqual && p.stream.State().Msgs > 0
}

func countsOf(s *machine.Stream) counts { return counts{s.State().Msgs, s.MirrorPosition()} }

// finish ends a round that has got its responses.
func (p *pruner) finish(now int64) {
	if !p.incomplete {
		p.compared, p.comparedTo = p.origin, p.position
		p.wasEqual = len(p.filters) == 0 && p.stream.State().Msgs == p.origin.messages
	}
	if p.dropped {
		p.set.Logger.Info("a mirror has dropped the messages that its origin no longer has", "stream", p.stream.Name(), "source", p.source.Name)
		if p.stream.State().Msgs < p.origin.messages { // the dropped messages may have hidden a lack
			p.dueAt = min(p.dueAt, p.startedAt+minRoundPause)
		}
	} else if p.incomplete || !p.wasEqual {
		p.notBefore = now + int64(max(p.listed-freeBytes, 0))*pausePerByte
	}
	p.problem = nil
	p.abandon()
}

// connected follows the return of the line, or the grant of a consumer. The origin may have another history now.
func (p *pruner) connected(now int64) {
	p.abandon()
	p.compared, p.dueAt = counts{}, now+settleTime
}

// copied follows the proposal of a message.
func (p *pruner) copied(o *machine.Origin, now int64) {
	if o.Pending == 0 {
		p.caughtUpAt = o.Seq
		p.dueAt = min(p.dueAt, max(now+settleTime, p.startedAt+minRoundPause))
	}
}

// advance continues a round whose work is local.
func (p *pruner) advance(now int64) {
	if p.step == holding && p.caughtUpAt >= p.page.heldUntil && p.stream.MirrorPosition() >= p.caughtUpAt {
		p.sweepPage(false)
	}
	if p.step == sweeping {
		p.sweep(now)
	}
}
