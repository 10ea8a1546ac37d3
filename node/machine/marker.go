package machine

import (
	"holdfast/node/machine/internal/msgstore"
	"holdfast/node/machine/internal/nanos"
	"holdfast/protocol"
)

// In a stream with SubjectDeleteMarkerTTL (ADR-43), a delete marker replaces the last message of a
// subject when that message expires. The marker is a message, so its bytes must be in the log. The
// leader therefore proposes the expiry of the messages that Ended lists: a publish with PrefaceMarker
// for the last message of a subject, and an End for the others.

// Ended is an expired message.
type Ended struct {
	Seq      uint64
	Location Location
	Left     int // messages of its subject, with this one
	Subject  string
}

// NextEnd returns a time before which no message expires. It returns 0 if no message will, or if the
// stream leaves no markers and Apply expires its messages.
func (s *Stream) NextEnd() int64 {
	if !s.leavesMarkers() {
		return 0
	}
	next := s.nextAgeExpiry()
	if due := s.messages.Index().NextTTL(); due != 0 && (next == 0 || due < next) {
		next = due
	}
	return next
}

// Ended calls f for the messages that have expired at time now, until f returns false. It does nothing
// for a stream that leaves no markers.
func (s *Stream) Ended(now int64, f func(Ended) bool) {
	if !s.leavesMarkers() {
		return
	}
	old := int64(0) // timestamps up to here are older than MaxAge
	if age := nanos.Span(s.config.MaxAge); age > 0 {
		old = now - age
		for seq, ok := s.messages.OldestExpiring(); ok && s.messages.TimestampOf(seq) <= old; seq, ok = s.messages.Index().Next(seq + 1) {
			if s.timeLeft(seq, now) <= 0 && !f(ended(&s.messages, seq)) {
				return
			}
		}
	}
	s.messages.Index().EachExpired(now, old, func(seq uint64) bool { return f(ended(&s.messages, seq)) })
}

// ended describes an expired message.
func ended(messages *msgstore.Store, seq uint64) Ended {
	r, _ := messages.Index().Get(seq)
	subjects := messages.Subjects()
	e := Ended{Seq: seq, Location: messages.Locate(&r), Left: int(subjects.Count(r.Subject)), Subject: subjects.Name(r.Subject)}
	if end := messages.ReplacedBelow(e.Subject); end > 0 && seq >= end {
		e.Left = 1 // it may be the last visible message, which must not go without a marker
	}
	return e
}

// end applies an end command.
func (m *Machine) end(body *protocol.Reader, result *Result) {
	s := m.namedStream(body, result)
	for len(body.Rest) > 0 {
		seq := body.Uvarint()
		if body.Failed() {
			return
		}
		if s != nil && s.leavesMarkers() && s.messages.Index().Has(seq) && s.timeLeft(seq, m.now) <= 0 {
			s.remove(seq, s.expiryCause(seq))
			result.Seq++
		}
	}
}
