package mqtt

import (
	"slices"

	"holdfast/internal/feature"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
)

func (r *Registry) hasDeviceRules() bool { return r.all.Level() >= feature.DeviceRules }

// isHidden decides only about new deliveries. A message that was queued at a lower level stays in its queue.
func (r *Registry) isHidden(subject string) bool { return natsmap.IsHiddenAt(subject, r.all.Level()) }

// missesHidden reports whether the retained messages on hidden subjects are beyond the reach of a pattern.
func (r *Registry) missesHidden(pattern string) bool {
	return natsmap.IsWild(pattern) && r.all.Level() >= feature.PrivateInboxes
}

// withoutHidden removes the retained messages that are beyond the reach of a pattern. Earlier releases have retained messages on
// inboxes. Those stay for the patterns that name them.
func (r *Registry) withoutHidden(list []mqttlog.Retained, pattern string) []mqttlog.Retained {
	if !r.missesHidden(pattern) {
		return list
	}
	return slices.DeleteFunc(list, func(one mqttlog.Retained) bool {
		return r.isHidden(r.all.subjectAt(Place{r.RetainedStream, one.Seq})[mqttlog.RetainedPrefix:])
	})
}

// match sets r.matches to the subscribers of a subject.
func (r *Registry) match(subject string) {
	r.matches = r.filters.Match(r.matches[:0], subject)
	if r.isHidden(subject) && r.hasDeviceRules() {
		r.matches = slices.DeleteFunc(r.matches, func(of *subscribers) bool { return natsmap.IsWild(of.pattern) })
	}
}

// Sharers returns one connected member of each shared subscription to a subject. It changes no state, so every host finds
// the same members for the same turn.
func (r *Registry) Sharers(subject string, turn uint64) (chosen []*Subscription) {
	r.match(subject)
	for _, of := range r.matches {
		for _, g := range of.groups {
			able := slices.DeleteFunc(slices.Clone(g.members), func(sub *Subscription) bool {
				return !sub.session.Connected || !sub.Rights.Permit(subject)
			})
			if len(able) > 0 {
				chosen = append(chosen, able[turn%uint64(len(able))])
			}
		}
	}
	return chosen
}

// Holder returns the last connection of the subscription's session.
func (sub *Subscription) Holder() mqttlog.Connection { return sub.session.Holder }

// Fanout returns about how many queues and lists a publish has to visit. It returns 0 if they must be few. r may be nil.
func (r *Registry) Fanout(subject []byte) (visits int) {
	if r == nil || len(r.sessions) <= fewLists {
		return 0
	}
	r.match(string(subject))
	for _, of := range r.matches {
		visits += len(of.idle) + len(of.lists) + len(of.groups)
	}
	if r.unqueued != nil { // the account has publishes with mqttlog.KeepsQoS0
		for list := range r.directMatches(string(subject)) {
			visits += len(list)
		}
	}
	return visits
}
