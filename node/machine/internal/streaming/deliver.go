package streaming

import (
	"slices"

	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/inflight"
	"holdfast/node/machine/internal/nanos"
)

// Delivery is a message that the leader has to send to a subscription.
type Delivery struct {
	To *Subscription
	command.Stored
	Redeliveries uint32 // 0 the first time
}

// dispatch is the progress of one deliver command.
type dispatch struct {
	registry *Registry
	now      int64
	budget   command.StanBudget
	out      []Delivery
}

func (d *dispatch) spent() bool { return d.budget.Messages <= 0 || d.budget.Bytes <= 0 }

// Deliver appends the next deliveries of a channel to out. It also returns the time from which
// another call has work without any further change, or 0.
func (r *Registry) Deliver(clock Clock, c *Channel, budget command.StanBudget, out []Delivery) (all []Delivery, due int64) {
	if c.Stream == 0 || c.open == 0 {
		return out, 0
	}
	d := dispatch{registry: r, now: clock.Now, budget: budget, out: out}
	// The budget may not last for all groups, so each command begins with another one.
	first := int((clock.serial() * 0x9e3779b97f4a7c15 >> 32) % uint64(len(c.Groups)))
	for i := range c.Groups {
		if d.spent() {
			return d.out, clock.Now
		}
		if next := d.serve(c.Groups[(first+i)%len(c.Groups)]); next != 0 && (due == 0 || next < due) {
			due = next
		}
	}
	if d.spent() {
		due = clock.Now
	}
	return d.out, due
}

// serve makes the deliveries of a group, and returns when its next redelivery is due, or 0.
func (d *dispatch) serve(g *Group) (due int64) {
	if len(g.Subscriptions) == 0 {
		return 0
	}
	before := d.budget.Messages
	present := slices.ContainsFunc(g.Subscriptions, func(s *Subscription) bool { return !s.Client.Absent })
	if present {
		d.redeliver(g)
	}
	d.deliverNew(g, present)
	if d.budget.Messages != before {
		d.registry.touch(g)
	}
	if next := g.pending.NextDue(); next != nil && present {
		return next.Due
	}
	return 0
}

// redeliver delivers the messages that are due again, even into full windows. A message that the
// channel has dropped counts as acknowledged.
func (d *dispatch) redeliver(g *Group) {
	for p := g.pending.NextDue(); p != nil && p.Due <= d.now && !d.spent(); p = g.pending.NextDue() {
		d.registry.release(p)
		stored, exists := g.Channel.messages.Message(p.Seq)
		if !exists {
			g.pending.Remove(p)
			d.budget.Messages--
			continue
		}
		s := d.choose(g, true, false)
		if s == nil {
			s = d.choose(g, true, true)
		}
		g.pending.Redeliver(p)
		g.pending.Hand(p, s.Serial)
		g.pending.Arm(p, nanos.Add(d.now, int64(s.AckWait)))
		d.send(s, stored, p.Count-1)
	}
}

// deliverNew delivers messages for the first time, until all windows are full. Absent clients get
// messages only if the group has no others.
func (d *dispatch) deliverNew(g *Group, onlyPresent bool) {
	c := g.Channel
	for !d.spent() && g.LastSent < c.messages.LastSeq() {
		seq, exists := c.messages.NextVisible(g.LastSent+1, c.Filter)
		if !exists {
			return
		}
		s := d.choose(g, onlyPresent, false)
		if s == nil {
			return
		}
		stored, _ := c.messages.Message(seq)
		g.pending.Add(inflight.Delivery{Seq: seq, ConsumerSeq: s.Serial, Count: 1, Due: nanos.Add(d.now, int64(s.AckWait))})
		g.LastSent = seq
		d.send(s, stored, 0)
	}
}

// choose returns the subscription with the fewest pending messages, or nil. They take turns on a tie.
func (d *dispatch) choose(g *Group, onlyPresent, evenFull bool) (best *Subscription) {
	at, turn := g.turn, g.turn
	for range g.Subscriptions {
		if at >= len(g.Subscriptions) {
			at = 0
		}
		s := g.Subscriptions[at]
		at++
		full := s.Pending >= s.MaxInFlight || d.budget.Window > 0 && s.Pending >= d.budget.Window
		if (evenFull || !full) && !(onlyPresent && s.Client.Absent) && (best == nil || s.Pending < best.Pending) {
			best, turn = s, at
		}
	}
	g.turn = turn
	return best
}

// membersPerMessage is how many members choose inspects in the time of one delivery.
const membersPerMessage = 64

func (d *dispatch) send(s *Subscription, stored command.Stored, redeliveries uint32) {
	s.Pending++
	s.LastSent = max(s.LastSent, stored.Seq)
	d.out = append(d.out, Delivery{To: s, Stored: stored, Redeliveries: redeliveries})
	d.budget.Messages -= 1 + len(s.Group.Subscriptions)/membersPerMessage
	d.budget.Bytes -= int(stored.Size)
}

// release takes a pending message out of the window of its holder.
func (r *Registry) release(p *inflight.Delivery) {
	if holder := r.subscriptions[p.Holder()]; holder != nil {
		holder.Pending--
	}
}

// Ack acknowledges a message, whichever member of the subscription's group holds it. It reports
// whether the message was pending.
func (r *Registry) Ack(s *Subscription, seq uint64) bool {
	p := s.Group.pending.At(seq)
	switch {
	case p == nil:
		return false
	case p.Holder() == s.Serial:
		s.Pending--
	default:
		r.release(p)
	}
	s.Group.pending.Remove(p)
	r.list(s.Group)
	return true
}

// Resend makes the messages that were delivered at or after a time due at once. A leader that has
// gone may have logged these deliveries without sending them.
func (r *Registry) Resend(clock Clock, since int64) {
	for _, c := range r.Channels() {
		for _, g := range c.Groups {
			if g.pending.Len() == 0 || len(g.Subscriptions) == 0 {
				continue
			}
			g.pending.ArmWhere(clock.Now, func(p *inflight.Delivery) bool {
				holder := r.subscriptions[p.Holder()]
				return holder == nil || p.Due-int64(holder.AckWait) >= since
			})
			r.touch(g)
		}
	}
}

// HasUndelivered reports whether the channel's stream has messages beyond the group's position.
func (g *Group) HasUndelivered() bool {
	return g.Channel.messages != nil && g.LastSent < g.Channel.messages.LastSeq()
}
