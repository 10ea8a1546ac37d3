package mqtt

import (
	"slices"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/mqtt/topictree"
)

// This file is feature.CopyPerIdentifier. A connect with mqttlog.SplitsByIdentifier makes its session get one copy of a message
// for each subscription identifier. Each copy is a delivery with a packet ID of its own, so it is repeated and released by itself.
//
// A list keeps one entry for the message, which is split when it enters the window. All copies enter together, also beyond the
// window's limit, so that the host finds them side by side.

// ExtraCopies returns the number of deliveries with IsExtra that the present connection has got. The messages of the session
// have the numbers that remain without them, and Waiting counts in those numbers.
func (s *Session) ExtraCopies() uint64 { return s.extraCopies }

// forgetExtraCopies follows the end of a connection. For the next one, each copy is a message like any other.
func (s *Session) forgetExtraCopies() {
	s.extraCopies = 0
	for _, list := range [...][]Delivery{s.window, s.parked} {
		for i := range list {
			list[i].IsExtra = false
		}
	}
}

// hasSeveralCopies reports whether a merged delivery may stand for more than one copy. Without an origin, it has no identifier.
func (s *Session) hasSeveralCopies(d *Delivery) bool {
	return s.splits && d.origin != nil && len(s.Subscriptions) > 1
}

// addPrivate gives a session the message being published. The delivery has the merged terms of its subscriptions.
func (r *Registry) addPrivate(s *Session, d Delivery, subject string, p published, publisher *Session) {
	to := &r.receivers
	if !s.hasSeveralCopies(&d) {
		to.private = append(to.private, privateCopy{&s.queue, d})
		return
	}
	copies := r.matchedCopies(s, subject, p, publisher)
	for i := range copies {
		to.private = append(to.private, privateCopy{&s.queue, deliveryOfCopy(copies, i)})
	}
}

// matchedCopies returns the copies of a message for a session. It follows match for the same subject.
func (r *Registry) matchedCopies(s *Session, subject string, p published, publisher *Session) (copies mqttlog.Copies) {
	add := func(sub *Subscription) {
		if sub != nil && !(sub.NoLocal && s == publisher) {
			copies = copies.With(&sub.Subscription, p.qos, p.retain)
		}
	}
	for _, of := range r.matches {
		add(of.ofSession(s))
	}
	for _, sub := range s.Subscriptions {
		if sub.isUnqueuedMatch(subject) {
			add(sub)
		}
	}
	return copies
}

// isUnqueuedMatch finds the subscriptions that the Registry's matches lack, because they have QoS 0 and no identifier.
// They still get a copy of a message that another subscription has queued.
func (sub *Subscription) isUnqueuedMatch(subject string) bool {
	if sub.isQueued() || !topictree.Matches(sub.Pattern, subject) {
		return false
	}
	return !natsmap.IsWild(sub.Pattern) || !sub.session.registry.isHidden(subject)
}

// refusesCopyOfEcho reports whether such a subscription has No Local, and so must get no copy of the session's own message.
func (s *Session) refusesCopyOfEcho(subject string) bool {
	return s.splits && slices.ContainsFunc(s.Subscriptions, func(sub *Subscription) bool { return sub.NoLocal && sub.isUnqueuedMatch(subject) })
}

func deliveryOfCopy(copies mqttlog.Copies, i int) Delivery {
	c := copies[i]
	return Delivery{origin: newOrigin(c.ID, nil), QoS: c.QoS, Retain: c.Retain, isCopy: len(copies) > 1}
}

// moveToWindow moves the oldest waiting message of a session into its window. It follows hasWaiting.
func (r *Registry) moveToWindow(s *Session) {
	if !s.splits {
		r.addToWindow(s, s.pop())
		return
	}
	if s.isSpanNext() {
		sp := s.spans[0]
		b, i := sp.list.first(sp.next)
		p := b.entries[i].published()
		d := s.pop()
		r.addCopiesToWindow(s, d, r.listedCopies(s, &d, p, sp.options))
		return
	}
	m := s.waiting[0].message
	for s.hasWaiting() && !s.isSpanNext() && s.waiting[0].message == m {
		d := s.pop()
		r.addCopiesToWindow(s, d, r.mergedCopies(s, &d))
	}
}

// mergedCopies splits a delivery that was made for an earlier connection, which did not ask for copies. The delivery has only
// the highest QoS, so each identifier gets the terms of its present subscriptions. If none of those has that QoS, all keep it.
func (r *Registry) mergedCopies(s *Session, d *Delivery) (copies mqttlog.Copies) {
	ids := d.SubscriptionIDs()
	if len(ids) < 2 {
		return nil
	}
	subject := r.all.subjectAt(d.Place())
	r.match(subject)
	copies = r.matchedCopies(s, subject, published{d.QoS, d.Retain}, nil)
	copies = slices.DeleteFunc(copies, func(c mqttlog.Copy) bool { return !slices.Contains(ids, c.ID) })
	if !slices.ContainsFunc(copies, func(c mqttlog.Copy) bool { return c.QoS == d.QoS }) {
		copies = nil
	}
	for _, id := range ids {
		if !slices.ContainsFunc(copies, func(c mqttlog.Copy) bool { return c.ID == id }) {
			copies = append(copies, mqttlog.Copy{ID: id, QoS: d.QoS, Retain: d.Retain})
		}
	}
	return copies
}

// listedCopies splits the delivery of a span. The subscription that has queued the message keeps its copy and its QoS, even if
// it has ended or changed since.
func (r *Registry) listedCopies(s *Session, d *Delivery, p published, queuedBy mqttlog.Subscription) mqttlog.Copies {
	if at, exists := findFilter(s.Subscriptions, &queuedBy); exists {
		if !s.hasSeveralCopies(d) {
			return nil
		}
		present := s.Subscriptions[at]
		queuedBy.ID = present.ID
		queuedBy.RetainAsPublished = present.RetainAsPublished
	}
	subject := r.all.subjectAt(d.Place())
	r.match(subject)
	return r.matchedCopies(s, subject, p, nil).With(&queuedBy, p.qos, p.retain)
}

// addCopiesToWindow adds the copies in place of a delivery that refers to their message. The copies may be nil.
func (r *Registry) addCopiesToWindow(s *Session, merged Delivery, copies mqttlog.Copies) {
	if len(copies) < 2 && len(merged.SubscriptionIDs()) < 2 {
		r.addToWindow(s, merged)
		return
	}
	for i := range copies {
		d := deliveryOfCopy(copies, i)
		d.IsExtra = i < len(copies)-1
		s.refer(&d, merged.message)
		r.addToWindow(s, d)
	}
	s.extraCopies += uint64(len(copies) - 1)
	s.letGo(&merged)
}
