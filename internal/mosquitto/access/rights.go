package access

import (
	"slices"
	"strings"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/mqtt/topictree"
)

// Rights returns what a session may queue within the NATS pattern of a filter. An absent client may return at any listener
// that knows its user. So the result narrows nothing if those listeners disagree, and the check at the delivery decides.
func (r *Rules) Rights(user, clientID, pattern string) mqttlog.Rights {
	var all []mqttlog.Rights
	isKnown := r.Knows(user)
	for _, l := range r.Listeners {
		if l.knows(user) || !isKnown {
			grants := l.Grants(user, clientID)
			all = append(all, grants.within(pattern))
		}
	}
	if len(slices.Compact(all)) != 1 {
		return ""
	}
	return all[0]
}

// MayPublish reports whether some listener lets a client publish on a subject.
func (r *Rules) MayPublish(user, clientID, subject string) bool {
	return slices.ContainsFunc(r.Listeners, func(l *Listener) bool {
		grants := l.Grants(user, clientID)
		return l.knows(user) && grants.Permit(Write, subject)
	})
}

// HidesRetained reports whether the publisher of a retained message has lost the right to its topic at the port that it used.
// It reports false if no listener has that port.
func (r *Rules) HidesRetained(port int, user, clientID, topic string) (isHidden bool) {
	subject, err := natsmap.Subject(topic)
	if err != nil {
		return false
	}
	for _, l := range r.Listeners {
		if l.Port != port {
			continue
		}
		if grants := l.Grants(user, clientID); grants.Permit(Write, subject) {
			return false
		}
		isHidden = true
	}
	return isHidden
}

// readsWithin reports whether a rule decides on reading some topics of a filter, which comes in both spellings.
// It also returns the rule's own NATS pattern.
func (r rule) readsWithin(filter, pattern string) (ownPattern string, isRelevant bool) {
	if !r.concerns(Read) || areApart(r.filter, filter) || strings.HasPrefix(r.filter, "$share/") {
		return "", false
	}
	parsed, err := natsmap.ParseFilter(r.filter) // a long client ID can make a filter that no topic matches
	return parsed.Pattern, err == nil && topictree.Overlap(parsed.Pattern, pattern)
}

// within leaves out the rules that cannot matter, because only sessions with equal rights share a queue.
func (g *Grants) within(pattern string) (rights mqttlog.Rights) {
	if g.isUnlimited {
		return ""
	}
	filter, hasDenial := natsmap.Filter{Pattern: pattern}.String(), false
	for _, r := range slices.Concat(g.lists[:]...) {
		ownPattern, isRelevant := r.readsWithin(filter, pattern)
		if !isRelevant {
			continue
		}
		if r.grants != 0 && covers(r.filter, filter) {
			if !hasDenial {
				return ""
			}
			return rights
		}
		for _, subjects := range natsmap.Subscriptions(ownPattern) {
			if r.grants == 0 {
				rights, hasDenial = rights.Deny(subjects), true
			} else {
				rights = rights.Allow(subjects)
			}
		}
	}
	return rights.Deny(">")
}
