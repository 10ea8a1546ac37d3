package admission

import (
	"bytes"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/msgttl"
	"holdfast/node/machine/internal/pubheader"
	"holdfast/node/machine/internal/schema"
	"holdfast/node/machine/internal/wildcard"
)

// admitSchedule checks the headers of a schedule.
func (c *Checker) checkSchedule(message *command.Message, h *pubheader.Headers, p *command.Precondition) *server.ApiError {
	if p.FromLeader() || len(h.Schedule) == 0 && p.Kind != command.PrefaceSchedule {
		return nil
	}
	target, source := string(h.ScheduleTarget), string(h.ScheduleSource)
	switch {
	case !c.config.AllowMsgSchedules, p.Kind != command.PrefaceSchedule: // it was proposed before the stream allowed schedules
		return server.NewJSMessageSchedulesDisabledError()
	case p.B == uint64(command.ScheduleBadPattern):
		return server.NewJSMessageSchedulesPatternInvalidError()
	case p.B == uint64(command.ScheduleBadZone):
		return server.NewJSMessageSchedulesTimeZoneInvalidError()
	case len(h.Schedule) == 0 || p.B == uint64(command.ScheduleNever):
		return nil
	case !validScheduleTTL(h.ScheduleTTL):
		return server.NewJSMessageSchedulesTTLInvalidError()
	case len(h.ScheduleRollup) > 0 && string(h.ScheduleRollup) != schema.RollupSubject:
		return server.NewJSMessageSchedulesRollupInvalidError()
	case len(h.ScheduleTTL) > 0 && !c.config.AllowMsgTTL:
		return server.NewJSMessageTTLDisabledError()
	case !wildcard.ValidForPublish(target) || target == string(message.Subject) || !c.listensTo(target):
		return server.NewJSMessageSchedulesTargetInvalidError()
	case source != "" && (source == target || source == string(message.Subject) || !wildcard.ValidForPublish(source) || !c.listensTo(source)):
		return server.NewJSMessageSchedulesSourceInvalidError()
	case len(h.Rollup) > 0 && !h.RollupOfSubject:
		return server.NewJSMessageSchedulesRollupInvalidError()
	}
	return nil
}

func validScheduleTTL(value []byte) bool {
	if len(value) == 0 {
		return true
	}
	_, ok := msgttl.Valid(value)
	return ok
}

// listensTo reports whether one of the stream's subjects matches a subject.
func (c *Checker) listensTo(subject string) bool {
	return slices.ContainsFunc(c.config.Subjects, func(pattern string) bool { return wildcard.Covers(pattern, subject) })
}

// admitSchedulePurge checks the headers with which a client ends a schedule.
func (c *Checker) checkSchedulePurge(message *command.Message, h *pubheader.Headers, p *command.Precondition, batch *AtomicBatch) *server.ApiError {
	if p.FromLeader() || len(h.ScheduleNext) == 0 && len(h.Scheduler) == 0 {
		return nil
	}
	switch {
	case !bytes.Equal(h.ScheduleNext, []byte(schema.SchedulePurge)),
		bytes.Equal(h.Scheduler, message.Subject) || !wildcard.ValidForPublish(string(h.Scheduler)):
		return server.NewJSMessageSchedulesSchedulerInvalidError()
	case !c.config.AllowMsgSchedules:
		return server.NewJSMessageSchedulesDisabledError()
	}
	is, exists := c.isSchedule(h.Scheduler)
	if batch.has(h.Scheduler) {
		is, exists = batch.subjects[string(h.Scheduler)].schedule, true
	}
	if exists && !is {
		return server.NewJSMessageSchedulesSchedulerInvalidError()
	}
	return nil
}

// isSchedule reports whether the last message of a subject is a schedule, and whether the subject has
// a visible message at all.
func (c *Checker) isSchedule(subject []byte) (schedule, exists bool) {
	id, ok := c.messages.Subjects().Lookup(subject)
	if !ok || c.messages.LastVisible(id) == 0 {
		return false, false
	}
	found, schedule := c.schedules.Of(id)
	return schedule && found.Seq == c.messages.LastOfSubject(id), true
}
