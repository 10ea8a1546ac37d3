package mqtt

import (
	"time"

	"holdfast/internal/mqtt/mqttlog"
)

// AtRisk counts the messages of the queues that other limits would shorten.
func (r *Registry) AtRisk(limits mqttlog.Limits) (messages uint64) {
	stored := r.all.streams.Messages(r.QueueStream)
	if (!limits.AreShared() && r.queued > limits.Messages) || (stored != nil && stored.Bytes() > limits.Bytes) {
		return r.Queued()
	}
	for _, q := range r.queues() {
		if q.Messages() > q.maxMessages(&limits) || q.Bytes() > limits.SessionBytes {
			messages += q.Messages()
		}
	}
	return messages
}

// NeededTotals is NeededLimits without the limits of one queue, and visits none.
func (r *Registry) NeededTotals() mqttlog.Limits {
	// enforceTotals aims a thirty-second below a limit, and its last pass may take as much again.
	used := r.used()
	return mqttlog.Limits{Messages: r.queued + r.queued/15, Bytes: used.bytes + used.bytes/15, Memory: used.memory + used.memory/15}
}

// NeededLimits returns limits under which the queues keep their present sizes. It visits every queue, unless all are empty.
func (r *Registry) NeededLimits() (needed mqttlog.Limits) {
	if r.Queued() == 0 {
		return needed
	}
	needed = r.NeededTotals()
	cover := func(q *queue) {
		if !q.IsBridge() {
			needed.SessionMessages = max(needed.SessionMessages, q.Messages())
		}
		needed.SessionBytes = max(needed.SessionBytes, q.Bytes())
	}
	for s := range r.EachSession() {
		cover(&s.queue)
	}
	for g := range r.EachGroup() {
		cover(&g.queue)
	}
	return needed
}

// AbsentFor counts the sessions that have been absent for that many seconds at a time of the log, and have not expired.
func (r *Registry) AbsentFor(seconds uint32, now int64) (sessions int) {
	for s := range r.EachSession() {
		if !s.Connected && !s.IsBridge() && now-s.Since >= int64(seconds)*int64(time.Second) && now < s.ExpiresAt() {
			sessions++
		}
	}
	return sessions
}
