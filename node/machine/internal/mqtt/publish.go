package mqtt

import (
	"slices"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/machine/internal/command"
)

// target is a session that gets the message being published.
type target struct {
	mqttlog.Terms
	first *Subscription
}

// Admit decides whether the copies of a publish are stored. It returns Done, or the reason why they are not.
func (r *Registry) Admit(c *mqttlog.Command) mqttlog.Outcome {
	if c.Has(mqttlog.WithWill) {
		s := r.sessions[c.ClientID]
		if s == nil || s.Holder != c.From || s.Will == nil {
			return mqttlog.Stale
		}
		return mqttlog.Done
	}
	if c.Has(mqttlog.Stops) && slices.Contains(r.stopped, c.From) {
		return mqttlog.Stopped
	}
	if !c.Has(mqttlog.FromSession) {
		return mqttlog.Done
	}
	s := r.connected[c.From]
	switch {
	case s == nil:
		return mqttlog.Stale
	case c.QoS == 2 && s.Repeats(c.PacketID, c.Has(mqttlog.Resent)):
		return mqttlog.Duplicate
	}
	return mqttlog.Done
}

// Conclude ends a publish whose copies were stored or refused. The event has its outcome and its location. Store puts
// the copy into the queue stream, and is called only if a queue needs it. It is nil without such a copy.
func (r *Registry) Conclude(c *mqttlog.Command, e Event, subject []byte, store func() Place) {
	e.Kind = mqttlog.Published
	e.Flags = c.Flags
	e.From = c.From
	e.Request = c.Request
	e.QoS = c.QoS
	publisher := r.connected[c.From]
	switch {
	case e.Outcome == mqttlog.Refused && c.StopsIfRefused():
		r.stop(c.From)
	case e.Outcome != mqttlog.Done:
	case c.Has(mqttlog.WithWill):
		publisher = r.sessions[c.ClientID]
		e.Session = publisher
		if e.Refusal != nil {
			refusal := mqttlog.Reported{ClientID: c.ClientID, User: publisher.User, Cause: mqttlog.StreamRefused, Messages: 1}
			refusal.Detail = "its will (stream " + e.Stream + ")"
			r.countReported([]mqttlog.Reported{refusal})
		}
		r.forgetWill(publisher)
	case c.QoS == 2 && c.Has(mqttlog.FromSession) && publisher.Durable:
		publisher.unreleased.Add(c.PacketID)
		publisher.doubted.Remove(c.PacketID)
		publisher.measure()
		r.all.touch(publisher)
	}
	if e.Outcome == mqttlog.Done && store != nil {
		r.offer(string(subject), published{c.QoS, c.Has(mqttlog.Retain)}, audience{publisher: publisher}, store)
	}
	r.emit(e)
}

// stop refuses the later publishes of a connection. Its client repeats them behind the refused one, in order.
func (r *Registry) stop(c mqttlog.Connection) {
	if len(r.stopped) == maxStopped {
		r.stopped = slices.Delete(r.stopped, 0, 1)
	}
	r.stopped = append(r.stopped, c)
	r.all.touch(r)
}

func (r *Registry) forgetWill(s *Session) {
	s.Will = nil
	s.measure()
	r.all.touch(s)
	switch {
	case s.Connected:
	case s.hasExpired(r.all.now):
		if r.shares() {
			r.all.Settle()
			s.countExpiry()
		}
		r.end(s)
	default:
		r.emit(Event{Kind: mqttlog.Rescheduled, Session: s})
	}
}

// audience narrows the subscribers of a message.
type audience struct {
	publisher  *Session // for No Local
	onlyAbsent bool     // connected clients get the message through NATS
}

func (a audience) has(g *Group) bool {
	return !a.onlyAbsent || !slices.ContainsFunc(g.members, func(sub *Subscription) bool { return sub.session.Connected })
}

// Offer queues a message that a user's stream has stored. It goes out with the QoS of each subscription, up to qos.
func (r *Registry) Offer(subject []byte, qos byte, onlyAbsent bool, at Place, where command.Location) {
	if r.filters.Len() == 0 {
		return
	}
	r.offer(string(subject), published{qos: qos}, audience{onlyAbsent: onlyAbsent}, func() Place { return at })
	if m := r.all.held[at.Stream].find(at.Seq); m != nil {
		r.announceOffer(m, where)
	}
}

// announceOffer lets the hosts of connected sessions read a message now. A later one of the same entry may replace it.
func (r *Registry) announceOffer(m *message, where command.Location) {
	var space [8]uint64
	hosts := space[:0]
	for _, q := range m.holders {
		if q == nil || q.session == nil || !q.session.Connected || slices.Contains(hosts, q.session.Holder.Host) {
			continue
		}
		hosts = append(hosts, q.session.Holder.Host)
		r.emit(Event{Kind: mqttlog.Offered, From: mqttlog.Connection{Host: q.session.Holder.Host}, Place: m.at, Location: where})
	}
}

// offer queues a message for its subscribers.
func (r *Registry) offer(subject string, p published, to audience, store func() Place) {
	r.match(subject)
	if r.shares() {
		r.share(subject, p, to.publisher, store)
		return
	}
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

func (q *queue) push(d Delivery, m *message) {
	q.refer(&d, m)
	d.order = q.registry.nextOrder
	q.waiting = append(q.waiting, d)
}
