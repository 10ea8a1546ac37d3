package jetstream

import (
	"holdfast/node/internal/frontend"
	"holdfast/node/jetstream/internal/wire"
)

// Lead starts to serve. The caller has applied every entry of earlier terms. After an abandoned
// handoff, Lead continues with the messages that arrived in the meantime.
func (d *Door) Lead() {
	switch d.env.Handoff.Role() {
	case frontend.Leading:
		return
	case frontend.HandingOver:
		d.env.Handoff.SetRole(frontend.Leading)
		d.sources.Start()
		d.backups.DropIntakes()
		d.publisher.ResumeBatches()
		d.eachSubscription(d.env.Bus.Subscribe)
		d.Proceed()
		return
	case frontend.Yielding:
		d.Follow()
	}
	d.reset()
	d.env.Batcher.Join()
	d.env.Handoff.SetRole(frontend.Leading)
	now := d.options.Node.Now()
	for _, s := range d.env.Account.Streams() {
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
	d.eachOwnSubject(d.env.Bus.Subscribe)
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
	d.env.Handoff.Release()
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
	if d.env.Handoff.Role() == frontend.Following {
		return
	}
	d.sources.Stop()
	d.direct.DropForwarded()
	d.eachSubscription(d.env.Bus.Unsubscribe)
	d.env.Subscriptions.Forget()
	d.consumers.ReleasePulls(status)
	if d.leads() {
		d.backups.EndAll()
	} else {
		d.holdUnfinished()
		d.env.Handoff.Forward()
		if n := d.env.Handoff.Len(); n > 0 {
			d.options.Logger.Warn("messages dropped: they arrived during a leader change, and the new leader is unreachable; clients must resend unacknowledged messages", "messages", n)
		}
	}
	d.env.Handoff.SetRole(frontend.Following)
	d.env.Batcher.Leave()
	d.reset()
}
