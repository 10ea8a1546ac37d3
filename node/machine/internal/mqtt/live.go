package mqtt

import (
	"slices"

	"holdfast/internal/losscause"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/machine/internal/command"
)

// A queue only refers to the message of a user's stream, and the next publish may displace that message. So the hosts keep
// copies in RAM for their connected sessions. The events of this file let them follow a message, and change no state.

// AnnounceStored follows Offer for a message whose publisher awaits no acknowledgement. The event has the place, the
// location, the reply subject and the times of the message.
func (r *Registry) AnnounceStored(subject []byte, e Event) {
	if len(r.connected) == 0 || !r.Queues(string(subject)) {
		return
	}
	e.Kind = mqttlog.Stored
	e.IsShared = slices.ContainsFunc(r.matches, func(of *subscribers) bool { return len(of.groups) > 0 })
	r.emit(e)
}

// AnnouncePurge follows the purge of the messages that match a filter, and lie below a sequence. r may be nil.
func (r *Registry) AnnouncePurge(below Place, filter string) {
	if r != nil && len(r.connected) > 0 {
		r.emit(Event{Kind: mqttlog.Purged, Place: below, Pattern: filter})
	}
}

// displaces reports whether a message leaves its stream only to make space for a newer one.
func displaces(cause losscause.Cause) bool {
	return cause == losscause.MaxMsgs || cause == losscause.MaxBytes || cause == losscause.MaxPerSubject || cause == losscause.Replaced
}

// announceDisplaced comes before the queues lose a message. r may be nil.
func (r *Registry) announceDisplaced(at Place, subject string, cause losscause.Cause) {
	if r == nil || len(r.connected) == 0 || r.Owns(at.Stream) || !displaces(cause) || !r.Queues(subject) {
		return
	}
	r.emit(Event{Kind: mqttlog.Displaced, Place: at, Cause: lossOf(r, at.Stream, cause)})
	if len(r.groups) == 0 {
		return
	}
	// No host can tell whether another one has sent a shared message, so the machine chooses the member.
	for _, sub := range r.Sharers(subject, at.Seq) {
		if sub.origin.group.hasMessage(at) {
			r.emit(Event{Kind: mqttlog.Assigned, From: sub.Holder(), Place: at, Pattern: sub.Pattern, Group: sub.Group})
		}
	}
}

// Holds reports whether a message is in the session's queue or window.
func (s *Session) Holds(stream command.Incarnation, seq uint64) bool {
	return s.hasMessage(Place{stream, seq})
}

func (q *queue) hasMessage(at Place) bool {
	if m := q.registry.all.held[at.Stream].find(at.Seq); m != nil && slices.Contains(m.holders, q) {
		return true
	}
	for _, sp := range q.spans {
		for _, t := range sp.list.tracks {
			if t.stream != at.Stream {
				continue
			}
			if b, i := t.find(at.Seq); b != nil && sp.next <= b.orderAt(i) && b.orderAt(i) < sp.end {
				return true
			}
		}
	}
	return false
}

// takeBackLosses applies mqttlog.Recovered.
func (r *Registry) takeBackLosses(s *Session, c *mqttlog.Command) {
	// After the operator has cleared those losses, the count has only others.
	if r.all.LossesCleared != nil && c.Recovery.Index <= r.all.LossesCleared() {
		return
	}
	q := &s.queue
	if c.Subscription.Group != "" {
		at, exists := findFilter(s.Subscriptions, &c.Subscription)
		if !exists {
			return
		}
		q = &s.Subscriptions[at].origin.group.queue
	}
	for i := range q.losses {
		if loss := &q.losses[i]; loss.Cause == c.Recovery.Cause {
			loss.Messages -= min(loss.Messages, c.Recovery.Messages)
		}
	}
	q.losses = slices.DeleteFunc(q.losses, func(l Loss) bool { return l.Messages == 0 })
	q.touch()
}
