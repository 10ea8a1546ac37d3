package mqtt

import (
	"slices"
	"strings"

	"holdfast/internal/mqtt/mqttlog"
)

// This file has what the users of a session decide with feature.SharedQueues. A session belongs to its client ID, so it outlasts
// a change of its user. But a stranger must not take anything from it unnoticed.

// isNarrowedBy reports whether the rights of a user apply to the messages that a subscription queues. A wide filter also
// queues for the filters that it shadows, so none of those may be another user's.
func (sub *Subscription) isNarrowedBy(user string) bool {
	if sub.session.User != user || sub.isForeignTo(user) {
		return false
	}
	needsOtherRights := func(other *Subscription) bool {
		return other.isForeignTo(user) && other.Group == "" && sub.shadows(other)
	}
	return !sub.hasWildcard() || !slices.ContainsFunc(sub.session.Subscriptions, needsOtherRights)
}

func (sub *Subscription) hasWildcard() bool { return strings.ContainsAny(sub.Pattern, "*>") }

func (sub *Subscription) isForeignTo(user string) bool {
	return sub.session.Durable && sub.maker != "" && sub.maker != user
}

// ForeignMaker returns the user who has made the subscription, or "" if that is the session's present user or is unknown.
func (sub *Subscription) ForeignMaker() string {
	if sub.isForeignTo(sub.session.User) {
		return sub.maker
	}
	return ""
}

// restrict also gives the subscription to the session's user. The leader names that of another user only if that user is gone.
func (r *Registry) restrict(c *mqttlog.Command) {
	s := r.sessions[c.ClientID]
	if s == nil || s.User != c.User || !r.shares() {
		return
	}
	at, exists := findFilter(s.Subscriptions, &c.Subscription)
	if !exists {
		return
	}
	sub := s.Subscriptions[at]
	if sub.isForeignTo(c.User) {
		sub.maker = c.User
		s.touch()
	}
	if sub.isNarrowedBy(c.User) {
		sub.setRights(c.Rights)
	}
}

func (sub *Subscription) setRights(rights mqttlog.Rights) {
	if rights == sub.Rights {
		return
	}
	if sub.span != nil {
		sub.span.close()
	}
	sub.session.registry.chargeSubscriptions(int64(len(rights) - len(sub.Rights)))
	sub.Rights = rights
	sub.session.touch()
}

// changeUser drops the rights of the previous user, because the next one may read more.
func (s *Session) changeUser(user string) {
	if user == s.User {
		return
	}
	s.User = user
	for _, sub := range s.Subscriptions {
		sub.setRights("")
	}
}

// countForeign counts those of some subscriptions that another user than this one has made. They are about to end.
func (s *Session) countForeign(user string, subscriptions ...*Subscription) {
	for _, sub := range subscriptions {
		if !sub.isForeignTo(user) {
			continue
		}
		s.countLoss(mqttlog.RemovedFilter)
		if sub.Group == "" {
			continue
		}
		if g := sub.origin.group; g.Members() == 1 && g.Messages() > 0 { // they end with the last member
			s.countLosses(mqttlog.OtherUser, g.Messages())
		}
	}
}

// countDeclined comes before the end of a delivery that the session's user may not read. That is a loss if the queue is another
// user's, or if the right was withdrawn after the publish. Any other such message was never for this client.
func (s *Session) countDeclined(d *Delivery) {
	r := s.registry
	if !r.shares() || d.Place().Stream == r.RetainedStream {
		return
	}
	subject := r.all.subjectAt(d.Place())
	forbids := func(sub *Subscription) bool { return !sub.Rights.Permit(subject) }
	switch {
	case s.Owner != "" && s.Owner != s.User:
		s.countLoss(mqttlog.OtherUser)
	case slices.ContainsFunc(s.Subscriptions, forbids):
		s.countLoss(mqttlog.Withdrawn)
	}
}

func (r *Registry) dropWill(c *mqttlog.Command) {
	if s := r.sessions[c.ClientID]; s != nil && s.Holder == c.From && s.Will != nil {
		r.forgetWill(s)
	}
}
