package jetstream

import (
	"bytes"

	"holdfast/node/internal/frontend"
	"holdfast/node/jetstream/internal/api"
	"holdfast/node/jetstream/internal/source"
	"holdfast/node/jetstream/internal/wire"
)

// Presence returns a subject that only a Door subscribes to. The Door does so while it serves its
// account, after it has subscribed to the API, so interest in the subject proves that the API is
// reachable. Interest in the API itself proves nothing: the NATS server imports the API from the
// system account into each account with JetStream, and into the global account of a cluster without
// other accounts, whether anybody serves it or not (server.Start).
func Presence(system bool) string {
	if system {
		return RefusedPrefix + "INFO"
	}
	return wire.SnapshotPrefix + "INFO"
}

// eachOwnSubject calls each with the subjects that a leader subscribes to even without streams.
func (d *Door) eachOwnSubject(each func(subject, queue string)) {
	if d.options.System {
		for _, subject := range api.SystemSubjects {
			each(subject, d.options.Group)
		}
		return
	}
	each(wire.APIPrefix+">", wire.DirectGroup)
	each(Presence(false), d.options.Group)
}

// eachSubscription calls each with all subjects that a leader subscribes to.
func (d *Door) eachSubscription(each func(subject, queue string)) {
	d.eachOwnSubject(each)
	d.subscriptions.Each(each)
}

// Handle takes one message from the bus. A node that follows drops it, unless it is a direct read
// or a monitoring request.
func (d *Door) Handle(m *Message) {
	switch role := d.handoff.Role(); {
	case bytes.HasPrefix(m.Subject, []byte(wire.DirectPrefix)):
		d.direct.Handle(withoutReservedReply(m))
	case d.reports.Wants(m):
		d.reports.Handle(m)
	case role == frontend.Following:
	case role != frontend.Leading, d.handoff.Awaiting() && !source.IsForFetcher(m.Subject):
		d.handoff.Hold(*m)
	default:
		d.serve(m)
	}
}

// Forwarded takes a message that the previous leader received.
func (d *Door) Forwarded(m *Message) {
	switch {
	case d.leads():
		d.serve(m)
	case d.handoff.Awaiting() && d.handoff.Role() != frontend.Following:
		d.handoff.HoldForwarded(m)
	default:
		d.Handle(m)
	}
}

// serve routes a message on the leader.
func (d *Door) serve(m *Message) {
	checked := withoutReservedReply(m)
	if len(m.Subject) > 0 && m.Subject[0] == '$' && d.serveOwnSubject(checked) && !d.publisher.StoresReserved(m.Subject) {
		return
	}
	if !d.sources.Handle(m) { // a fetcher needs the original reply subject
		d.publisher.Publish(checked)
	}
}

// serveOwnSubject routes a message to one of JetStream's own subjects. It returns false for any
// other subject.
func (d *Door) serveOwnSubject(m *Message) bool {
	switch {
	case bytes.HasPrefix(m.Subject, []byte(wire.AckPrefix)):
		d.consumers.HandleAck(m)
	case bytes.HasPrefix(m.Subject, []byte(wire.NextPrefix)):
		d.consumers.HandleNext(m)
	case bytes.HasPrefix(m.Subject, []byte(wire.APIPrefix)), d.options.System:
		d.api.Handle(m)
	case bytes.HasPrefix(m.Subject, []byte(wire.FlowPrefix)):
		d.consumers.HandleFlowControl(m)
	case bytes.HasPrefix(m.Subject, []byte(wire.SnapshotPrefix)):
		d.backups.Handle(m)
	default:
		return false
	}
	return true
}
