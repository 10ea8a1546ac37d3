package source

import (
	"math"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	natsheader "holdfast/internal/header"
	"holdfast/internal/sites/sitelink"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

// The rule: when its origin has another history, the mirror of an invited site goes on, and gets each new message once.
//
// The mirror remembers how far it has copied each history. It asks the origin about one after the other, and the origin says up to
// which sequence it shares that history. The mirror continues at the furthest position that an answer proves. If the origin
// cannot tell, the mirror passes over the messages whose sequences and dates are not beyond its own, and counts them.
//
// A bucket has dropped the values that the lost messages have replaced. So its mirror copies everything again, and drops its
// earlier messages (outdated.go), unless the origin has lost none of them. It stops if the origin knows none of its
// histories, because that origin may be empty.

// wholeHistory is the shared sequence of a history with itself.
const wholeHistory = math.MaxUint64

// search is the state with which a mirror finds its position in a new history of the origin.
type search struct {
	histories []machine.History // the one that the mirror has followed last, and then those that it has left
	asked     int               // the index of the one that the request in flight names

	// The best answer so far. Without an anchor, the origin knows none of the histories.
	identity string
	anchor   *machine.History
	shared   uint64 // by the anchor and the origin's history
}

// isInvitedMirror reports whether the fetcher copies a stream of the hub to an invited site.
func (f *fetcher) isInvitedMirror() bool {
	if f.name != "" { // a hub has a source for each site, and asks at each tick
		return false
	}
	link, isInvited := sitelink.CopyOfSource(f.source)
	return isInvited && link.Direction == sitelink.ToSite
}

// mayShift reports whether the rule applies to the fetcher.
func (f *fetcher) mayShift() bool { return f.isInvitedMirror() && f.set.Machine.ShiftsMirrors() }

func (f *fetcher) isBucket() bool { return sitelink.IsBucket(f.source.Name) }

// shifts takes the response that grants a consumer, which continues after the sequence delivered. It reports whether the mirror
// has to find another position first.
func (f *fetcher) shifts(header []byte, delivered uint64, now int64) bool {
	identity := wire.IdentityIn(header)
	switch {
	case f.search != nil:
		f.takeAnswer(header, now)
	case !f.mayShift() || identity == "" || identity == f.identity:
		return false
	case f.identity != "":
		f.search = f.newSearch()
		f.takeAnswer(header, now)
	case delivered < f.previous && !f.isBucket():
		// The backup of a single stream has neither the identity nor the offset, so the mirror may seem further than it is.
		to := machine.History{Identity: identity, Position: delivered, LastSeq: delivered}
		f.proposeShift(&machine.Shift{Previous: f.previous, To: to, Parts: true, Doubt: f.doubtAbout(f.newSearch().histories)})
	default:
		return false
	}
	return true
}

func (f *fetcher) newSearch() *search {
	last := machine.History{Identity: f.identity, Position: f.previous, Shared: wholeHistory}
	last.LastSeq, last.LastDate = f.stream.LastCopied("")
	histories := append([]machine.History{last}, f.stream.Course().Left...)
	for i := range histories { // the mirror may have got more of a history since it has left it
		if h, reached := &histories[i], min(histories[i].Shared, last.Position); reached > h.Position {
			h.Position, h.LastSeq, h.LastDate = reached, reached, 0
		}
	}
	return &search{histories: histories}
}

// position returns the sequence up to which the best answer proves that the mirror has the origin's history.
func (s *search) position() uint64 {
	if s.anchor == nil {
		return 0
	}
	return min(s.anchor.Position, s.shared)
}

// takeAnswer takes the origin's answer about one history. It asks about the next one, or ends the search.
func (f *fetcher) takeAnswer(header []byte, now int64) {
	s, identity := f.search, wire.IdentityIn(header)
	if identity == "" {
		f.retryRemote()
		return
	}
	asked := &s.histories[s.asked]
	shared, isKnown := wire.ParseNumber(natsheader.Value(header, wire.SharedSequence))
	if !isKnown && identity == asked.Identity {
		shared, isKnown = wholeHistory, true
	}
	switch {
	case isKnown && (s.anchor == nil || min(asked.Position, shared) > s.position()):
		s.identity, s.anchor, s.shared = identity, asked, shared
	case s.anchor == nil:
		s.identity = identity
	}
	for s.asked++; s.asked < len(s.histories); s.asked++ {
		if s.anchor == nil || (s.histories[s.asked].Position > s.position() && !f.isBucket()) {
			f.endRemote()
			f.requestConsumer(now)
			return
		}
	}
	f.search = nil
	if s.anchor == nil && f.isBucket() && f.stream.LastSeq() > 0 {
		f.stopMirror(errUnknownHistory)
		f.retryRemote()
		return
	}
	shift := f.shiftAfter(s)
	if identity == s.identity { // the origin may have changed again during the search
		shift.Floor, _ = wire.ParseNumber(natsheader.Value(header, wire.ReachedAtMost))
	}
	f.proposeShift(shift)
}

// questionHeader returns the header of a reset that asks about a history. It names no next sequence, so that the origin reports no gap.
func (s *search) questionHeader() []byte {
	h := &s.histories[s.asked]
	header := wire.AppendLine([]byte(wire.HeaderLine), server.JSStreamIdentity, h.Identity)
	return append(wire.AppendPairLine(header, wire.LastCopied, h.LastSeq, uint64(h.LastDate)), wire.CRLF...)
}

// shiftAfter returns the shift that follows from a finished search.
func (f *fetcher) shiftAfter(s *search) *machine.Shift {
	last, position := s.histories[0], s.position()
	sharedWithLast := uint64(0)
	if s.anchor != nil {
		sharedWithLast = min(s.anchor.Shared, s.shared)
	}
	shift := &machine.Shift{Previous: last.Position, To: machine.History{Position: position, LastSeq: position}}
	switch isContinued := sharedWithLast >= last.Position; {
	case isContinued && (position <= last.Position || f.isBucket()):
		shift.To, shift.Doubt = last, f.stream.Course().Doubt
	case f.isBucket():
		shift.To, shift.Parts = machine.History{}, true
	case s.anchor != nil && position == s.anchor.Position:
		shift.To, shift.Parts = *s.anchor, true
	default:
		shift.Parts = true
	}
	shift.To.Identity = s.identity
	// An origin that begins a branch knows only a lower bound of what it shares.
	isUncertain := s.anchor == nil || (shift.Parts && s.identity != s.anchor.Identity && wire.TrunkOf(s.identity) != s.identity)
	if isUncertain && !f.isBucket() {
		shift.Doubt = f.doubtAbout(s.histories)
	}
	for i, h := range s.histories {
		h.Shared = min(h.Shared, sharedWithLast)
		if s.anchor == &s.histories[i] {
			h.Shared = s.shared
		}
		if h.Identity != s.identity && len(shift.Left) < machine.MaxLeftHistories {
			shift.Left = append(shift.Left, h)
		}
	}
	return shift
}

// doubtAbout returns the doubt that covers all that the mirror has copied.
func (f *fetcher) doubtAbout(histories []machine.History) (doubt machine.Doubt) {
	_, _, doubt.Date = f.stream.Mirrored()
	for _, h := range histories {
		doubt.Seq, doubt.Date = max(doubt.Seq, h.Position), max(doubt.Date, h.LastDate)
	}
	return doubt
}

// proposeShift proposes a shift. The fetcher asks for its consumer again once that is applied.
func (f *fetcher) proposeShift(shift *machine.Shift) {
	log := f.set.Logger.With("stream", f.stream.Name(), "source", f.source.Name, "copied_up_to", shift.Previous, "continues_at", shift.To.Position+1)
	switch {
	case shift.Parts && f.isBucket():
		log.Warn("the origin was restored; the mirror copies it again, and drops its earlier messages")
	case shift.Parts:
		log.Warn("the origin was restored or recreated; the mirror keeps its messages, and stores the new ones behind them")
	}
	const historyBytes = 2 * wire.MaxIdentity
	f.set.Batcher.MakeRoom(frontend.CommandOverhead + historyBytes*(2+len(shift.Left)))
	f.set.Batcher.Builder().ShiftMirror(f.stream.Incarnation(), shift)
	f.await(0, nil, wire.Receipt{})
	f.identity, f.adopted = "", "" // the stream's state will have the identity
	f.stopped, f.err, f.progress = nil, nil, progress{}
	if f.pruner != nil {
		f.pruner.abandon()
	}
	f.endRemote()
	f.broken, f.remote.fails, f.remote.retryAt = true, 0, f.remote.requestedAt+requestPause
}

// passesOver proposes to pass over a message if its date says that the mirror has copied it under another identity.
func (f *fetcher) passesOver(o *machine.Origin) bool {
	course := f.stream.Course()
	hasStoredSince := f.stream.LastSeq() > course.Kept && course.Doubt == machine.Doubt{}
	if f.name != "" || o.Seq > course.Kept || hasStoredSince || f.isBucket() || slices.ContainsFunc(f.proposed, isMessage) {
		return false
	}
	// Two histories may share more than the origin can tell, if the mirror has missed an identity between them.
	own, _ := f.stream.Message(f.stream.SequenceAt(o.Stamp))
	isDoubted := o.Seq <= course.Doubt.Seq && o.Stamp <= course.Doubt.Date
	if !isDoubted && own.Stamp != o.Stamp {
		return false
	}
	o.Previous = f.previous
	f.set.Batcher.MakeRoom(2 * frontend.CommandOverhead)
	f.set.Batcher.Builder().PassOver(f.stream.Incarnation(), o)
	f.await(0, nil, wire.Receipt{})
	f.previous = o.Seq
	return true
}

// isMessage reports whether a proposal in flight stores a message.
func isMessage(proposal wire.Receipt) bool { return proposal.Seq > 0 }
