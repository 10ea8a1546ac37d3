package source

import (
	"encoding/json"
	"errors"

	"github.com/nats-io/nats-server/v2/server"

	natsheader "holdfast/internal/header"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

// An origin in Holdfast 0.5 lists its sequences, in pages (wire.Listing). Any other origin can only list its subjects.
// Its pages of subjects shift when a subject comes or goes, so only a listing that fits into one response counts.

const (
	// maxSubjectBytes bounds a listing of subjects. A response above the receiver's max_payload would close the leaf connection.
	maxSubjectBytes = 512 << 10
	// subjectOverhead is what a listing adds to a subject, at most.
	subjectOverhead = 16
)

var (
	errOtherHistory = errors.New("the origin cannot show that it has the history that this mirror has copied")
	errOriginLosses = errors.New("the origin has lost messages, and this mirror may have their only copy; save them, and run `holdfast losses --clear` there")
	errRetention    = errors.New("the origin removes acknowledged messages; remove the metadata " + machine.FollowDeletesKey)
	errTransforms   = errors.New("this origin cannot list its messages for a mirror with subject transforms; create the mirror again without them, or use an origin in Holdfast 0.5")
	errTooLarge     = errors.New("the origin has too many subjects for one response; only an origin in Holdfast 0.5 can list them")
	errBadListing   = errors.New("the origin's listing is incomplete")
)

// answer is the response of an origin.
type answer struct {
	info    server.StreamInfo
	total   int           // of the subjects that a listing of subjects should have
	listing *wire.Listing // nil unless the origin is in Holdfast
	bytes   int           // of the listing
}

func (p *pruner) infoSubject() string { return originSubject(p.source, "STREAM.INFO."+p.source.Name) }

func (p *pruner) beginRequest(next step, wanted page, now int64) {
	p.step, p.page, p.deadline = next, wanted, now+answerTimeout
	p.position, p.offset = p.stream.MirrorPosition(), p.stream.Course().Offset
}

// firstCompared returns the origin's sequence from which the mirror has messages of the present history.
func (p *pruner) firstCompared() uint64 {
	course := p.stream.Course()
	return max(p.stream.State().FirstSeq, course.Kept+1) - course.Offset
}

// ask requests the origin's counts, and its sequences from a sequence on unless that is 0.
func (p *pruner) ask(next step, from uint64, now int64) {
	p.beginRequest(next, page{next: from}, now)
	request := wire.ListingRequest{From: from, Position: p.position, Filters: p.filters}
	if p.remote == nil {
		p.askDirectly(request, now)
		return
	}
	seq, date := p.stream.LastCopied("")
	header := wire.AppendLine([]byte(wire.HeaderLine), wire.ListingHeader, request.String())
	header = wire.AppendLine(header, server.JSStreamIdentity, p.mirrored())
	header = wire.AppendPairLine(header, wire.LastCopied, seq, uint64(date))
	p.request(append(header, wire.CRLF...), nil)
}

// askForSubjects is ask for an origin that cannot list its sequences.
func (p *pruner) askForSubjects(now int64) {
	p.beginRequest(listing, page{next: p.firstCompared(), ofSubjects: true}, now)
	request := server.JSApiStreamInfoRequest{SubjectsFilter: ">"}
	if len(p.filters) == 1 {
		request.SubjectsFilter = p.filters[0]
	}
	body, _ := json.Marshal(request) // strings and numbers always encode
	p.request(nil, body)
}

func (p *pruner) request(header, body []byte) {
	consumer := p.remote.name
	if p.source.Consumer != nil {
		consumer = p.source.Consumer.Name
	}
	p.inbox = p.replySubject(consumer)
	p.receiveOn(p.inbox)
	p.sendToOrigin(p.infoSubject(), p.inbox, header, body)
}

// askDirectly takes the answer from an origin of the same account.
func (p *pruner) askDirectly(request wire.ListingRequest, now int64) {
	switch origin := p.set.Account.Stream(p.source.Name); {
	case origin == nil || origin.Identity() != p.mirrored():
		p.fail(errOtherHistory)
	case p.set.Machine.Losses().Index != 0:
		p.fail(errOriginLosses)
	default:
		p.take(&answer{info: server.StreamInfo{Config: *origin.Config(), State: origin.State()}, listing: request.Answer(origin)}, now)
	}
}

// handleAnswer takes the message that has arrived at the inbox.
func (p *pruner) handleAnswer(m *frontend.Message, now int64) {
	p.stopReceiving(p.inbox)
	p.inbox = ""
	var response server.JSApiStreamInfoResponse
	if json.Unmarshal(m.Payload, &response) != nil || response.Error != nil || response.StreamInfo == nil {
		p.timeOut(now)
		return
	}
	p.timeouts = 0
	a := &answer{info: *response.StreamInfo, total: response.Total, bytes: len(m.Payload)}
	listed, refused := natsheader.Value(m.Header, wire.ListingHeader), string(natsheader.Value(m.Header, wire.ListingRefused))
	if len(listed) > 0 {
		a.listing, a.bytes = wire.ParseListing(listed), len(listed)
	}
	switch {
	case refused == wire.RefusedLosses:
		p.fail(errOriginLosses)
	case refused != "":
		p.fail(errOtherHistory)
	case len(listed) > 0 && a.listing == nil:
		p.fail(errBadListing)
	case a.listing == nil && machine.StreamIdentity(a.info.Created) != p.mirrored():
		p.fail(errOtherHistory)
	default:
		p.take(a, now)
	}
}

// take continues the round with an answer of the origin that the mirror has copied.
func (p *pruner) take(a *answer, now int64) {
	state := &a.info.State
	switch {
	case p.stopped != nil || state.LastSeq < p.position:
		p.fail(errOtherHistory)
	case state.Lost != nil:
		p.fail(errOriginLosses)
	case a.info.Config.Retention != server.LimitsPolicy:
		p.fail(errRetention)
	case p.step == counting:
		p.takeCounts(a, now)
	case p.page.ofSubjects:
		p.takeSubjects(a, now)
	case a.listing == nil || a.listing.End < min(p.page.next, p.position):
		p.fail(errBadListing)
	default:
		p.takeSequences(a, now)
	}
}

func (p *pruner) takeCounts(a *answer, now int64) {
	p.origin = counts{a.info.State.Msgs, a.info.State.LastSeq}
	if p.regainsByCopying(&a.info) {
		p.proposeShift(&machine.Shift{Previous: p.previous, To: machine.History{Identity: p.identity}, Parts: true, Left: p.stream.Course().Left})
		return
	}
	p.compareCounts(&a.info)
	switch {
	case !p.needsListing():
		p.problem = nil
		p.abandon()
	case a.listing != nil:
		p.ask(listing, p.firstCompared(), now)
	case len(p.transforms) > 0 || p.stream.Config().SubjectTransform != nil:
		p.fail(errTransforms)
	case !p.subjectsFit(a.info.State.NumSubjects):
		p.fail(errTooLarge)
	default:
		p.askForSubjects(now)
	}
}

// subjectsFit estimates whether one response can list so many subjects. They are about as long as the mirror's.
func (p *pruner) subjectsFit(count int) bool {
	const samples = 1000
	own, _ := p.stream.SubjectPage("", 0, samples)
	bytes := 0
	for _, s := range own {
		bytes += len(s.Subject)
	}
	return count <= maxSubjectBytes/(bytes/max(len(own), 1)+subjectOverhead)
}

// takeSequences takes a page of an origin in Holdfast. A pending message may have replaced the value of a key. So
// the page waits for these messages, and the key is never missing.
func (p *pruner) takeSequences(a *answer, now int64) {
	p.listed += a.bytes
	p.page.runs, p.page.end = a.listing.Runs, min(a.listing.End, p.position)
	if a.listing.Pending == 0 {
		p.sweepPage(false)
		return
	}
	p.step, p.deadline, p.page.heldUntil = holding, now+minRoundPause, a.info.State.LastSeq
	p.incomplete = true // the pending messages may go before the next round
}

// takeSubjects takes the listing of another origin. Between its first and its last sequence, only the messages of
// subjects that it lacks count as gone.
func (p *pruner) takeSubjects(a *answer, now int64) {
	state := &a.info.State
	isWhole := len(state.Subjects) == a.total && (len(p.filters) > 0 || a.total == state.NumSubjects)
	if !isWhole {
		p.fail(errBadListing)
		return
	}
	p.listed += a.bytes
	behind := state.LastSeq > p.position
	if behind && p.lag > 0 && !p.isStuck() { // an object stays whole until its replacement has arrived
		p.incomplete = true
		p.finish(now)
		return
	}
	p.page.subjects, p.page.end = state.Subjects, p.position
	if state.Msgs > 0 {
		p.page.runs = [][2]uint64{{state.FirstSeq, state.LastSeq}}
	}
	p.sweepPage(behind)
}
