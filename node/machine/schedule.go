package machine

import (
	"bytes"
	"math"
	"time"

	"holdfast/internal/feature"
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

// followSchedules starts, advances or ends schedules for an accepted message. Keep is 0 if the
// message was not stored.
func (s *Stream) followSchedules(message *Message, h *pubheader.Headers, p *command.Precondition, seq, keep uint64) {
	if id, ok := s.messages.Subjects().Lookup(message.Subject); ok && keep > 0 {
		if len(h.Schedule) > 0 && p.Kind == PrefaceSchedule && p.B == uint64(ScheduleFine) {
			s.schedules.End(id)
			s.schedules.Set(id, seq, int64(p.A))
		} else if s.schedules.Len() > 0 && (len(h.Scheduler) == 0 || s.machine.Level() >= feature.ScheduleEnds) {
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
		s.purgeMatching(string(h.Scheduler), 0, 0, math.MaxUint64, consumerloss.Replaced)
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

// refused handles a publish that was not stored. A message that a schedule produced is not retried:
// the schedule waits for its next time, or ends if it has none.
func (s *Stream) refused(h *pubheader.Headers, p *command.Precondition) {
	if p.Kind != PrefaceFire || s.moveSchedule(h) {
		return
	}
	if id, ok := s.messages.Index().SubjectOf(p.A); ok && s.schedules.End(id) {
		s.touch()
	}
}
