package machine

import (
	"time"

	"holdfast/internal/feature"
	"holdfast/node/machine/internal/outbox"
)

// Notice describes a message that an event calls for: an advisory, a republished message, or the
// delivery of a push consumer. See internal/outbox.
type Notice = outbox.Notice[EventKind]

// The subjects of advisories decide which events enter an outbox, so they are part of the log format.
const (
	advisoryPrefix = "$JS.EVENT.ADVISORY."
	auditSubject   = advisoryPrefix + "API"
)

// advisoryOf returns the part of an advisory's subject that follows advisoryPrefix and precedes the
// names. It returns "" for an event without an advisory.
func advisoryOf(kind EventKind) string {
	switch kind {
	case EventStreamCreated:
		return "STREAM.CREATED."
	case EventStreamUpdated:
		return "STREAM.UPDATED."
	case EventStreamDeleted:
		return "STREAM.DELETED."
	case EventConsumerCreated:
		return "CONSUMER.CREATED."
	case EventConsumerDeleted:
		return "CONSUMER.DELETED."
	case EventConsumerPaused:
		return "CONSUMER.PAUSE."
	case EventMaxDeliveries:
		return "CONSUMER.MAX_DELIVERIES."
	case EventTerminated:
		return "CONSUMER.MSG_TERMINATED."
	}
	return ""
}

// Notices yields the notices of the event with that index, whether or not a stream stores them.
func (r *Results) Notices(index int, yield func(Notice)) {
	e := &r.Events[index]
	n := Notice{
		Kind: e.Kind, Time: r.date, Serial: uint32(index), Seq: e.Seq, ConsumerSeq: e.ConsumerSeq,
		Deliveries: e.Deliveries, Previous: e.Previous, Stamp: e.Stamp, Location: e.Location,
	}
	if e.Stream != nil {
		n.Stream = e.Stream.Name()
	}
	if e.Consumer != nil {
		n.Consumer = e.Consumer.Name()
	}
	switch {
	case e.Kind == EventAudit:
		n.Subject, n.Text = auditSubject, e.Text
		yield(n)
	case e.Kind == EventRelayed:
		n.Subject, n.HeadersOnly = e.Consumer.config.DeliverSubject, e.Consumer.config.HeadersOnly
		if e.Stream.machine.Level() >= feature.RelayOwners { // the consumer may be gone when the leader checks the message
			n.Text = e.Consumer.RelayOwner()
		}
		yield(n)
	case e.Kind == EventRepublish && e.Stream.config.RePublish != nil:
		to := e.Stream.config.RePublish
		n.Subject, n.Text, n.HeadersOnly = to.Destination, to.Source, to.HeadersOnly
		n.ForSessions = e.forSessions
		yield(n)
	case advisoryOf(e.Kind) != "":
		yield(advisoryNotice(n, e.Kind, e.Consumer))
		if e.Kind == EventConsumerCreated && e.Consumer.PausedUntil() > r.date {
			yield(advisoryNotice(n, EventConsumerPaused, e.Consumer))
		}
	}
}

// advisoryNotice completes a notice for an advisory of that kind.
func advisoryNotice(n Notice, kind EventKind, c *Consumer) Notice {
	n.Kind = kind
	if c == nil {
		n.Subject = advisoryPrefix + advisoryOf(kind) + n.Stream
		return n
	}
	n.Subject = advisoryPrefix + advisoryOf(kind) + n.Stream + "." + n.Consumer
	if until := c.config.PauseUntil; kind == EventConsumerPaused && until != nil {
		n.Text = until.Format(time.RFC3339Nano)
	}
	return n
}
