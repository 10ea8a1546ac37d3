package machine

import (
	"holdfast/internal/heap"
	"holdfast/internal/losscause"
	"holdfast/node/machine/internal/workbudget"
)

// expiryKind is one of the things that time removes from a stream.
type expiryKind uint8

const (
	expireByAge expiryKind = iota // messages that reach MaxAge; see max_age.go
	expireTTLs                    // messages whose own TTL ends
	expireIDs                     // pages of the duplicate window
	expiryKinds
)

// expiryTimes says when each kind of expiry is next due in one stream. A time may be too early, but
// never too late. It is the element of Machine.expiry.
type expiryTimes struct {
	stream   *Stream
	due      [expiryKinds]int64 // 0 for never
	position heap.Position
}

// earliest returns the first due time and its kind, or 0 if nothing expires.
func (e *expiryTimes) earliest() (due int64, kind expiryKind) {
	for k, at := range e.due {
		if at != 0 && (due == 0 || at < due) {
			due, kind = at, expiryKind(k)
		}
	}
	return due, kind
}

// Before implements heap.Element.
func (e *expiryTimes) Before(other *expiryTimes) bool {
	a, _ := e.earliest()
	b, _ := other.earliest()
	return a < b || a == b && e.stream.incarnation < other.stream.incarnation
}

// Position implements heap.Element.
func (e *expiryTimes) Position() *heap.Position { return &e.position }

// setDue sets when a kind of expiry is next due in the stream, or 0 for never.
func (s *Stream) setDue(kind expiryKind, due int64) {
	if s.expiry.due[kind] == due {
		return
	}
	s.expiry.due[kind] = due
	if due, _ = s.expiry.earliest(); due != 0 {
		s.machine.expiry.Put(&s.expiry)
	} else {
		s.machine.expiry.Remove(&s.expiry)
	}
}

// NextExpiry returns the timestamp from which an entry, even a tick, expires messages or message IDs,
// or continues a cleanup (cleanup.go) or the work of MQTT. It returns 0 if there is nothing to wait
// for. One entry does a bounded amount of work, so more ticks are due while the result stays in the past.
func (m *Machine) NextExpiry() int64 {
	for len(m.backlog) > 0 && (m.backlog[0].deleted || !m.backlog[0].needsCleanup()) {
		m.backlog = m.backlog[1:]
	}
	if len(m.backlog) > 0 || m.mqtt.HasWork() {
		return 1 // long overdue
	}
	for len(m.expiry) > 0 {
		s := m.expiry[0].stream
		due, kind := s.expiry.earliest()
		if s.nextDue(kind) == due {
			return due
		}
		s.updateDue(kind) // an entry would find nothing to do that early
	}
	return 0
}

// nextDue returns when the next expiry is due, or 0. The time may be too early.
func (m *Machine) nextDue() int64 {
	if len(m.expiry) == 0 {
		return 0
	}
	due, _ := m.expiry[0].earliest()
	return due
}

// expire removes messages and IDs that are due at the entry's timestamp. If the budget does not cover
// all of them, their order and the overdue flag depend only on exact due times. They must, because a
// restored machine has no times that are too early.
func (m *Machine) expire() {
	m.overdue = false
	budget := workbudget.ExpirySteps * workbudget.Expire
	for due := m.nextDue(); due != 0 && due <= m.now; due = m.nextDue() {
		s := m.expiry[0].stream
		_, kind := s.expiry.earliest()
		if s.nextDue(kind) == due {
			if m.overdue = budget <= 0; m.overdue {
				return
			}
			switch kind {
			case expireByAge:
				budget = s.expireByAge(m.now, budget)
			case expireTTLs:
				budget = s.expireTTLs(m.now, budget)
			default:
				budget = s.expireIDs(m.now, budget)
			}
		}
		s.updateDue(kind)
	}
}

// expireAhead expires up to two messages of each kind before a message is stored. Expiry therefore
// keeps up with publishing, however expensive the consumers make it.
func (s *Stream) expireAhead() {
	if s.leavesMarkers() {
		return
	}
	for range 2 {
		s.expireByAge(s.machine.now, 1)
		s.expireTTLs(s.machine.now, 1)
	}
}

// nextDue returns the exact time at which a kind of expiry is next due, or 0 for never.
func (s *Stream) nextDue(kind expiryKind) int64 {
	switch kind {
	case expireByAge:
		if !s.leavesMarkers() {
			return s.nextAgeExpiry()
		}
	case expireTTLs:
		if !s.leavesMarkers() {
			return s.messages.Index().NextTTL()
		}
	case expireIDs:
		return s.dedup.NextExpiry()
	}
	return 0
}

// leavesMarkers reports whether a delete marker replaces the last message of a subject when it
// expires. Apply expires no message of such a stream by itself: see marker.go.
func (s *Stream) leavesMarkers() bool { return s.config.SubjectDeleteMarkerTTL > 0 }

// ensureDue computes the due time of a kind of expiry, unless one is set already.
func (s *Stream) ensureDue(kind expiryKind) {
	if s.expiry.due[kind] == 0 {
		s.updateDue(kind)
	}
}

// updateDue recomputes the due time. It is for changes that may have made the time earlier.
func (s *Stream) updateDue(kind expiryKind) {
	s.setDue(kind, s.nextDue(kind))
}

// expireTTLs removes the messages whose own TTL has ended at time now, while the budget lasts. It
// returns the remaining budget.
func (s *Stream) expireTTLs(now int64, budget int) int {
	return s.messages.Index().ExpireTTLs(now, budget, func(seq uint64) int { return workbudget.Expire + s.removeExpired(seq, losscause.TTL) })
}

// expireIDs drops the pages of the duplicate window that are too old at time now, while the budget
// lasts. It returns the remaining budget.
func (s *Stream) expireIDs(now int64, budget int) int {
	for budget > 0 {
		ids := s.dedup.Expire(now)
		if ids == 0 {
			break
		}
		s.touch()
		budget -= workbudget.Expire * ids
	}
	return budget
}
