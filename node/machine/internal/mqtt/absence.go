package mqtt

import (
	"slices"

	"holdfast/internal/mqtt/mqttlog"
)

// This file has what feature.SharedQueues does about clients that stay away.

// Lifetime returns the seconds for which the session outlasts a connection, within the longest absence of its account.
func (s *Session) Lifetime() uint32 {
	if longest := s.registry.Limits.AbsenceSeconds; longest > 0 && !s.IsBridge() {
		return min(s.Expiry, longest)
	}
	return s.Expiry
}

// countExpiry comes before the end of a session that has expired. An empty session is listed only if its client did not ask for that.
func (s *Session) countExpiry() {
	r := s.registry
	if s.Expiry > 0 {
		r.Tally.Expired++
	}
	isImposed := s.Lifetime() < s.Expiry
	if !isImposed {
		s.countUnlessOwner(s.User) // who has set the expiry
	}
	expired := mqttlog.Reported{Cause: mqttlog.SessionExpired}
	if isImposed || s.Owner == "" || s.Owner == s.User {
		expired.Messages = s.Messages()
	}
	for _, sub := range s.groups {
		if g := sub.origin.group; g.Members() == 1 && (isImposed || !sub.isForeignTo(s.User)) {
			expired.Messages += g.Messages()
		}
	}
	if !r.shares() || (!isImposed && expired.Messages == 0) {
		return
	}
	r.ledger.counts = r.all.open(r.ledger.counts, r.all.now)
	if len(r.ledger.counts) < maxCounts/2 { // the other places are for losses that nobody has asked for
		expired.ClientID = s.ClientID
		expired.User = s.User
	}
	r.countReported([]mqttlog.Reported{expired})
}

// passOnShared gives the unacknowledged messages with QoS 1 of an absent member to the groups that have a connected one.
// A message with QoS 2 has to stay (MQTT-4.8.2-5).
func (r *Registry) passOnShared(s *Session) {
	isPassed := func(d Delivery) bool { return d.QoS == 1 && d.isAwaitedByGroup() }
	if !r.shares() || s.Connected || !slices.ContainsFunc(s.window, isPassed) {
		return
	}
	passed := slices.DeleteFunc(slices.Clone(s.window), func(d Delivery) bool { return !isPassed(d) })
	s.window = slices.DeleteFunc(s.window, isPassed)
	r.returnShared(passed, func(*Delivery) bool { return true })
}

func (d *Delivery) isAwaitedByGroup() bool {
	return d.HasMessage() && d.Group() != "" && d.origin.group.isConnected()
}

// skipAbsent goes on from a result of nextMember to a connected member. If all of those have declined the delivery, an absent member
// keeps it until any member arrives. It returns nil if there is neither.
func (d *Delivery) skipAbsent(next *Subscription) *Subscription {
	for next != nil && !next.session.Connected {
		d.declined++
		next = d.nextMember(next.session)
	}
	members := d.origin.group.members
	if at := slices.IndexFunc(members, func(sub *Subscription) bool { return !sub.session.Connected }); next == nil && at >= 0 {
		return members[at]
	}
	return next
}

// collectDeclined offers an arriving member the deliveries that absent ones keep after skipAbsent.
func (r *Registry) collectDeclined(arrived *Subscription) {
	g := arrived.origin.group
	isKept := func(d Delivery) bool {
		return d.declined > 0 && d.HasMessage() && d.origin != nil && d.origin.group == g
	}
	for _, sub := range g.members {
		s := sub.session
		if s.Connected || !slices.ContainsFunc(s.waiting, isKept) {
			continue
		}
		for _, d := range s.waiting {
			if isKept(d) {
				r.passDeclined(s, d, arrived)
				// It goes round again, because further members may arrive before this one declines it.
				waiting := arrived.session.waiting
				waiting[len(waiting)-1].declined = 0
			}
		}
		s.waiting = slices.DeleteFunc(s.waiting, isKept)
		r.fill(arrived.session)
		arrived.session.enforceLimit()
	}
}

// collectShared follows the arrival of a member. While another was connected, the absent ones have kept only what that has declined.
func (r *Registry) collectShared(arrived *Subscription) {
	if !r.shares() {
		return
	}
	r.collectDeclined(arrived)
	members := arrived.origin.group.members
	isOtherConnected := func(sub *Subscription) bool { return sub != arrived && sub.session.Connected }
	if slices.ContainsFunc(members, isOtherConnected) {
		return
	}
	for _, sub := range members {
		r.passOnShared(sub.session)
	}
}

// StrandedShared counts the messages with QoS 2 that an absent session keeps from the connected members of its groups.
func (s *Session) StrandedShared() (messages uint64) {
	if s.Connected || len(s.groups) == 0 {
		return 0
	}
	for i := range s.window {
		if s.window[i].QoS == 2 && s.window[i].isAwaitedByGroup() {
			messages++
		}
	}
	return messages
}
