package jetstream

import (
	"holdfast/node/internal/frontend"
	"holdfast/node/jetstream/internal/wire"
)

// The calls in this file change the leader for a caller whose leader alone listens to clients. A member
// does not need them: each member keeps the messages of its own clients, and sends them to the next leader.
//
//	old leader: Handover, GiveWay,         Yield,        Depart,  Follow
//	new leader:                    Lead, Await, Forwarded...,  Proceed

// Await holds the messages of the bus until Proceed, while the previous leader forwards earlier
// ones. It comes right after Lead.
func (d *Door) Await() { d.env.Handoff.Await() }

// Proceed serves the held messages, and from now on serves messages as they arrive.
func (d *Door) Proceed() {
	if !d.leads() {
		return
	}
	held := d.env.Handoff.Release()
	for i := range held {
		d.route(&held[i])
	}
}

// Handover proposes the collected commands and stops proposing. From now on the Door holds arriving
// messages for the next leader, or for Lead if there is none. The call comes before leadership is
// transferred, because the log refuses proposals after that.
func (d *Door) Handover() {
	if !d.leads() {
		return
	}
	d.sources.Stop()
	d.backups.EndAll()
	d.api.ResumePurges()
	d.env.Batcher.ProposeAll()
	d.api.Flush()
	d.env.Handoff.SetRole(frontend.HandingOver)
}

// GiveWay makes the NATS servers prefer other subscribers as soon as they know of any.
func (d *Door) GiveWay() { d.eachSubscription(d.env.Bus.Yield) }

// Yield continues a handoff once another node serves. Each Flush then forwards the held messages.
// The batches in flight get their responses when they commit.
func (d *Door) Yield() {
	if d.env.Handoff.Role() != frontend.HandingOver {
		return
	}
	d.env.Handoff.SetRole(frontend.Yielding)
	d.GiveWay()
	d.holdUnfinished()
	d.consumers.ReleasePulls(wire.StatusLeadershipChange)
}

// holdUnfinished holds the open batches of publishers and the waiting reads for the next leader.
func (d *Door) holdUnfinished() {
	d.env.Handoff.HoldFirst(d.publisher.HoldBatches)
	d.api.HoldReads()
}

// Holds reports whether the Door holds messages that it has not forwarded yet.
func (d *Door) Holds() bool { return d.env.Handoff.Len() > 0 }

// Depart ends the subscriptions of a Door that yields. The Door still forwards the messages that
// arrive before the NATS server has learned of that. The caller calls Follow when the bus's fence
// shows that no more will come.
func (d *Door) Depart() {
	if d.env.Handoff.Role() == frontend.Yielding {
		d.env.Handoff.Forward()
		d.eachSubscription(d.env.Bus.Unsubscribe)
	}
}

// Forwarded takes a message that the previous leader received.
func (d *Door) Forwarded(m *Message) {
	switch {
	case d.leads():
		d.serve(m)
	case d.env.Handoff.Awaiting() && d.env.Handoff.Role() != frontend.Following:
		d.env.Handoff.HoldForwarded(m)
	default:
		d.route(m)
	}
}
