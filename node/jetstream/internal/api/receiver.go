package api

import (
	"strconv"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	natsheader "holdfast/internal/header"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

// No message may be removed or passed over because of a position from another history. A founding gives a
// stream a new identity, but a store that is put back from a copy of its files keeps the old one. The origin
// notices that from the receiver's position. It then appends a branch to the identity for this receiver, so
// that the receiver continues as after a founding. The origin accepts any branch of its identity.

// branchKey is in the metadata of a direct consumer whose receiver was told a branch.
const branchKey = "_holdfast.branch"

// receiver is a source or mirror, as its request for a consumer describes it.
type receiver struct {
	name     string // for the operator
	consumer string // the name that it gives each of its direct consumers, or ""
	identity string // that the request names, and after identify that of the response
	// next is the first sequence that it wants, or 0 if the request does not say.
	next uint64
	// last is the sequence of its last message, or 0. lastDate is that message's date, or 0 if it is unknown.
	last     uint64
	lastDate int64
	// contact is the value of wire.FirstContact, or zero.
	contact machine.Contact
	// ahead is the value of wire.CopiedAhead, or 0.
	ahead uint64
	// holdfast says that the request has wire.LastCopied, wire.FirstContact or wire.CopiedAhead.
	holdfast bool
	// returns says that it has reached this stream before.
	returns bool
	// identifies says that the response has the stream's identity.
	identifies bool
	// impliesStart says that the request has wire.ImpliedStart.
	impliesStart bool

	refilters  bool // its request gives its durable consumer other filters
	startsOver bool // it has copied another history of the stream, and wants all of this one
	resumes    bool // it shares a part of the history, up to the sequence shared
	shared     uint64
	newBranch  machine.Branch    // zero unless this request has begun one
	earlier    *machine.Consumer // that served it last, or nil
}

// newReceiver reads the header of a request. Start is the sequence at which it asks to begin, or 0.
func newReceiver(header []byte, name string, start uint64) *receiver {
	rc := &receiver{name: name, identity: string(natsheader.Value(header, server.JSStreamIdentity)), next: start}
	rc.last = max(start, 1) - 1
	if seq, date, ok := wire.ParsePair(natsheader.Value(header, wire.LastCopied)); ok {
		rc.last, rc.lastDate, rc.holdfast = seq, int64(date), true
	}
	if ahead, ok := wire.ParseNumber(natsheader.Value(header, wire.CopiedAhead)); ok {
		rc.ahead, rc.holdfast = ahead, true
	}
	seq, identity, _ := strings.Cut(string(natsheader.Value(header, wire.FirstContact)), " ")
	if next, ok := wire.ParseNumber([]byte(seq)); ok {
		rc.contact, rc.holdfast = machine.Contact{Next: next, Identity: wire.TrunkOf(identity)}, true
	}
	rc.returns = rc.identity != "" || rc.contact.Next > 0
	return rc
}

// identify compares the receiver's history with the stream's, and sets where it continues. Earlier is the
// consumer that served the receiver last, or nil. It returns false if the stream never had the identity.
func (a *Service) identify(rc *receiver, s *machine.Stream, earlier *machine.Consumer) (known bool) {
	asked, trunk := rc.identity, wire.TrunkOf(rc.identity)
	if len(asked) > wire.MaxIdentity {
		trunk = ""
	}
	shared, former := s.SharedWithCopy(trunk, rc.last, rc.lastDate)
	current := trunk == s.Identity()
	var branch machine.Branch
	if earlier != nil {
		branch, rc.earlier = earlier.Branch(), earlier
	}
	// The receiver has taken nothing since its branch began, or it was restored from an older backup.
	beforeBranch := branch.To != "" && (asked == branch.From || asked == wire.TrunkOf(branch.To))
	switch {
	case current && !beforeBranch:
	case wire.TrunkOf(branch.To) == s.Identity():
		rc.identity = branch.To
	default:
		rc.identity = s.Identity()
	}
	switch {
	case beforeBranch:
		rc.resumeAfter(branch.Shared)
	case current && a.isAhead(rc, s, earlier):
		a.branchOff(rc, s, asked, sharedWith(rc, s, earlier))
	case former && rc.contradictsFormer(s, trunk, shared):
		a.branchOff(rc, s, asked, 0)
	case former:
		rc.resumeAfter(shared)
	case !current && asked != "":
		rc.next, rc.startsOver = 1, true
		return false
	}
	return true
}

// identifyReset returns the receiver of a request to reset a consumer. A client's request says nothing about one.
func (a *Service) identifyReset(header []byte, c *machine.Consumer) *receiver {
	next, _ := wire.ParseNumber(natsheader.Value(header, wire.NextSequence))
	rc := newReceiver(header, c.Name(), next)
	rc.identifies = natsheader.Index(header, server.JSStreamIdentity) >= 0
	if rc.identifies {
		a.identify(rc, c.Stream(), c)
	}
	return rc
}

func (rc *receiver) resumeAfter(shared uint64) {
	rc.resumes, rc.shared, rc.next = true, shared, min(rc.next, shared+1)
	rc.startsOver = shared == 0 && rc.last > 0
}

// branchOff lets a receiver continue that has messages of another history.
func (a *Service) branchOff(rc *receiver, s *machine.Stream, asked string, shared uint64) {
	a.Logger.Warn("this stream has lost messages that a source or mirror has copied, as when its store is put back from a copy; a source goes back and skips nothing, and a mirror stops unless it belongs to an invited site",
		"stream", s.Name(), "receiver", rc.name, "copied_up_to", rc.last, "continues_at", shared+1)
	branch := machine.ConsumerHash(asked, strconv.FormatUint(rc.last, 10), strconv.FormatInt(rc.lastDate, 10))
	rc.identity, rc.next = s.Identity()+wire.BranchSeparator+branch, shared+1
	rc.newBranch = machine.Branch{From: asked, To: rc.identity, Shared: shared}
	rc.resumeAfter(shared)
}

// isAhead reports whether a receiver with the current identity has a message that the stream has not given it.
func (a *Service) isAhead(rc *receiver, s *machine.Stream, earlier *machine.Consumer) bool {
	if m, ok := s.Message(rc.last); ok && rc.lastDate != 0 {
		return m.Stamp != rc.lastDate
	}
	if earlier == nil {
		return rc.last > a.consumers.HandedOut(s)
	}
	// A consumer may begin beyond the end of its stream.
	return rc.last > max(a.consumers.HandedOut(s), earlier.LastGiven()) || a.consumers.SawForeignPosition(earlier)
}

// contradicts reports whether the dates show that the receiver lacks a message up to the sequence shared.
func (rc *receiver) contradicts(s *machine.Stream, shared uint64) bool {
	m, ok := s.Message(min(rc.last, shared))
	switch {
	case !ok || rc.lastDate == 0:
		return false
	case m.Seq == rc.last:
		return m.Stamp != rc.lastDate
	}
	return m.Stamp > rc.lastDate
}

// contradictsFormer is contradicts for a former identity. If the message at shared is removed, the dates are compared at
// the end of that identity. A difference there may be older than the founder's unconfirmed messages.
func (rc *receiver) contradictsFormer(s *machine.Stream, identity string, shared uint64) bool {
	if _, isLive := s.Message(shared); !isLive {
		shared, _ = s.FormerIdentity(identity)
	}
	return rc.contradicts(s, shared)
}

// sharedWith returns a sequence up to which a receiver that is ahead has the stream's messages. Its consumer
// went back with the store, and so tells how far the receiver was then. Without one, the result is 0.
func sharedWith(rc *receiver, s *machine.Stream, earlier *machine.Consumer) uint64 {
	if earlier == nil {
		return 0
	}
	shared := earlier.LastGiven()
	if earlier.Config().AckPolicy == server.AckFlowControl {
		shared = earlier.State().AckFloor.Stream
	}
	beyondReceiver := rc.last > 0 && shared >= rc.last
	if beyondReceiver || rc.contradicts(s, shared) {
		return 0
	}
	return shared
}

// branch returns the part of the receiver's identity that is its own, or "".
func (rc *receiver) branch() string {
	_, branch, _ := strings.Cut(rc.identity, wire.BranchSeparator)
	return branch
}

// newestDirect returns the newest direct consumer that the receiver has got for a name and its branch, or nil.
func (rc *receiver) newestDirect(s *machine.Stream, name string) (newest *machine.Consumer) {
	if !rc.returns {
		return nil
	}
	prefix, branch := name+"-", rc.branch()
	for _, c := range s.Consumers() {
		own := c.Direct() && strings.HasPrefix(c.Name(), prefix) && c.Config().Metadata[branchKey] == branch
		if own && (newest == nil || c.Incarnation() > newest.Incarnation()) {
			newest = c
		}
	}
	return newest
}

// addReset adds the command that resets a consumer for its receiver. The consumer continues after its ack floor,
// unless the receiver is elsewhere because one of the two has lost state.
func (a *Service) addReset(rc *receiver, c *machine.Consumer) {
	batch, first := a.Batcher.Builder(), c.Stream().State().FirstSeq
	floor, back := c.State().AckFloor.Stream, max(rc.next, first, c.Config().OptStartSeq)
	switch {
	case rc.next == 0 || c.Config().AckPolicy != server.AckFlowControl:
		batch.ResetConsumer(c.Incarnation(), 0)
	case back <= min(floor, c.Confirmed()) && c.MayResetTo(back): // the stream still has what the receiver has lost
		batch.ResetConsumer(c.Incarnation(), back)
	case rc.resumes && rc.next > floor+1: // a founding has lost the acks
		batch.ResumeConsumer(c.Incarnation(), rc.next)
	default:
		batch.ResetConsumer(c.Incarnation(), 0)
	}
}

// grant completes a request that has got its consumer. It reports the gap that the receiver will have, and
// sets the header of the response.
func (a *Service) grant(r *call, result *machine.Result) {
	rc, c := r.receiver, result.Consumer
	if rc == nil || result.Err != nil {
		return
	}
	if rc.newBranch.To != "" && !c.Direct() {
		a.Batcher.MakeRoom(2*wire.MaxIdentity + frontend.CommandOverhead)
		a.Batcher.Builder().NoteBranch(c.Incarnation(), rc.newBranch)
	}
	first, last := rc.missing(c, result.Seq)
	from, to := rc.lost(c, result.Seq)
	first, last = wire.JoinRanges(first, last, from, to)
	a.consumers.Requested(c, max(rc.next, result.Seq, last+1)-1)
	from, to = rc.lostBefore(c)
	first, last = wire.JoinRanges(first, last, from, to)
	if !rc.asksAgain(c) {
		a.reportGap(rc, c.Stream(), first, last, reached(c))
	}
	if !rc.identifies {
		return
	}
	header := wire.AppendLine([]byte(wire.HeaderLine), server.JSStreamIdentity, rc.identity)
	if rc.resumes {
		header = wire.AppendNumberLine(header, wire.SharedSequence, rc.shared)
	}
	if rc.holdfast || last > 0 {
		header = wire.AppendPairLine(header, wire.Missing, first, last)
	}
	if seq := reached(c); seq > 0 {
		header = wire.AppendNumberLine(header, wire.Reached, seq)
		if rc.hasNothingBeyond(c, seq) {
			header = wire.AppendNumberLine(header, wire.ReachedAtMost, seq)
		}
	}
	if rc.impliesStart {
		header = wire.AppendNumberLine(header, wire.Skipped, countSkipped(c))
	}
	if a.Machine.GuardsSenders() {
		header = wire.AppendUnguarded(header, c.Stream())
	}
	r.responseHeader = append(header, wire.CRLF...)
}
