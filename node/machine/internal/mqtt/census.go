package mqtt

import (
	"iter"
	"maps"
	"slices"

	"holdfast/internal/mqtt/mqttlog"
)

// This file has the reads for operators. The caller of an iterator may apply entries between two steps.

// EachSession yields the sessions in no particular order.
func (r *Registry) EachSession() iter.Seq[*Session] { return maps.Values(r.sessions) }

// SessionsFrom yields the sessions in the order of their client IDs, from first on.
func (r *Registry) SessionsFrom(first string) iter.Seq[*Session] {
	return func(yield func(*Session) bool) {
		for id := range r.clientIDs.From(first) {
			if !yield(r.sessions[id]) {
				return
			}
		}
	}
}

// EachGroup yields the shared subscriptions in no particular order.
func (r *Registry) EachGroup() iter.Seq[*Group] { return maps.Values(r.groups) }

// Registry returns the state of the queue's account.
func (q *queue) Registry() *Registry { return q.registry }

// Bytes returns what the messages of the queue take in the queue stream.
func (q *queue) Bytes() uint64 { return q.private().bytes + q.spanned().bytes }

// QueuedBytes returns the size of the queue stream.
func (r *Registry) QueuedBytes() uint64 {
	if messages := r.all.streams.Messages(r.QueueStream); messages != nil {
		return messages.Bytes()
	}
	return 0
}

// IsHalfFull reports whether the queue has reached half of the size at which it loses messages. When all queues together
// reach their limit, the longest lose first, so a queue of at least the average length counts then.
// The result belongs to the meaning of the log, because such a queue takes no QoS 0.
func (q *queue) IsHalfFull() bool {
	r := q.registry
	queues := uint64(len(r.sessions) + len(r.groups))
	exceeds := func(own, ownLimit, total, totalLimit uint64) bool {
		return own > ownLimit/2 || (total > totalLimit/2 && own*queues >= total)
	}
	if r.shares() {
		// The subjects belong to no backlog, so the lengths decide who counts when the memory fills.
		used, messages := r.used(), q.Messages()
		fillsMemory := used.memory > r.Limits.Memory/2 && messages*queues >= r.Queued()
		fillsStore := exceeds(q.Bytes(), r.Limits.Bytes, used.bytes, r.Limits.Bytes)
		return messages > 0 && (messages > q.maxMessages(&r.Limits)/2 || fillsMemory || fillsStore)
	}
	return q.count > 0 && (exceeds(q.count, r.Limits.SessionMessages, r.queued, r.Limits.Messages) ||
		exceeds(q.bytes, r.Limits.SessionBytes, r.QueuedBytes(), r.Limits.Bytes))
}

// AbsentSince returns the log's time at which the last member has disconnected, or false if one is connected.
func (g *Group) AbsentSince() (at int64, absent bool) {
	for _, sub := range g.members {
		if sub.session.Connected {
			return 0, false
		}
		at = max(at, sub.session.Since)
	}
	return at, true
}

// OpenCounts returns the losses of the queue that have not ended at a time of the log.
func (q *queue) OpenCounts(now int64) []Count { return q.registry.all.open(q.appendCounts(nil), now) }

// OpenLedger is like OpenCounts, for the refusals and for the losses that no present queue has.
func (r *Registry) OpenLedger(now int64) []Count {
	return r.all.open(slices.Clone(r.ledger.counts), now)
}

func (all *Accounts) open(counts []Count, now int64) []Count {
	return slices.DeleteFunc(counts, func(c Count) bool { return all.hasEnded(&c.Loss, now) })
}

// RetainedAt returns the retained message of a subject.
func (r *Registry) RetainedAt(subject string) (one mqttlog.Retained, exists bool) {
	if found := r.retained.Get(subject); found != nil {
		return *found, true
	}
	return one, false
}

// RetainedChildren is topictree.Tree.Children for the subjects of the retained messages.
func (r *Registry) RetainedChildren(prefix, first string) iter.Seq[string] {
	return r.retained.Children(prefix, first)
}

// CountRetainedBelow is topictree.Tree.CountBelow for the same.
func (r *Registry) CountRetainedBelow(prefix string) int { return r.retained.CountBelow(prefix) }

// RetainedBelow is topictree.Tree.Below for the same.
func (r *Registry) RetainedBelow(prefix string) iter.Seq[[]byte] { return r.retained.Below(prefix) }
