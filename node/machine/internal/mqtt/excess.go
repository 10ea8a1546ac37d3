package mqtt

import "holdfast/internal/mqtt/mqttlog"

// AtRisk counts the messages of the queues that other limits would shorten.
func (r *Registry) AtRisk(limits mqttlog.Limits) (messages uint64) {
	stored := r.all.streams.Messages(r.QueueStream)
	if r.queued > limits.Messages || stored != nil && stored.Bytes() > limits.Bytes {
		return r.queued
	}
	for _, q := range r.queues() {
		if q.count > limits.SessionMessages || q.bytes > limits.SessionBytes {
			messages += q.count
		}
	}
	return messages
}

// NeededLimits returns limits under which the queues keep their present sizes. It visits every queue, unless all are empty.
func (r *Registry) NeededLimits() (needed mqttlog.Limits) {
	if r.queued == 0 {
		return needed
	}
	// enforceTotals aims a thirty-second below a limit, and its last pass may take as much again.
	needed.Messages = r.queued + r.queued/15
	needed.Bytes = r.QueuedBytes() + r.QueuedBytes()/15
	cover := func(q *queue) {
		needed.SessionMessages = max(needed.SessionMessages, q.count)
		needed.SessionBytes = max(needed.SessionBytes, q.bytes)
	}
	for s := range r.EachSession() {
		cover(&s.queue)
	}
	for g := range r.EachGroup() {
		cover(&g.queue)
	}
	return needed
}
