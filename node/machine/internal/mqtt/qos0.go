package mqtt

import (
	"cmp"
	"iter"
	"slices"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/mqtt/topictree"
)

// This file is a publish with mqttlog.KeepsQoS0. An absent session gets a private delivery with QoS 0, unless the message
// enters its queue anyway. A connected session gets the message from its host.

// unqueuedIndex has the subscriptions that Registry.filters lacks. It is not part of the state. Its first search builds it,
// so an account without such publishes has none.
type unqueuedIndex struct {
	byPattern topictree.Tree[[]*Subscription] // by the age of their sessions
	matches   []*[]*Subscription              // reused
}

// add does nothing if x is nil.
func (x *unqueuedIndex) add(sub *Subscription) {
	if x == nil || sub.isQueued() {
		return
	}
	list, _ := x.byPattern.Put(sub.Pattern)
	*list = slices.Insert(*list, findSession(*list, sub.session), sub)
}

// remove does nothing if x is nil.
func (x *unqueuedIndex) remove(sub *Subscription) {
	if x == nil {
		return
	}
	list := x.byPattern.Get(sub.Pattern)
	*list = without(*list, sub)
	if len(*list) == 0 {
		x.byPattern.Delete(sub.Pattern)
	}
}

func (r *Registry) buildUnqueued() {
	r.unqueued = &unqueuedIndex{}
	for _, s := range r.Sessions() {
		for _, sub := range s.Subscriptions {
			r.unqueued.add(sub)
		}
	}
}

// directMatches yields the subscriptions of any QoS that are not shared, by pattern. It follows match for the same subject.
func (r *Registry) directMatches(subject string) iter.Seq[[]*Subscription] {
	return func(yield func([]*Subscription) bool) {
		if r.unqueued == nil {
			r.buildUnqueued()
		}
		for _, of := range r.matches {
			if !yield(of.direct) {
				return
			}
		}
		x := r.unqueued
		x.matches = x.byPattern.Match(x.matches[:0], subject)
		for _, list := range x.matches {
			isHidden := natsmap.IsWild((*list)[0].Pattern) && r.isHidden(subject)
			if !isHidden && !yield(*list) {
				return
			}
		}
	}
}

// HasDurableSubscriber reports whether a session that outlasts its connection gets the messages of a subject, with any QoS.
func (r *Registry) HasDurableSubscriber(subject string) bool {
	gets := func(sub *Subscription) bool { return sub.session.Durable && sub.Rights.Permit(subject) }
	r.match(subject)
	for list := range r.directMatches(subject) {
		if slices.ContainsFunc(list, gets) {
			return true
		}
	}
	for _, of := range r.matches {
		for _, g := range of.groups {
			if slices.ContainsFunc(g.members, gets) {
				return true
			}
		}
	}
	return false
}

// addQoS0 completes the receivers of a message. The queues without space for QoS 0 count a loss.
func (r *Registry) addQoS0(subject string, p published, to audience) {
	// Queues below the average are never half full, and many of them could still reach the account's limits.
	used := r.used()
	isFull := to.lacksSpace || used.memory > r.Limits.Memory/4*3 || used.bytes > r.Limits.Bytes/4*3

	for matched := range bySession(r.absentMatches(subject, to.publisher)) {
		s := matched[0].session
		d := deliveryThrough(matched, p)
		mayRead := slices.ContainsFunc(matched, func(sub *Subscription) bool { return sub.Rights.Permit(subject) })
		switch {
		case d.QoS > 0, !mayRead:
		case isFull || s.IsHalfFull(): // a full queue would drop its oldest message, which may be an acknowledged one
			s.countLoss(mqttlog.FullQueue)
		default:
			r.addPrivate(s, d, subject, p, to.publisher)
		}
	}
	if p.qos > 0 {
		return
	}
	kept := r.receivers.groups[:0]
	for _, g := range r.receivers.groups {
		if isFull || g.IsHalfFull() {
			g.countLoss(mqttlog.FullQueue)
		} else {
			kept = append(kept, g)
		}
	}
	r.receivers.groups = kept
}

// absentMatches returns the matching subscriptions of absent sessions, in an order that depends only on the state.
func (r *Registry) absentMatches(subject string, publisher *Session) (matched []*Subscription) {
	for list := range r.directMatches(subject) {
		for _, sub := range list {
			isEcho := sub.NoLocal && sub.session == publisher // of a will
			if !sub.session.Connected && !isEcho {
				matched = append(matched, sub)
			}
		}
	}
	slices.SortFunc(matched, func(a, b *Subscription) int {
		return cmp.Or(cmp.Compare(a.session.serial, b.session.serial), cmp.Compare(a.Pattern, b.Pattern))
	})
	return matched
}

// bySession yields the runs of subscriptions that have the same session.
func bySession(sorted []*Subscription) iter.Seq[[]*Subscription] {
	return func(yield func([]*Subscription) bool) {
		begin := 0
		for i, sub := range sorted {
			if i+1 < len(sorted) && sorted[i+1].session == sub.session {
				continue
			}
			if !yield(sorted[begin : i+1]) {
				return
			}
			begin = i + 1
		}
	}
}

func deliveryThrough(matched []*Subscription, p published) (d Delivery) {
	for _, sub := range matched {
		d.merge(sub.deliveryOf(p))
	}
	return d
}
