package publish

import (
	"fmt"
	"slices"
	"strings"

	"holdfast/internal/reserved"
	"holdfast/node/jetstream/internal/consume"
	"holdfast/node/machine"
)

// stream is the leader's state for publishing to one stream.
type stream struct {
	subjects  []string // that the stream subscribes to
	pubAck    []byte   // the start of every PubAck: {"stream":"NAME","seq":
	consumers *consume.Stream
	lastBatch uint64 // number of the last batch with a message for the stream, or with the end of a fast-ingest batch

	transforms transforms
	endAt      int64  // no round of expiry starts before this time; see marker.go
	endsIn     uint64 // number of the last batch that expires messages
	nextEndAt  int64  // no message expires before this time, unless new ones are stored
	fireAt     int64  // no schedule fires before this time; see schedule.go
	unfired    int    // due schedules that the last round could not read, or that are forbidden
	forbidden  forbiddenSchedules

	group  string                  // the atomic group in the configuration
	atomic map[string]*atomicBatch // uncommitted atomic batches that began at the stream, by ID
	fast   map[string]*fastBatch   // open fast-ingest batches, by ID
}

// UpdateStream follows a change of a stream's configuration.
func (p *Publisher) UpdateStream(s *machine.Stream) {
	if st := p.streams[s.Incarnation()]; st != nil {
		p.subscribe(st, listenSubjects(s))
		p.applyConfig(st, s)
	}
}

// Stored records that a stream has new messages, which may expire before its older ones.
func (p *Publisher) Stored(s *machine.Stream) {
	if st := p.streams[s.Incarnation()]; st != nil {
		st.nextEndAt = 0
	}
}

// Subscribes reports whether a stream subscribes to exactly that subject.
func (p *Publisher) Subscribes(subject string) bool { return p.subjects[subject] > 0 }

// StoresReserved reports whether a stream stores the messages of one of JetStream's own subjects.
func (p *Publisher) StoresReserved(subject []byte) bool {
	return p.reserved != 0 && p.Account.Match(subject) != nil
}

// StoredSubject returns the subject under which a stream stores a message.
func (p *Publisher) StoredSubject(s *machine.Stream, subject []byte) []byte {
	if st := p.streamOf(s); st != nil {
		return st.transforms.storedSubject(subject)
	}
	return subject
}

// LastBatchFor returns the number of the last batch that a read of a stream has to see: the last one
// with a message or an ack for the stream, or with a change that the API was asked for. Batches for
// other streams do not count. s is nil for a stream that does not exist, which such a change may
// create. An increment that waits for its counter to be computed again is in no batch, so a read may
// overtake it.
func (p *Publisher) LastBatchFor(s *machine.Stream) uint64 {
	last := p.Batcher.LastRequest()
	if s == nil {
		return last
	}
	if st := p.streams[s.Incarnation()]; st != nil {
		last = max(last, st.lastBatch, st.consumers.LastAckBatch())
	}
	return last
}

// OpenStream subscribes to the subjects of a stream. consumers learns of each message that is proposed
// for it.
func (p *Publisher) OpenStream(s *machine.Stream, consumers *consume.Stream) {
	st := &stream{pubAck: p.pubAckOf(s), consumers: consumers}
	p.streams[s.Incarnation()] = st
	p.lastStream, p.last = nil, nil
	p.applyConfig(st, s)
	p.subscribe(st, listenSubjects(s))
}

func (p *Publisher) pubAckOf(s *machine.Stream) []byte {
	if p.Domain == "" {
		return fmt.Appendf(nil, "{%q:%q,%q:", "stream", s.Name(), "seq")
	}
	return fmt.Appendf(nil, "{%q:%q,%q:%q,%q:", "stream", s.Name(), "domain", p.Domain, "seq")
}

// applyConfig follows the settings of a stream that concern its messages.
func (p *Publisher) applyConfig(st *stream, s *machine.Stream) {
	st.transforms.follow(s.Config())
	st.nextEndAt = 0
	if leavesMarkers(s) {
		p.marking[s.Incarnation()] = st
	} else {
		delete(p.marking, s.Incarnation())
	}
	p.atomic.setGroup(st, s.AtomicGroup())
	if !s.Config().AllowAtomicPublish {
		p.atomic.removeAll(st)
	}
	if !s.Config().AllowBatchPublish {
		p.fast.closeAll(st)
	}
	if s.Config().AllowMsgSchedules {
		p.scheduling[s.Incarnation()] = st
		p.planRescheduling(s.Incarnation())
	} else {
		delete(p.scheduling, s.Incarnation())
	}
}

func listenSubjects(s *machine.Stream) []string {
	config := s.Config()
	if config.Mirror != nil {
		return nil
	}
	if s.RecordsSender() {
		return slices.Concat(senderSubjects(config), config.Subjects) // in this order, no early message lacks its sender
	}
	return config.Subjects
}

// streamOf returns the Publisher's state of a stream, or nil. It caches the last lookup.
func (p *Publisher) streamOf(s *machine.Stream) *stream {
	if s != p.lastStream {
		p.lastStream, p.last = s, p.streams[s.Incarnation()]
	}
	return p.last
}

// subscribe changes the subjects that a stream subscribes to.
func (p *Publisher) subscribe(st *stream, subjects []string) {
	for _, subject := range subjects {
		if slices.Contains(st.subjects, subject) {
			continue
		}
		if p.subjects[subject]++; p.subjects[subject] == 1 {
			p.Subscriptions.Add(subject)
			p.reserved += reservedSubject(subject)
			p.consumers.RecheckInterest(subject)
		}
	}
	for _, subject := range st.subjects {
		if slices.Contains(subjects, subject) {
			continue
		}
		if p.subjects[subject]--; p.subjects[subject] == 0 {
			delete(p.subjects, subject)
			p.Subscriptions.Remove(subject)
			p.reserved -= reservedSubject(subject)
			p.consumers.RecheckInterest(subject)
		}
	}
	st.subjects = slices.Clone(subjects)
}

// reservedSubject returns 1 for a subject that could match JetStream's own subjects, such as > or
// $JS.EVENT.>, and otherwise 0.
func reservedSubject(subject string) int {
	if subject != "" && (subject[0] == '$' || subject[0] == '>' || subject[0] == '*') && !strings.HasPrefix(subject, reserved.SendersPrefix) {
		return 1
	}
	return 0
}

// CloseStream unsubscribes a deleted stream and drops its batches.
func (p *Publisher) CloseStream(s *machine.Stream) {
	if st := p.streams[s.Incarnation()]; st != nil {
		p.subscribe(st, nil)
		p.atomic.setGroup(st, "")
		p.atomic.removeAll(st)
		p.fast.closeAll(st)
		delete(p.streams, s.Incarnation())
		delete(p.marking, s.Incarnation())
		delete(p.scheduling, s.Incarnation())
		delete(p.rescheduling, s.Incarnation())
		p.lastStream, p.last = nil, nil
	}
}
