package jetstream

import (
	"holdfast/node/internal/serving/frontend"
	"holdfast/node/jetstream/internal/source"
	"holdfast/node/jetstream/internal/wire"
)

//lint:file-ignore SA1019 this file is the only caller of Bus.Yield

// This file serves the mode in which only the leader listens to clients, and passes their messages on
// when the leader changes. The files of the same name in frontend, api and publish belong to it. A member
// does not use that mode: each member keeps the messages of its own clients, and sends them to the next leader.
//
//	old leader: Handover, GiveWay,         Yield,        Depart,  Follow
//	new leader:                    Lead, Await, Forwarded...,  Proceed

// Await holds the messages of the bus until Proceed, while the previous leader forwards earlier
// ones. It comes right after Lead.
//
// Deprecated: Members forward the messages of their clients, and need only Lead and Follow.
func (d *Door) Await() { d.env.Handoff.Await() }

// Proceed serves the held messages, and from now on serves messages as they arrive.
//
// Deprecated: Members forward the messages of their clients, and need only Lead and Follow.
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
//
// Deprecated: Members forward the messages of their clients, and need only Lead and Follow.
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
//
// Deprecated: Members forward the messages of their clients, and need only Lead and Follow.
func (d *Door) GiveWay() { d.eachSubscription(d.env.Bus.Yield) }

// Yield continues a handoff once another node serves. Each Flush then forwards the held messages.
// The batches in flight get their responses when they commit.
//
// Deprecated: Members forward the messages of their clients, and need only Lead and Follow.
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
//
// Deprecated: Members forward the messages of their clients, and need only Lead and Follow.
func (d *Door) Holds() bool { return d.env.Handoff.Len() > 0 }

// Depart ends the subscriptions of a Door that yields. The Door still forwards the messages that
// arrive before the NATS server has learned of that. The caller calls Follow when the bus's fence
// shows that no more will come.
//
// Deprecated: Members forward the messages of their clients, and need only Lead and Follow.
func (d *Door) Depart() {
	if d.env.Handoff.Role() == frontend.Yielding {
		d.env.Handoff.Forward()
		d.eachSubscription(d.env.Bus.Unsubscribe)
	}
}

// Forwarded takes a message that the previous leader received.
//
// Deprecated: Members forward the messages of their clients, and need only Lead and Follow.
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

// LeaveDirect leaves direct reads to the other nodes. The Door still serves the reads that arrive
// before the NATS servers have learned of that.
//
// Deprecated: Members forward the direct reads that they do not serve, and need only CloseDirect.
func (d *Door) LeaveDirect() { d.direct.Leave() }

// forwardHeld is the part of Flush for a Door that yields.
func (d *Door) forwardHeld() {
	if d.env.Handoff.Role() == frontend.Yielding {
		d.env.Handoff.Forward()
	}
}

// holds keeps a message that arrives during a handoff, and reports whether it did.
func (d *Door) holds(m *Message) bool {
	holds := !d.leads() || d.env.Handoff.Awaiting() && !source.IsForFetcher(m.Subject)
	if holds {
		d.env.Handoff.Hold(*m)
	}
	return holds
}

// abandonHandoff is the part of Lead for a Door in a handoff. It returns true if the Door leads again,
// with the messages that arrived in the meantime. Otherwise the Door follows.
func (d *Door) abandonHandoff() bool {
	if d.env.Handoff.Role() != frontend.HandingOver {
		d.Follow()
		d.env.Handoff.Release()
		return false
	}
	d.env.Handoff.SetRole(frontend.Leading)
	d.sources.Start()
	d.backups.DropIntakes()
	d.publisher.ResumeBatches()
	d.eachSubscription(d.env.Bus.Subscribe)
	d.Proceed()
	return true
}

// endHandoff is the part of Follow for a Door in a handoff. It forwards what it can, and drops the rest.
func (d *Door) endHandoff() {
	if !d.leads() {
		d.holdUnfinished()
		d.env.Handoff.Forward()
		if n := d.env.Handoff.Len(); n > 0 {
			d.options.Logger.Warn("messages dropped: they arrived during a leader change, and the new leader is unreachable; clients must resend unacknowledged messages", "messages", n)
		}
	}
	d.env.Handoff.Release()
}

// yielding is the bus for the subscriptions of streams and consumers. A subscription that is made during
// a handoff gives way to that of the next leader.
type yielding struct {
	Bus
	batcher *frontend.Batcher
}

func (y yielding) Subscribe(subject, queue string) {
	if y.Bus.Subscribe(subject, queue); !y.batcher.Leads() {
		y.Yield(subject, queue)
	}
}

// Forwardable is false for the messages of sources and mirrors, which the next leader restarts.
func (*hooks) Forwardable(subject []byte) bool { return !source.IsForFetcher(subject) }

// RefuseHold responds to a publisher that the node is busy.
func (h *hooks) RefuseHold(m Message) {
	if header, payload := RefuseBusy(m); payload != nil && len(m.Reply) > 0 {
		h.env.Bus.Publish(m.Reply, nil, header, payload)
	}
}
