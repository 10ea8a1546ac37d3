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
