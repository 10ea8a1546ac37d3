package streaming

import (
	"math"
	"time"

	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/consumerloss"
	"holdfast/node/machine/internal/inflight"
	"holdfast/node/machine/internal/nanos"
	"holdfast/node/machine/internal/ram"
)

const (
	// nobody holds the pending messages whose subscription has ended.
	nobody = math.MaxUint64
	// leaveDelay is how long such messages wait before other members get them, in nanoseconds.
	leaveDelay = int64(100 * time.Millisecond)
)

// GroupName identifies a durable or a queue group in its channel. It is zero for any other group.
type GroupName struct {
	ClientID string // only for a durable that is not a queue group
	Durable  string
	Queue    string
}

func nameOf(clientID, durable, queue string) GroupName {
	if durable == "" || queue != "" {
		clientID = ""
	}
	return GroupName{ClientID: clientID, Durable: durable, Queue: queue}
}

// Group is a position in a channel, and the messages before it that wait for an ack.
type Group struct {
	record
	Channel       *Channel
	Name          GroupName
	LastSent      uint64
	Subscriptions []*Subscription // ascending by serial
	// Former describes the last subscription of a closed durable.
	Former Settings

	pending inflight.Tracker
	losses  consumerloss.Record // see losses.go
	turn    int                 // index of the subscription that wins the next tie
}

// Settings are the parts of a subscription that its request chose.
type Settings struct {
	ClientID, Inbox string
	MaxInFlight     int
	AckWait         time.Duration
}

// Subscription is an open subscription of a client.
type Subscription struct {
	Serial uint64
	Settings
	Client   *Client
	Group    *Group
	LastSent uint64
	Pending  int // the number of the group's pending messages that it holds
}

// Pending returns the number of messages that wait for an ack.
func (g *Group) Pending() int { return g.pending.Len() }

// Subscribe adds a subscription to a channel that has a stream.
func (r *Registry) Subscribe(clock Clock, request *command.StanSubscribe) (serial uint64, refusal Refusal) {
	client, c := r.clients[request.ClientID], r.channels[request.Channel]
	if client == nil {
		return 0, UnknownClient
	}
	if c == nil || c.Stream == 0 {
		return 0, UnknownChannel
	}
	name := nameOf(request.ClientID, request.Durable, request.Queue)
	g := c.named[name]
	if g != nil && name.Queue == "" && len(g.Subscriptions) > 0 {
		if !request.ReplaceDurable {
			return 0, DurableIsOpen
		}
		r.leave(clock, g.Subscriptions[0], true)
	}
	resumes := g != nil && len(g.Subscriptions) == 0
	if !resumes && request.MaxSubs > 0 && c.SubscriptionCount() >= request.MaxSubs {
		return 0, TooManySubscriptions
	}
	if g == nil {
		g = &Group{record: record{Serial: clock.serial()}, Channel: c, Name: name, LastSent: c.startPosition(clock.Now, request)}
		c.addGroup(g)
	}
	s := &Subscription{Serial: clock.serial(), Client: client, Group: g, Settings: Settings{
		ClientID: client.ID, Inbox: request.Inbox, MaxInFlight: request.MaxInFlight, AckWait: request.AckWait,
	}}
	if len(g.Subscriptions) == 0 {
		s.LastSent, g.Former = g.LastSent, Settings{}
		g.pending.AllDueAt(clock.Now)
	}
	r.addSubscription(s)
	r.touch(g)
	return s.Serial, 0
}

// addGroup adds a group that has no subscription yet.
func (c *Channel) addGroup(g *Group) {
	c.Groups = append(c.Groups, g)
	c.closed++
	if g.Name != (GroupName{}) {
		ram.SetIn(&c.named, g.Name, g)
	}
}

// removeGroup deletes a group that has no subscription.
func (r *Registry) removeGroup(g *Group) {
	c := g.Channel
	c.Groups = without(c.Groups, g)
	c.closed--
	delete(c.named, g.Name)
	g.pending.Release()
	r.forget(g)
}

func (r *Registry) addSubscription(s *Subscription) {
	g := s.Group
	if g.Channel.open++; len(g.Subscriptions) == 0 {
		g.Channel.closed--
	}
	g.Subscriptions = append(g.Subscriptions, s)
	s.Client.Subscriptions = append(s.Client.Subscriptions, s)
	r.subscriptions[s.Serial] = s
}

// Leave ends a subscription.
func (r *Registry) Leave(clock Clock, request *command.StanLeave) Refusal {
	c := r.channels[request.Channel]
	if c == nil {
		return UnknownChannel
	}
	s := r.subscriptions[request.Serial]
	if client := r.clients[request.ClientID]; s == nil && client != nil {
		for _, own := range client.Subscriptions {
			if own.Inbox == request.Inbox && own.Group.Channel == c {
				s = own
			}
		}
	}
	switch {
	case s == nil || s.Group.Channel != c:
		return UnknownSubscription
	case s.ClientID != request.ClientID:
		return UnknownClient
	}
	r.leave(clock, s, request.KeepDurable)
	return 0
}

func (r *Registry) leave(clock Clock, s *Subscription, keepDurable bool) {
	g, c := s.Group, s.Group.Channel
	delete(r.subscriptions, s.Serial)
	s.Client.Subscriptions, g.Subscriptions = without(s.Client.Subscriptions, s), without(g.Subscriptions, s)
	c.open--
	c.touched = clock.Now
	r.touch(c)
	if s.Pending > 0 {
		g.pending.ArmWhere(nanos.Add(clock.Now, leaveDelay), func(d *inflight.Delivery) bool {
			held := d.Holder() == s.Serial
			if held {
				g.pending.Hand(d, nobody)
			}
			return held
		})
	}
	if len(g.Subscriptions) > 0 {
		// Monitors take the highest LastSent of the members for the group's position.
		g.Subscriptions[0].LastSent = max(g.Subscriptions[0].LastSent, s.LastSent)
		r.touch(g)
		return
	}
	c.closed++
	if g.Former = s.Settings; keepDurable && g.Name.Durable != "" {
		r.touch(g)
	} else {
		r.removeGroup(g)
	}
	if c.Stream == 0 && c.open == 0 {
		r.unbind(c)
	}
}

// rewind moves a group before the first message, and forgets its pending messages and its losses.
func (g *Group) rewind() {
	g.LastSent, g.losses = 0, consumerloss.Record{}
	g.pending.Reset()
	for _, s := range g.Subscriptions {
		s.LastSent, s.Pending = 0, 0
	}
}

// Import creates or replaces a closed durable. It is not bound by the limit of subscriptions.
func (r *Registry) Import(clock Clock, request *command.StanImport) Refusal {
	c := r.channels[request.Channel]
	if c == nil || c.Stream == 0 {
		return UnknownChannel
	}
	name := nameOf(request.ClientID, request.Durable, request.Queue)
	g, after, lastSent := c.named[name], uint64(0), request.LastSent
	switch {
	case g != nil && len(g.Subscriptions) > 0:
		return DurableIsOpen
	case request.Delete:
		if g != nil {
			r.removeGroup(g)
		}
		return 0
	case request.Append && g == nil:
		return UnknownSubscription
	case request.Append:
		after, lastSent = g.pending.Last(), g.LastSent
	}
	for _, seq := range request.Pending {
		if seq <= after || seq > lastSent {
			return BadPosition
		}
		after = seq
	}
	if lastSent > c.messages.LastSeq() {
		return BadPosition
	}
	if g == nil {
		g = &Group{record: record{Serial: clock.serial()}, Channel: c, Name: name}
		c.addGroup(g)
	}
	if !request.Append {
		g.rewind()
		g.LastSent, g.Former = lastSent, Settings{ClientID: request.ClientID, MaxInFlight: request.MaxInFlight, AckWait: request.AckWait}
	}
	for _, seq := range request.Pending {
		g.pending.Add(inflight.Delivery{Seq: seq, ConsumerSeq: nobody, Count: 1})
	}
	c.touched = clock.Now
	r.touch(c)
	r.touch(g)
	return 0
}

func (g *Group) measure() int64 {
	bytes := g.pending.Memory() + g.losses.Memory() + textBytes(g.Name.Durable, g.Name.Queue, g.Former.ClientID, g.Former.Inbox)
	for _, s := range g.Subscriptions {
		bytes += SubscriptionBytes + textBytes(s.Inbox)
	}
	return max(bytes, SubscriptionBytes)
}
