package machine

import (
	"bytes"
	"math"
	"time"

	"holdfast/internal/feature"
	"holdfast/internal/losscause"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/consumerloss"
	"holdfast/node/machine/internal/pubheader"
	"holdfast/node/machine/internal/schema"
	"holdfast/node/machine/internal/wildcard"
)

// A schedule (ADR-51) is a message with the header Nats-Schedule, which says when to publish another
// message. Any other message on its subject ends it; at the base level, not one that a schedule produced.
// Package schedules records the due times. The leader publishes each due message with the header
// Nats-Schedule-Next, which gives the next due time or says to purge the schedule.

// NextSchedule returns the date at which the first schedule is due, or 0.
func (s *Stream) NextSchedule() int64 { return s.schedules.NextDue() }

// DueSchedules calls f for the schedules that are due at or before now, in no order, until f returns
// false.
func (s *Stream) DueSchedules(now int64, f func(DueSchedule) bool) { s.schedules.EachDue(now, f) }

// oncePrefix begins the pattern of a schedule that fires only once.
const oncePrefix = "@at "

// startsSchedule reports whether a publish is a valid schedule.
func startsSchedule(h *pubheader.Headers, p *command.Precondition) bool {
	return p.Kind == PrefaceSchedule && len(h.Schedule) > 0 && p.B == uint64(ScheduleFine)
}

func (s *Stream) markRepeating(id uint32) {
	if s.machine.KnowsSenders() {
		s.schedules.MarkRepeating(id)
	}
}

// endRemovedSchedule ends the schedule in a message that was removed, and reports whether there was one.
func (s *Stream) endRemovedSchedule(r consumerloss.Removal, id uint32) bool {
	if s.schedules.Len() == 0 {
		return false
	}
	if schedule, _ := s.schedules.Of(id); schedule.Seq != r.Seq {
		return false
	}
	endsAsPlanned := r.Cause == losscause.TTL && s.schedules.Repeats(id) // a TTL is the way to give it an end
	s.schedules.End(id)
	if !endsAsPlanned {
		s.loseSchedule(r.Seq, r.Cause)
	}
	return true
}

// loseSchedule concludes a schedule that will not fire, unless somebody has asked for that.
func (s *Stream) loseSchedule(seq uint64, cause losscause.Cause) {
	if cause == causeUnneeded {
		cause = losscause.Retention
	}
	fires := s.config.AllowMsgSchedules && s.config.Mirror == nil
	if fires && !cause.Intended() {
		s.conclude(outcome{sender: command.SenderSchedule, cause: cause, seq: seq})
	}
}

// endSealedSchedule ends a due schedule of a sealed stream. A repeating one ends too, because a seal lasts for ever, and
// nobody could delete the schedule.
func (s *Stream) endSealedSchedule(seq uint64) {
	id, _ := s.messages.Index().SubjectOf(seq)
	s.schedules.End(id)
	s.touch()
	s.loseSchedule(seq, losscause.Sealed)
}

// loseSchedules ends all schedules, when the stream removes all its messages.
func (s *Stream) loseSchedules(cause losscause.Cause) {
	if cause == causeUnneeded { // the other causes are intended
		for _, schedule := range s.schedules.Sorted() {
			s.loseSchedule(schedule.Seq, cause)
		}
	}
	s.schedules.Clear()
}

// followSchedules starts, advances or ends schedules for an accepted message. Keep is 0 if the
// message was not stored.
func (s *Stream) followSchedules(message *Message, h *pubheader.Headers, p *command.Precondition, seq, keep uint64) {
	if id, ok := s.messages.Subjects().Lookup(message.Subject); ok && keep > 0 {
		switch {
		case startsSchedule(h, p):
			s.schedules.End(id)
			s.schedules.Set(id, seq, int64(p.A))
			if !bytes.HasPrefix(h.Schedule, []byte(oncePrefix)) {
				s.markRepeating(id)
			}
		case p.Kind == PrefaceMarker && h.RollupOfSubject && s.machine.KnowsSenders():
			// The schedule has expired. It ends with the removal of its message, which counts it.
		case s.schedules.Len() > 0 && (len(h.Scheduler) == 0 || s.machine.Level() >= feature.ScheduleEnds):
			s.schedules.End(id)
		}
	}
	switch {
	case len(h.ScheduleNext) == 0 || len(h.Scheduler) == 0:
	case !bytes.Equal(h.ScheduleNext, []byte(schema.SchedulePurge)):
		s.moveSchedule(h)
	case s.intake || s.migration.Open || !s.config.AllowRollup || s.config.DenyPurge: // its message stays
		if id, ok := s.messages.Subjects().Lookup(h.Scheduler); ok {
			s.schedules.End(id)
		}
	case wildcard.IsLiteral(string(h.Scheduler)):
		s.rollUp(string(h.Scheduler), 0)
	default:
		s.purgeMatching(string(h.Scheduler), 0, 0, math.MaxUint64, losscause.Replaced)
	}
}

// moveSchedule sets the next due time of a schedule. It reports false if the headers give no valid
// time or subject.
func (s *Stream) moveSchedule(h *pubheader.Headers) bool {
	next, err := time.Parse(time.RFC3339Nano, string(h.ScheduleNext))
	id, ok := s.messages.Subjects().Lookup(h.Scheduler)
	if err != nil || !ok {
		return false
	}
	if old, ok := s.schedules.Of(id); ok {
		s.schedules.Set(id, old.Seq, ScheduleStamp(next))
		s.markRepeating(id) // it may be from before level 8
		s.touch()
	}
	return true
}

// ScheduleStamp converts the date of a schedule to nanoseconds, clamped to the range from 1 to MaxStamp.
func ScheduleStamp(at time.Time) int64 {
	switch {
	case at.Before(time.Unix(0, 1)):
		return 1
	case at.After(time.Unix(0, MaxStamp)):
		return MaxStamp
	}
	return at.UnixNano()
}

// refused handles a publish that was not stored. A message that a schedule produced is counted, and not retried:
// the schedule waits for its next time, or ends if it has none.
func (s *Stream) refused(h *pubheader.Headers, p *command.Precondition) {
	if p.Kind != PrefaceFire || s.moveSchedule(h) {
		return
	}
	if id, ok := s.messages.Index().SubjectOf(p.A); ok && s.schedules.End(id) {
		s.touch()
	}
}
