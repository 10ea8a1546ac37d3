package jetstream

import (
	"holdfast/node/internal/frontend"
	"holdfast/node/jetstream/internal/wire"
)

// Lead starts to serve. The caller has applied every entry of earlier terms. After an abandoned
// handoff, Lead continues with the messages that arrived in the meantime.
func (d *Door) Lead() {
	switch d.handoff.Role() {
	case frontend.Leading:
		return
	case frontend.HandingOver:
		d.handoff.SetRole(frontend.Leading)
		d.sources.Start()
		d.backups.DropIntakes()
		d.publisher.ResumeBatches()
		d.eachSubscription(d.bus.Subscribe)
		d.Proceed()
		return
	case frontend.Yielding:
		d.Follow()
	}
	d.reset()
	d.batcher.Join()
	d.handoff.SetRole(frontend.Leading)
	now := d.options.Node.Now()
	for _, s := range d.account.Streams() {
		d.publisher.OpenStream(s, d.consumers.OpenStream(s))
		d.publisher.AdoptBatches(s)
		d.advisor.StreamLeader(s)
		for _, c := range s.Consumers() {
			d.consumers.Open(c, now)
			d.advisor.ConsumerLeader(c)
		}
	}
	if d.options.System {
		d.advisor.DomainLeader()
	}
	d.sources.Start()
	d.backups.DropIntakes()
	d.api.LimitAccount()
	d.eachOwnSubject(d.bus.Subscribe)
}

// reset drops the state that exists only on a leader.
func (d *Door) reset() {
	d.api.Reset()
	d.publisher.Reset()
	d.counters.Reset()
	d.outbox.Reset()
	d.consumers.Reset()
	d.sources.Reset()
	d.backups.Reset()
	d.migration.Reset()
	d.handoff.Release()
}

// Await holds the messages of the bus until Proceed, while the previous leader forwards earlier
// ones. It comes right after Lead.
func (d *Door) Await() { d.handoff.Await() }

// Proceed serves the held messages, and from now on serves messages as they arrive.
func (d *Door) Proceed() {
	if !d.leads() {
		return
	}
	held := d.handoff.Release()
	for i := range held {
		d.Handle(&held[i])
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
	d.batcher.ProposeAll()
	d.api.Flush()
	d.handoff.SetRole(frontend.HandingOver)
}

// GiveWay makes the NATS servers prefer other subscribers as soon as they know of any.
func (d *Door) GiveWay() { d.eachSubscription(d.bus.Yield) }

// Yield continues a handoff once another node serves. Each Flush then forwards the held messages.
// The batches in flight get their responses when they commit.
func (d *Door) Yield() {
	if d.handoff.Role() != frontend.HandingOver {
		return
	}
	d.handoff.SetRole(frontend.Yielding)
	d.GiveWay()
	d.holdUnfinished()
	d.consumers.ReleasePulls(wire.StatusLeadershipChange)
}

// holdUnfinished holds the open batches of publishers and the waiting reads for the next leader.
func (d *Door) holdUnfinished() {
	d.handoff.HoldFirst(d.publisher.HoldBatches)
	d.api.HoldReads()
}

// Holds reports whether the Door holds messages that it has not forwarded yet.
func (d *Door) Holds() bool { return d.handoff.Len() > 0 }

// Depart ends the subscriptions of a Door that yields. The Door still forwards the messages that
// arrive before the NATS server has learned of that. The caller calls Follow when the bus's fence
// shows that no more will come.
func (d *Door) Depart() {
	if d.handoff.Role() == frontend.Yielding {
		d.handoff.Forward()
		d.eachSubscription(d.bus.Unsubscribe)
	}
}

// Follow stops serving, and forwards the messages of a handoff to the new leader. Waiting clients
// get no response, with two exceptions: the clients of pull requests are asked to send them again,
// and publishers get their PubAck if their batch is applied later.
func (d *Door) Follow() { d.leave(wire.StatusLeadershipChange) }

// Shutdown stops serving on a node that stops without a successor, and reports that to the waiting
// pull requests. The caller has to flush the bus before it closes it.
func (d *Door) Shutdown() { d.leave(wire.StatusShutdown) }

// leave makes the Door follow, and ends the pull requests with status.
func (d *Door) leave(status string) {
	if d.handoff.Role() == frontend.Following {
		return
	}
	d.sources.Stop()
	d.eachSubscription(d.bus.Unsubscribe)
	d.subscriptions.Forget()
	d.consumers.ReleasePulls(status)
	if d.leads() {
		d.backups.EndAll()
	} else {
		d.holdUnfinished()
		d.handoff.Forward()
		if n := d.handoff.Len(); n > 0 {
			d.options.Logger.Warn("messages dropped: they arrived during a leader change, and the new leader is unreachable; clients must resend unacknowledged messages", "messages", n)
		}
	}
	d.handoff.SetRole(frontend.Following)
	d.batcher.Leave()
	d.reset()
}
