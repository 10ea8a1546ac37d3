package mqtt

import (
	"cmp"
	"slices"

	"holdfast/internal/mqtt/mqttlog"
)

// Subscription is a filter of a session.
type Subscription struct {
	mqttlog.Subscription
	session *Session
	origin  *origin // for the deliveries that only this subscription causes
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
	keepsUp := func(sub *Subscription) bool { return sub.session.Connected && sub.session.queue.bytes <= backlogBytes }
	r.match(subject)
	for _, of := range r.matches {
		for _, g := range of.groups {
			exist = true
			if g.count > 0 || !slices.ContainsFunc(g.members, keepsUp) {
				return true, false
			}
		}
		for _, sub := range of.direct {
			if min(qos, sub.QoS) == 0 {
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
	return int64(mqttlog.SubscriptionMemory + 2*len(sub.Pattern) + len(sub.Group))
}

// subscribe adds a subscription, or replaces the options of one with the same filter (MQTT-3.8.4-3).
func (r *Registry) subscribe(s *Session, options *mqttlog.Subscription, replay bool) {
	at, exists := findFilter(s.Subscriptions, options)
	switch {
	case !exists:
		r.addSubscription(s, options, uint64(r.all.now))
	case options.Group == "":
		r.unsubscribe(s, options)
		r.addSubscription(s, options, 0)
	default: // the group must not lose its last member
		sub := s.Subscriptions[at]
		sub.Subscription = *options
		sub.origin = newOrigin(options.ID, sub.origin.group)
	}
	if replay && options.Group == "" {
		r.queueRetained(s.Subscriptions[at])
	}
	r.fill(s)
}

// addSubscription gives a new group the serial.
func (r *Registry) addSubscription(s *Session, options *mqttlog.Subscription, serial uint64) {
	sub := &Subscription{Subscription: *options, session: s}
	at, _ := findFilter(s.Subscriptions, options)
	s.Subscriptions = slices.Insert(s.Subscriptions, at, sub)
	*r.all.memory += sub.memory()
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
	}
	sub.origin = newOrigin(options.ID, g)
}

func (r *Registry) subscribersOf(pattern string) *subscribers {
	of, added := r.filters.Put(pattern)
	if added {
		of.pattern = pattern
		r.emit(Event{Kind: mqttlog.PatternAdded, Pattern: pattern})
	}
	return of
}

// unsubscribe ends a subscription. Its queued messages stay (MQTT 5, section 3.10.4).
func (r *Registry) unsubscribe(s *Session, filter *mqttlog.Subscription) {
	at, exists := findFilter(s.Subscriptions, filter)
	if !exists {
		return
	}
	sub := s.Subscriptions[at]
	s.Subscriptions = slices.Delete(s.Subscriptions, at, at+1)
	*r.all.memory -= sub.memory()
	if !sub.isQueued() {
		return
	}
	of := r.filters.Get(sub.Pattern)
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
