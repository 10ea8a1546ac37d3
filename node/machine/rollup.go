package machine

import (
	"holdfast/internal/losscause"
	"holdfast/node/machine/internal/workbudget"
)

// A message with Nats-Rollup replaces all earlier messages of its subject or of the stream. A subject
// can have millions of messages, so the entry removes some and the review (cleanup.go) removes the
// rest. Until then they still count in the totals and as pending for consumers, but no read or
// delivery returns them.

// rollUp removes all messages of a subject except the last keep. If keep is 1, that message is the
// stream's last.
func (s *Stream) rollUp(subject string, keep uint64) {
	if id, ok := s.messages.Subjects().ID(subject); ok && uint64(s.messages.Subjects().Count(id)) > keep {
		if next, left := s.rollSome(id, keep); left {
			s.rollLater(subject, id, next, keep)
			return
		}
	}
	s.movePurgedConsumers(subject)
}

// rollSome removes the oldest messages of a subject while the budget lasts. If some are left, none of
// them is below next.
func (s *Stream) rollSome(id uint32, keep uint64) (next uint64, left bool) {
	m := s.machine
	work := m.budget.ForRollup()
	m.budget.Commands -= work
	s.purging = true
	seq := s.messages.FirstOfSubject(id)
	for n := uint64(s.messages.Subjects().Count(id)) - keep; ; {
		work -= workbudget.Remove + s.remove(seq, losscause.Replaced)
		next = seq + 1
		if n--; n == 0 {
			break
		}
		if left = work <= 0; left {
			break
		}
		var ok bool
		if seq, ok = s.messages.FirstNearby(id, next, work*workbudget.RollupReach); !ok {
			left = true
			break
		}
		if !s.messages.Chained() {
			work -= int(seq-next) / workbudget.RollupReach
		}
	}
	s.purging = false
	m.budget.Commands += work
	return next, left
}

// rollLater leaves all messages of a subject except the last keep to the review. None is below from.
func (s *Stream) rollLater(subject string, id uint32, from, keep uint64) {
	end := s.messages.Replace(subject, id, keep)
	if schedule, ok := s.schedules.Of(id); ok && schedule.Seq < end {
		s.schedules.End(id)
	}
	s.startReview(from, false)
}

// clearForRollup prepares for a rollup of the whole stream. If removing the messages one by one would
// exceed the budget, it empties the stream before the new message is stored.
func (s *Stream) clearForRollup() {
	if work := s.messages.Count() * uint64(s.removeCost()); work > uint64(s.machine.budget.ForRollup()) {
		s.clear(0, losscause.Replaced)
	} else {
		s.machine.budget.Commands -= int(work)
	}
}
