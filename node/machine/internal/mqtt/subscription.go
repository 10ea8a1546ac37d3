package mqtt

import (
	"cmp"
	"slices"

	"holdfast/internal/feature"
	"holdfast/internal/mqtt/mqttlog"
)

// Subscription is a filter of a session.
type Subscription struct {
	mqttlog.Subscription
	session *Session
	origin  *origin // for the deliveries that only this subscription causes

	// These belong to feature.SharedQueues.
	Rights mqttlog.Rights
	maker  string // the user who has first subscribed; "" if unknown
	span   *span  // the open one, or nil

	replay *replay // nil unless it has yet to get retained messages
}

func findFilter(list []*Subscription, filter *mqttlog.Subscription) (at int, found bool) {
	return slices.BinarySearchFunc(list, filter, func(s *Subscription, f *mqttlog.Subscription) int {
		return mqttlog.CompareFilters(&s.Subscription, f)
	})
}

func findSession(list []*Subscription, s *Session) (at int) {
	at, _ = slices.BinarySearchFunc(list, s.serial, func(sub *Subscription, serial uint64) int { return cmp.Compare(sub.session.serial, serial) })
	return at
}

// subscribers are those for whom the messages of one pattern are queued.
type subscribers struct {
	pattern string
	direct  []*Subscription // see isQueued; by the age of their sessions
	groups  []*Group        // by name
	// A publish with feature.SharedQueues visits these two instead of direct.
	idle  []*Subscription // those that fill a queue and have no open span, in the same order
	lists []*list         // of the open spans

	byKey map[listKey]*list // the same lists; nil while they are few
}

func (of *subscribers) findGroup(name string) (at int, found bool) {
	return slices.BinarySearchFunc(of.groups, name, func(g *Group, name string) int { return cmp.Compare(g.Name, name) })
}

// Queues reports whether a session or a shared subscription may get the messages of a subject from the machine.
func (r *Registry) Queues(subject string) bool {
	r.match(subject)
	return len(r.matches) > 0
}

// Receivers reports whether any queue gets a message with that subject and QoS, and whether all of those keep up. A queue
// keeps up if it has a connection, and at most so many bytes.
func (r *Registry) Receivers(subject string, qos byte, backlogBytes uint64) (exist, keepUp bool) {
	keepsUp := func(sub *Subscription) bool { return sub.session.Connected && sub.session.Bytes() <= backlogBytes }
	r.match(subject)
	for _, of := range r.matches {
		for _, g := range of.groups {
			exist = true
			if g.Messages() > 0 || !slices.ContainsFunc(g.members, keepsUp) {
				return true, false
			}
		}
		for _, sub := range of.direct {
			if min(qos, sub.QoS) == 0 || !sub.Rights.Permit(subject) {
				continue
			}
			exist = true
			if !keepsUp(sub) {
				return true, false
			}
		}
	}
	return exist, true
}

// HasFilter reports whether the session has a subscription with the same pattern and group. s may be nil.
func (s *Session) HasFilter(filter *mqttlog.Subscription) bool {
	if s == nil {
		return false
	}
	_, found := findFilter(s.Subscriptions, filter)
	return found
}

// HasPattern reports whether the Registry queues messages for exactly that pattern.
func (r *Registry) HasPattern(pattern string) bool { return r.filters.Get(pattern) != nil }

// Patterns returns the patterns for which the Registry queues messages, in ascending order.
func (r *Registry) Patterns() (patterns []string) {
	for _, s := range r.sessions {
		for _, sub := range s.Subscriptions {
			if sub.isQueued() {
				patterns = append(patterns, sub.Pattern)
			}
		}
	}
	slices.Sort(patterns)
	return slices.Compact(patterns)
}

// isQueued reports whether a subscription can affect a queue. With QoS 0, it still adds its identifier to a message that
// another subscription has queued (MQTT-3.3.4-4).
func (sub *Subscription) isQueued() bool { return sub.QoS > 0 || sub.Group != "" || sub.ID != 0 }

func (sub *Subscription) memory() int64 {
	return int64(mqttlog.SubscriptionMemory + 2*len(sub.Pattern) + len(sub.Group) + len(sub.Rights))
}

// subscribe adds a subscription, or replaces the options of one with the same filter (MQTT-3.8.4-3).
func (r *Registry) subscribe(s *Session, c *mqttlog.Command) {
	options := &c.Subscription
	at, exists := findFilter(s.Subscriptions, options)
	if exists {
		r.replaceOptions(s.Subscriptions[at], options)
	} else {
		r.addSubscription(s, options, uint64(r.all.now))
	}
	sub := s.Subscriptions[at]
	if r.shares() {
		sub.maker = cmp.Or(sub.maker, s.User)
		if c.Rights != sub.Rights && sub.isNarrowedBy(s.User) {
			sub.setRights(c.Rights)
		}
	}
	switch {
	case options.Group != "":
		r.collectShared(sub)
	case c.Has(mqttlog.Replay) && r.shares() && r.all.Level() >= feature.RetainedReplays:
		r.beginReplay(sub)
	case c.Has(mqttlog.Replay):
		r.queueRetained(sub)
	}
	r.fill(s)
}

func (r *Registry) replaceOptions(sub *Subscription, options *mqttlog.Subscription) {
	s := sub.session
	if sub.QoS > 0 && options.QoS == 0 && sub.isForeignTo(s.User) { // it keeps no messages any more
		s.countLoss(mqttlog.RemovedFilter)
	}
	switch {
	case r.shares() && sub.Subscription == *options: // it keeps its span
	case options.Group == "":
		kept := sub.replay // the client was granted those messages, and may not ask for them again
		sub.replay = nil
		r.unsubscribe(s, options)
		replacement := r.addSubscription(s, options, 0)
		replacement.maker = sub.maker
		if kept != nil {
			replacement.replay = kept
			kept.sub = replacement
		}
	default: // the group must not lose its last member
		sub.Subscription = *options
		sub.origin = newOrigin(options.ID, sub.origin.group)
	}
}

func (r *Registry) chargeSubscriptions(bytes int64) {
	r.subscriptionMemory += bytes
	*r.all.memory += bytes
}

// addSubscription gives a new group the serial.
func (r *Registry) addSubscription(s *Session, options *mqttlog.Subscription, serial uint64) *Subscription {
	sub := &Subscription{Subscription: *options, session: s}
	at, _ := findFilter(s.Subscriptions, options)
	s.Subscriptions = slices.Insert(s.Subscriptions, at, sub)
	r.chargeSubscriptions(sub.memory())
	var g *Group
	switch {
	case options.Group != "":
		g = r.openGroup(options.Pattern, options.Group, serial)
		g.members = slices.Insert(g.members, findSession(g.members, s), sub)
		at, _ = findFilter(s.groups, options)
		s.groups = slices.Insert(s.groups, at, sub)
	case sub.isQueued():
		of := r.subscribersOf(options.Pattern)
		of.direct = slices.Insert(of.direct, findSession(of.direct, s), sub)
		if sub.fillsQueue() {
			of.addIdle(sub)
			sub.closeAffected()
		}
	}
	r.unqueued.add(sub)
	sub.origin = newOrigin(options.ID, g)
	return sub
}

func (r *Registry) subscribersOf(pattern string) *subscribers {
	of, added := r.filters.Put(pattern)
	if added {
		of.pattern = pattern
		r.emit(Event{Kind: mqttlog.PatternAdded, Pattern: pattern})
	}
	return of
}

// unsubscribe ends a subscription and its replay. Its queued messages stay (MQTT 5, section 3.10.4).
func (r *Registry) unsubscribe(s *Session, filter *mqttlog.Subscription) {
	at, exists := findFilter(s.Subscriptions, filter)
	if !exists {
		return
	}
	sub := s.Subscriptions[at]
	sub.endReplay()
	s.Subscriptions = slices.Delete(s.Subscriptions, at, at+1)
	r.chargeSubscriptions(-sub.memory())
	if !sub.isQueued() {
		r.unqueued.remove(sub)
		return
	}
	of := r.filters.Get(sub.Pattern)
	if sub.fillsQueue() {
		sub.closeAffected()
		of.removeIdle(sub)
	}
	if sub.Group == "" {
		at = findSession(of.direct, s)
		of.direct = slices.Delete(of.direct, at, at+1)
	} else {
		at, _ = findFilter(s.groups, filter)
		s.groups = slices.Delete(s.groups, at, at+1)
		r.leaveGroup(of, sub)
	}
	if len(of.direct)+len(of.groups) == 0 {
		r.filters.Delete(sub.Pattern)
		r.emit(Event{Kind: mqttlog.PatternRemoved, Pattern: sub.Pattern})
	}
}
