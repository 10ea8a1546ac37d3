package machine

import (
	"math"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/internal/losscause"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/idset"
	"holdfast/node/machine/internal/msgindex"
	"holdfast/node/machine/internal/msgttl"
	"holdfast/node/machine/internal/pubheader"
	"holdfast/node/machine/internal/wildcard"
	"holdfast/protocol"
)

// publish applies a publish command whose bytes lie at offset in the entry.
func (m *Machine) publish(body *protocol.Reader, op command.Opcode, offset, size uint32, result *Result) {
	encoded := len(body.Rest)
	sender := m.takeSender()
	hasJob := m.job.set
	m.job.set = false
	s := m.namedStream(body, result)
	message := command.ReadContent(body, op)
	content := command.ContentOf(&message, op)
	// The index computes the size of a command, so the command must be encoded as Batch does it.
	canonical := s != nil && int(size) == command.PublishSize(s.incarnation, len(message.Subject), content)
	if s != nil && (encoded > math.MaxInt32 || !canonical || m.run.left > 0 && s.incarnation != m.run.stream) {
		body.Fail()
	}
	r := msgindex.Record{Entry: m.index, Timestamp: m.now, Offset: offset, Content: content, Slot: uint16(m.slot)}
	if m.device.copies != 0 && !body.Failed() {
		m.publishOfDevice(s, &message, &r, size, result)
		return
	}
	m.device.copies = 0                            // a malformed copy ends its publish
	if s != nil && m.HasMQTT() && s.ServesMQTT() { // only the broker may fill its streams
		body.Fail()
	}
	if s == nil || body.Failed() {
		m.nextOrigin.Set, m.hasPrecondition = false, false
		m.run.left = max(m.run.left-1, 0)
		return
	}
	h := m.readHeaders(&message)
	if sender == SenderRepublisher && h.ID != nil && !s.awaitsReturn(h.ID) {
		h.ID = nil
	}
	var p command.Precondition
	if m.hasPrecondition {
		p, m.hasPrecondition = m.precondition, false
	}
	if m.nextOrigin.Set {
		m.nextOrigin.Set = false
		result.Err = s.take(&m.nextOrigin, &message, h, &p, &r, result)
		if result.Err != nil {
			s.concludeRefusal(command.SenderRetrying, result.Err)
		}
		return
	}
	switch {
	case m.batch != nil:
		m.publishOfBatch(s, &message, h, &p, &r, result)
	case p.Kind == command.PrefaceDeadLetter:
		m.storeLetter(s, &message, &p, &r, result)
	case m.run.left > 0:
		s.publishOfRun(&message, h, &p, &r, result)
	default:
		s.publishAlone(&message, h, &p, &r, hasJob, sender == command.SenderClient, result)
	}
	if result.Err != nil && (sender == SenderUnheard || sender == SenderRepublisher) {
		s.passUnstored(&message, Location{Index: m.index, Offset: offset, Size: size})
	}
	if result.Err != nil {
		result.Stream.concludeRefusal(senderOf(sender, &p), result.Err)
	}
	m.out.Tally.countPublish(&message, result)
}

// awaitsReturn reports whether the stream notes the ID of a republished message, because a loop may bring that message
// back. It never notes a known ID, which would make the message a duplicate.
func (s *Stream) awaitsReturn(id []byte) bool {
	_, known := s.dedup.Find(id, s.machine.now)
	return !known && s.RepublishesIntoStream()
}

// publishAlone applies a publish that is part of no batch.
func (s *Stream) publishAlone(message *Message, h *pubheader.Headers, p *command.Precondition, r *msgindex.Record, hasJob, isHeard bool, result *Result) {
	result.Err = s.checkNotConverting()
	if result.Err != nil {
		return
	}
	if hasJob {
		result.Err = s.machine.checkJob()
		if result.Err != nil {
			return
		}
	}
	if result.Unmet = !s.admission.Holds(p, message, nil); result.Unmet {
		return
	}
	if p.Kind == command.PrefaceFire && s.config.Sealed && s.machine.KnowsSenders() {
		s.endSealedSchedule(p.A)
		result.Unmet = true
		return
	}
	seq, err := s.admission.CheckAlone(message, h, p, r.Content)
	if hasJob && err == nil { // also for a duplicate: its result is stored, and the job would come back for ever
		s.machine.ackJob()
		result.Acked = true
	}
	if err != nil || seq > 0 {
		result.Seq, result.Duplicate, result.Err = seq, seq > 0, err
		s.refused(h, p)
		return
	}
	result.Seq = s.acceptPublished(message, h, p, r, isHeard)
}

// accept gives an admitted message its sequence, stores it unless no consumer of an interest stream
// wants it, and removes the messages that it replaces. It returns the sequence.
func (s *Stream) accept(message *Message, h *pubheader.Headers, p *command.Precondition, r *msgindex.Record) uint64 {
	if s.machine.overdue {
		s.expireAhead()
	}
	if s.pushback != nil {
		s.pushback = nil
	}
	seq := s.messages.LastSeq() + 1
	// A copied message keeps its time, which may be before that of the previous message. MaxAge and
	// searches by time rely on times that do not fall.
	timestamp := max(r.Time(), s.messages.LastTimestamp())
	r.Timestamp = timestamp - int64(r.Slot)
	keep := uint64(1)
	if !s.intake && !s.migration.Open && s.unwanted(message.Subject) {
		s.messages.Discard(timestamp)
		s.touch()
		s.countDiscarded(seq, startsSchedule(h, p))
		keep = 0
	} else {
		previous := uint64(0)
		if s.config.RePublish != nil {
			previous = s.messages.LastOfLiteral(message.Subject)
		}
		if len(h.Rollup) > 0 && !h.RollupOfSubject {
			s.clearForRollup()
		}
		s.store(seq, message.Subject, r, timeToLive(s.config, h))
		if s.config.RePublish != nil && !s.intake {
			s.machine.event(Event{
				Kind: EventRepublish, Stream: s, Seq: seq, Previous: previous, Stamp: s.messages.Date(timestamp), Location: s.messages.Locate(r),
				forSessions: s.queuesRepublished(message.Header),
			})
		}
	}
	if s.dedup.Record(h.ID, seq, timestamp) {
		if len(h.RequestDigest) > 0 && s.machine.Level() >= feature.RequestDigests {
			s.dedup.RecordDigest(pubheader.ParseSequence(h.RequestDigest), timestamp)
		}
		s.ensureDue(expireIDs)
	}
	if p.Kind == PrefaceSchedule || s.schedules.Len() > 0 || len(h.ScheduleNext) > 0 {
		s.followSchedules(message, h, p, seq, keep)
	}
	switch {
	case len(h.Rollup) == 0:
	case h.RollupOfSubject && (p.Kind == PrefaceMarker || wildcard.IsLiteral(string(message.Subject))):
		s.rollUp(string(message.Subject), keep)
	case h.RollupOfSubject:
		s.purgeMatching(string(message.Subject), 0, keep, math.MaxUint64, losscause.Replaced)
	default:
		s.purgeMatching("", 0, keep, math.MaxUint64, losscause.Replaced)
	}
	if keep > 0 {
		s.enforceLimits(message.Subject)
	}
	return seq
}

// unwanted reports whether the stream has interest retention and no consumer wants the subject.
func (s *Stream) unwanted(subject []byte) bool {
	if s.config.Retention != server.InterestPolicy {
		return false
	}
	name := ""
	id, known := s.messages.Subjects().Lookup(subject)
	if known {
		name = s.messages.Subjects().Name(id) // avoids an allocation
	} else {
		name = string(subject)
	}
	for c := range s.consumers.concerned(name) {
		if len(c.position.Filters()) == 0 || known && c.position.Matches().Has(id) {
			return false
		}
	}
	return known || !s.consumers.filters.Covers(name)
}

// store appends a message to the store, and tells the consumers.
func (s *Stream) store(seq uint64, subject []byte, r *msgindex.Record, ttl uint32) {
	id, known := s.messages.Subjects().Lookup(subject)
	if !known {
		id = s.addSubject(string(subject))
	}
	r.Subject = id
	end := s.messages.Append(r, ttl, s.machine.size)
	s.touch()
	if due := s.expiry.due[expireTTLs]; end != 0 && !s.leavesMarkers() && (due == 0 || end < due) {
		s.setDue(expireTTLs, end)
	}
	for c := range s.consumers.watching(s.messages.Subjects().Name(id)) {
		c.see(seq, id)
	}
	if s.cursors != nil {
		s.cursors.stored(seq, id, s.messages.Subjects().Name(id))
	}
	if s.messages.Count() == 1 || s.messages.Index().HasNever() {
		s.ensureDue(expireByAge)
	}
	if s.storedIn != r.Entry {
		s.storedIn = r.Entry
		s.machine.event(Event{Kind: EventStored, Stream: s})
	}
}

// addSubject interns a subject and tells the consumers whose filters cover it.
func (s *Stream) addSubject(subject string) uint32 {
	id, renumbered := s.messages.AddSubject(subject)
	if renumbered {
		for _, c := range s.consumers.all {
			if c.position.Matches() != nil {
				*c.position.Matches() = idset.Set{}
			}
		}
	}
	for consumers := range s.consumers.filters.Covering(subject) {
		for _, c := range consumers {
			c.position.Matches().Add(id)
		}
	}
	return id
}

// timeToLive returns the TTL that the index keeps for a message. In a stream with delete markers, a
// message lives at least as long as the marker before it would.
func timeToLive(config *server.StreamConfig, h *pubheader.Headers) uint32 {
	ttl := msgttl.Parse(h.TTL)
	if least := uint32(config.SubjectDeleteMarkerTTL / time.Second); ttl > msgttl.Never && least > 0 && config.MaxMsgsPer != 1 {
		ttl = max(ttl, least+msgttl.Never)
	}
	return ttl
}

// readHeaders parses the headers of the publish being applied. The result is valid until the next call.
func (m *Machine) readHeaders(message *Message) *pubheader.Headers {
	if len(message.Header) == 0 {
		return &pubheader.None
	}
	m.headers.Read(message.Header)
	return &m.headers
}

// admissionView is a Stream as its admission.Checker sees it.
type admissionView Stream

func (v *admissionView) Now() int64                   { return v.machine.now }
func (v *admissionView) Entry() uint64                { return v.machine.index }
func (v *admissionView) Level() int                   { return v.machine.Level() }
func (v *admissionView) ConsumerCount() int           { return len(v.consumers.all) }
func (v *admissionView) Unwanted(subject []byte) bool { return (*Stream)(v).unwanted(subject) }

func (m *Machine) readPrecondition(body *protocol.Reader) {
	m.precondition = command.ReadPrecondition(body)
	m.hasPrecondition = !body.Failed()
}
