package mqtt

import (
	"cmp"
	"slices"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/topictree"
)

// This file is a publish with feature.SharedQueues. A message goes into the window of a session that keeps up, and into
// a list for all others.

// shares reports whether the account has the queues of feature.SharedQueues.
func (r *Registry) shares() bool { return r.Limits.AreShared() }

// receivers get the message being published.
type receivers struct {
	private []privateCopy
	joining []*Subscription // need a span
	groups  []*Group        // whose members are all busy
	lists   []*list
	// unwanted is the publisher's own span, if No Local keeps the message out of it.
	unwanted *span
}

type privateCopy struct {
	queue    *queue
	delivery Delivery
}

func (to *receivers) addList(l *list) {
	if !l.takes {
		l.takes = true
		to.lists = append(to.lists, l)
	}
}

func (to *receivers) reset() {
	for _, l := range to.lists {
		l.takes = false
	}
	*to = receivers{private: emptied(to.private), joining: emptied(to.joining), groups: emptied(to.groups), lists: emptied(to.lists)}
}

func emptied[T any](reused []T) []T { return slices.Delete(reused, 0, len(reused)) }

// share is offer for the Registry's matches.
func (r *Registry) share(subject string, p published, wanted audience, store func() Place) {
	to := &r.receivers
	defer to.reset()
	if wanted.keepsQoS0 { // the sizes of the queues decide
		r.all.Settle()
	}
	if p.qos > 0 {
		r.findSessions(subject, p, wanted.publisher)
	}
	r.findGroups(subject, p)
	if wanted.keepsQoS0 {
		r.addQoS0(subject, p, wanted)
	}
	if len(to.private)+len(to.joining)+len(to.groups)+len(to.lists) == 0 {
		return
	}
	at := store()
	bytes, exists := r.sizeAt(at)
	if !exists {
		return
	}
	if uint64(bytes) > r.Limits.Bytes/2 { // it must not push out the others first
		to.countLoss()
		r.all.streams.Remove(at)
		return
	}
	// All queues refer to the message before the first may drop it.
	if len(to.private) > 0 {
		m := r.hold(at)
		m.holders = slices.Grow(m.holders, len(to.private))
		for _, one := range to.private {
			one.queue.push(one.delivery, m)
		}
	}
	full := r.appendToLists(at, bytes, p)
	for _, one := range to.private {
		if q := one.queue; q.group != nil {
			r.distribute(q.group)
		} else {
			r.fill(q.session)
		}
		one.queue.enforceLimit()
	}
	for _, one := range full {
		one.queue.shrinkIfFull(one.batch)
	}
	r.enforceTotals()
}

func (r *Registry) findSessions(subject string, p published, publisher *Session) {
	to := &r.receivers
	if publisher != nil && (r.hasNoLocal(publisher) || publisher.refusesCopyOfEcho(subject)) { // MQTT-3.8.3-3
		r.findEcho(subject, p, publisher)
	} else {
		publisher = nil
	}
	for _, of := range r.matches {
		for _, l := range of.lists {
			isUnwanted := to.unwanted != nil && to.unwanted.list == l && len(l.followers) == 1
			if !isUnwanted && r.takes(l.key, subject) {
				to.addList(l)
			}
		}
		for _, sub := range of.idle {
			s := sub.session
			isOnlyMatch := len(r.matches) == 1 || len(s.Subscriptions) == 1
			switch {
			case s == publisher, !isOnlyMatch && r.leadingMatch(s) != sub, !sub.Rights.Permit(subject):
			case !s.hasSpace() || s.owesReleases() || len(s.spans)+len(s.replays) > 0 || s.skipGone():
				to.joining = append(to.joining, sub)
			case isOnlyMatch:
				r.addPrivate(s, sub.deliveryOf(p), subject, p, nil)
			default:
				r.addPrivate(s, r.mergedDelivery(s, p, nil), subject, p, nil)
			}
		}
	}
}

// findEcho deals with a publisher whose message matches one of its subscriptions with No Local. Another may still want it.
func (r *Registry) findEcho(subject string, p published, s *Session) {
	leading := r.leadingMatch(s)
	if leading == nil || !leading.Rights.Permit(subject) {
		return
	}
	r.receivers.unwanted = leading.span
	if d := r.mergedDelivery(s, p, s); d.QoS > 0 {
		r.addPrivate(s, d, subject, p, s)
	}
}

func (r *Registry) findGroups(subject string, p published) {
	to := &r.receivers
	mayRead := func(sub *Subscription) bool { return sub.Rights.Permit(subject) }
	isFree := func(sub *Subscription) bool { return sub.session.takesShared() }
	for _, of := range r.matches {
		for _, g := range of.groups {
			switch {
			case !slices.ContainsFunc(g.members, mayRead):
			case g.Messages() == 0 && slices.ContainsFunc(g.members, isFree):
				to.private = append(to.private, privateCopy{&g.queue, Delivery{published: p}})
			default:
				to.groups = append(to.groups, g)
			}
		}
	}
}

// ofSession returns the subscription of a session that is not shared, or nil.
func (of *subscribers) ofSession(s *Session) *Subscription {
	at, found := findFilter(s.Subscriptions, &mqttlog.Subscription{Pattern: of.pattern})
	if !found || !s.Subscriptions[at].isQueued() {
		return nil
	}
	return s.Subscriptions[at]
}

func (r *Registry) hasNoLocal(s *Session) bool {
	return slices.ContainsFunc(r.matches, func(of *subscribers) bool {
		sub := of.ofSession(s)
		return sub != nil && sub.NoLocal
	})
}

// leadingMatch returns the subscription that queues the matched message for a session, or nil.
func (r *Registry) leadingMatch(s *Session) (leading *Subscription) {
	for _, of := range r.matches {
		sub := of.ofSession(s)
		if sub != nil && sub.fillsQueue() && (leading == nil || topictree.Precedes(sub.Pattern, leading.Pattern)) {
			leading = sub
		}
	}
	return leading
}

func (sub *Subscription) deliveryOf(p published) Delivery {
	return Delivery{origin: sub.origin, QoS: min(p.qos, sub.QoS), Retain: p.retain && sub.RetainAsPublished}
}

// mergedDelivery has the terms of all matched subscriptions of a session. Its QoS is 0 if none queues the message.
func (r *Registry) mergedDelivery(s *Session, p published, publisher *Session) (d Delivery) {
	for _, of := range r.matches {
		sub := of.ofSession(s)
		if sub == nil || (sub.NoLocal && s == publisher) {
			continue
		}
		d.merge(sub.deliveryOf(p))
	}
	return d
}

// merge adds the terms of a further subscription.
func (d *Delivery) merge(one Delivery) {
	d.QoS = max(d.QoS, one.QoS) // MQTT-3.3.4-2
	d.Retain = d.Retain || one.Retain
	if d.origin == nil {
		d.origin = one.origin
	} else if one.origin != nil { // MQTT-3.3.4-4
		d.origin = &origin{ids: slices.Concat(d.origin.ids, one.origin.ids)}
	}
}

func (to *receivers) countLoss() {
	for i, one := range to.private {
		if isFurtherCopy := one.delivery.isCopy && i > 0 && to.private[i-1].queue == one.queue; !isFurtherCopy {
			one.queue.countLoss(mqttlog.FullQueue)
		}
	}
	for _, sub := range to.joining {
		sub.session.countLoss(mqttlog.FullQueue)
	}
	for _, g := range to.groups {
		g.countLoss(mqttlog.FullQueue)
	}
	for _, l := range to.lists {
		for _, f := range l.followers {
			if (*span)(f) != to.unwanted {
				f.queue.countLoss(mqttlog.FullQueue)
			}
		}
	}
}

// fullQueue is a queue beyond its limit, with the number of further messages that it loses.
type fullQueue struct {
	queue *queue
	batch uint64
}

// appendToLists returns the queues that the message has taken beyond their limit.
func (r *Registry) appendToLists(at Place, bytes uint32, p published) (full []fullQueue) {
	to := &r.receivers
	for _, sub := range to.joining {
		to.addList(r.follow(sub))
	}
	for _, g := range to.groups {
		to.addList(g.openList())
	}
	if len(to.lists) == 0 {
		return nil
	}
	if to.unwanted != nil && to.unwanted.list.takes {
		to.unwanted.close()
	}
	// A restored member has the lists in another order, and new blocks get their IDs in this one.
	slices.SortFunc(to.lists, func(a, b *list) int { return cmp.Compare(a.id, b.id) })
	for _, l := range to.lists {
		l.append(at, bytes, p)
		full = l.visitDue(full)
	}
	to.lists[0].trackOf(at.Stream).of.counts.add(at.Seq, len(to.lists))
	r.nextOrder++
	r.all.touch(r)
	slices.SortFunc(full, func(a, b fullQueue) int { return cmp.Compare(a.queue.serial, b.queue.serial) })
	return full
}

// visitDue visits the followers that have used up their credits. The credits of a queue never exceed its free space. So a
// queue is found at the very message that overfills it, whatever credits a member has given.
func (l *list) visitDue(full []fullQueue) []fullQueue {
	for l.followers[0].creditEnd() < l.added.messages {
		sp := (*span)(l.followers[0])
		q := sp.queue
		limit := q.maxMessages(&l.registry.Limits)
		promised := q.private().messages + q.counted.messages + sp.unseen().messages + q.credit - sp.credit
		switch {
		case promised > limit:
			sp.visit(0)
			q.revokeCredit()
			if q.Messages() > limit {
				// With such batches, the publishes take turns to pay for one visit each.
				full = append(full, fullQueue{q, min(uint64(len(l.followers)-1), limit/32)})
			}
		case q.group != nil || q.session.Connected:
			sp.visit(0)
		case len(q.spans) == 1:
			sp.visit(min(limit-promised, maxCredit))
		default:
			sp.visit(min((limit-promised)/2, maxCredit))
		}
	}
	return full
}

// maxCredit keeps sums of credits from overflowing.
const maxCredit = 1 << 32
