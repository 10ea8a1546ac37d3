package mqtt

import (
	"math"
	"slices"

	"holdfast/internal/mqtt/mqttlog"
)

// Group is a shared subscription. Its messages wait until a connected member has space in its window, so an absent or
// slow member holds back only the messages that it was sent.
type Group struct {
	queue
	Pattern, Name string

	members []*Subscription // by the age of their sessions
	turn    int             // counts from the first member
}

// Members returns the number of sessions that share the subscription.
func (g *Group) Members() int { return len(g.members) }

func (r *Registry) openGroup(pattern, name string, serial uint64) *Group {
	of := r.subscribersOf(pattern)
	at, exists := of.findGroup(name)
	if exists {
		return of.groups[at]
	}
	g := &Group{Pattern: pattern, Name: name}
	g.queue = queue{saved: saved{serial: serial}, registry: r, group: g}
	of.groups = slices.Insert(of.groups, at, g)
	r.groups[serial] = g
	r.chargeSubscriptions(mqttlog.SessionMemory)
	r.all.touch(g)
	return g
}

// leaveGroup removes a member. The messages of a group end with its last member (MQTT 5, section 4.8.2).
func (r *Registry) leaveGroup(of *subscribers, sub *Subscription) {
	g := sub.origin.group
	at := findSession(g.members, sub.session)
	g.members = slices.Delete(g.members, at, at+1)
	if len(g.members) > 0 {
		return
	}
	g.clear()
	r.ledger.inherit(&g.queue)
	at, _ = of.findGroup(g.Name)
	of.groups = slices.Delete(of.groups, at, at+1)
	delete(r.groups, g.serial)
	r.chargeSubscriptions(-mqttlog.SessionMemory)
	r.all.forget(g)
}

// distribute hands the waiting messages to the members that have space, in turn.
func (r *Registry) distribute(g *Group) {
	for passed := 0; g.hasWaiting() && passed < len(g.members); {
		at := g.turn % len(g.members)
		g.turn = at + 1
		r.all.touch(g)
		passed++
		if sub := g.members[at]; sub.session.takesShared() {
			r.handOver(sub)
			passed = 0
		}
	}
}

func (s *Session) takesShared() bool { return s.Connected && len(s.window) < s.sharedWindow }

// handOver moves the oldest message of a group into the window of a member.
func (r *Registry) handOver(sub *Subscription) {
	d := sub.origin.group.pop()
	d.assignTo(sub)
	sub.origin.group.transfer(&d, &sub.session.queue)
	r.addToWindow(sub.session, d)
}

// assignTo gives a delivery the terms of a member of its group.
func (d *Delivery) assignTo(sub *Subscription) {
	d.origin = sub.origin
	d.QoS = min(d.published.qos, sub.QoS)
	d.Retain = d.published.retain && sub.RetainAsPublished
}

// nextMember returns the member that gets a shared delivery which a session has declined, or nil if all have had it.
func (d *Delivery) nextMember(s *Session) *Subscription {
	if d.Group() == "" || d.declined == math.MaxUint16 {
		return nil
	}
	members := d.origin.group.members
	at, others := findSession(members, s), len(members)
	if at < len(members) && members[at].session == s {
		at++
		others--
	}
	if int(d.declined) >= others {
		return nil
	}
	return members[at%len(members)]
}

// SoleGroups returns the shared subscriptions that would end with the session.
func (s *Session) SoleGroups() (groups []*Group) {
	for _, sub := range s.groups {
		if g := sub.origin.group; len(g.members) == 1 {
			groups = append(groups, g)
		}
	}
	return groups
}

// SharedGroups returns the groups in which the session has other members beside it.
func (s *Session) SharedGroups() (groups []*Group) {
	for _, sub := range s.groups {
		if g := sub.origin.group; len(g.members) > 1 {
			groups = append(groups, g)
		}
	}
	return groups
}

// returnShared gives the selected deliveries of a session without a connection back to their groups, ahead of the
// messages that wait there. It leaves them without a message.
func (r *Registry) returnShared(deliveries []Delivery, selected func(*Delivery) bool) {
	var groups []*Group
	for i := range slices.Backward(deliveries) {
		d := &deliveries[i]
		if d.origin == nil || d.origin.group == nil || d.origin.group.deleted || !d.HasMessage() || !selected(d) {
			continue
		}
		g := d.origin.group
		d.message.holders[d.slot].transfer(d, &g.queue)
		g.waiting = slices.Insert(g.waiting, 0, Delivery{message: d.message, slot: d.slot, published: d.published})
		d.message = nil
		if !slices.Contains(groups, g) {
			groups = append(groups, g)
		}
	}
	for _, g := range groups {
		r.distribute(g)
	}
}
