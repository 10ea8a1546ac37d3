package mqtt

import (
	"slices"

	"holdfast/internal/mqtt/mqttlog"
)

// This file has the queues of level 8, in which every message is a private delivery. An account keeps them until it gets
// the limits of feature.SharedQueues. Released logs must replay to the same state, so these rules never change.

// convert gives an account the queues of feature.SharedQueues. Its deliveries stay private, ahead of all that the lists will get.
func (r *Registry) convert(limits mqttlog.Limits) {
	r.Limits = limits
	for _, s := range r.Sessions() {
		r.all.touch(s) // its value gets another format
		for _, sub := range s.Subscriptions {
			sub.maker = s.Owner
		}
		r.passOnShared(s) // no later event does that while another member stays connected
	}
	for _, g := range r.groups {
		r.all.touch(g)
	}
}

// target is a session that gets the message being published.
type target struct {
	mqttlog.Terms
	first *Subscription
}

// offerAtLevel8 is offer for the Registry's matches.
func (r *Registry) offerAtLevel8(p published, to audience, store func() Place) {
	groups := r.findTargets(p, to)
	if len(r.targets)+groups == 0 {
		return
	}
	m := r.hold(store())
	if m == nil {
		return
	}
	if uint64(m.bytes) > r.Limits.SessionBytes { // it must not push out the others first
		for i := range r.targets {
			r.targets[i].first.session.countLoss(mqttlog.FullQueue)
		}
		r.eachMatchedGroup(to, func(g *Group) { g.countLoss(mqttlog.FullQueue) })
		r.all.unhold(m)
		r.all.streams.Remove(m.at)
		return
	}
	// All queues refer to the message before the first may drop it.
	m.holders = slices.Grow(m.holders, len(r.targets)+groups)
	for i := range r.targets {
		t := &r.targets[i]
		d := Delivery{origin: t.first.origin, QoS: t.QoS, Retain: t.Retain}
		if !slices.Equal(t.IDs, d.SubscriptionIDs()) {
			d.origin = &origin{ids: slices.Clone(t.IDs)}
		}
		t.first.session.push(d, m)
	}
	r.eachMatchedGroup(to, func(g *Group) { g.push(Delivery{published: p}, m) })
	for i := range r.targets {
		s := r.targets[i].first.session
		r.fill(s)
		s.enforceLimit()
	}
	r.eachMatchedGroup(to, func(g *Group) {
		r.distribute(g)
		g.enforceLimit()
	})
	r.enforceTotals()
}

// findTargets lists the sessions of the matches that get a message with QoS 1 or 2, and counts the groups.
func (r *Registry) findTargets(p published, to audience) (groups int) {
	r.targets = r.targets[:0]
	r.eachMatchedGroup(to, func(*Group) { groups++ })
	for _, of := range r.matches {
		if p.qos == 0 {
			continue
		}
		for _, sub := range of.direct {
			s := sub.session
			if (sub.NoLocal && s == to.publisher) || (to.onlyAbsent && s.Connected) { // MQTT-3.8.3-3
				continue
			}
			if s.target == 0 {
				r.addTarget(sub)
				s.target = len(r.targets)
			}
			r.targets[s.target-1].Add(&sub.Subscription, p.qos, p.retain)
			if sub.ID != 0 && !r.hasDeviceRules() {
				r.targets[s.target-1].MergeLastID()
			}
		}
	}
	for i := range r.targets {
		r.targets[i].first.session.target = 0
	}
	r.targets = slices.DeleteFunc(r.targets, func(t target) bool { return t.QoS == 0 })
	return groups
}

// addTarget reuses the list of identifiers of an earlier publish.
func (r *Registry) addTarget(first *Subscription) {
	r.targets = slices.Grow(r.targets, 1)[:len(r.targets)+1]
	t := &r.targets[len(r.targets)-1]
	*t = target{first: first, Terms: mqttlog.Terms{IDs: t.IDs[:0]}}
}

func (r *Registry) eachMatchedGroup(to audience, visit func(*Group)) {
	for _, of := range r.matches {
		for _, g := range of.groups {
			if to.has(g) {
				visit(g)
			}
		}
	}
}

func (a audience) has(g *Group) bool {
	return !a.onlyAbsent || !slices.ContainsFunc(g.members, func(sub *Subscription) bool { return sub.session.Connected })
}

// enforceTotalsAtLevel8 shortens the longest queues while all queues together exceed a limit. So an absent device cannot
// push out the few messages of another. Each pass visits all queues, so it frees more than it must.
func (r *Registry) enforceTotalsAtLevel8() {
	if r.queued <= r.Limits.Messages && r.QueuedBytes() <= r.Limits.Bytes {
		return
	}
	queues := r.queues()
	for r.queued > reduced(r.Limits.Messages) || r.QueuedBytes() > reduced(r.Limits.Bytes) {
		var most mqttlog.Limits
		for _, q := range queues {
			most.Messages = max(most.Messages, q.count)
			most.Bytes = max(most.Bytes, q.bytes)
		}
		switch {
		case r.queued > reduced(r.Limits.Messages):
			most.Messages = reduced(most.Messages)
		case most.Bytes == 0:
			return // no queue refers to the rest of the stream
		default:
			most.Bytes = reduced(most.Bytes)
		}
		for _, q := range queues {
			q.shrink(most.Messages, most.Bytes)
		}
	}
}
