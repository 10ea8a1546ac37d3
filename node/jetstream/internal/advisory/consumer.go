package advisory

import (
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// ConsumerLeader reports that this node leads a consumer. A consumer that JetStream would not
// replicate has no leader to report.
func (ad *Advisor) ConsumerLeader(m *machine.Consumer) {
	if !replicated(m.Config(), m.Stream().Config()) {
		return
	}
	stream := m.Stream().Name()
	subject := server.JSAdvisoryConsumerLeaderElectedPre + "." + stream + "." + m.Name()
	if heard, stored := ad.wanted(subject); !heard && !stored {
		return // checked first, because a new leader calls this for every consumer
	}
	cluster := ad.Node.Cluster()
	if cluster == nil {
		return
	}
	ad.Emit(subject, func() any {
		return server.JSConsumerLeaderElectedAdvisory{
			TypedEvent: ad.NewEvent(server.JSConsumerLeaderElectedAdvisoryType),
			Account:    ad.accountOf(m.Stream()),
			Stream:     stream,
			Consumer:   m.Name(),
			Leader:     cluster.Leader,
			Replicas:   replicasOf(cluster),
			Domain:     ad.Domain,
		}
	})
}

// replicated reports whether a consumer has more than one replica
// (ConsumerConfig.replicas of the NATS server).
func replicated(config *server.ConsumerConfig, stream *server.StreamConfig) bool {
	switch {
	case config.Replicas > 0 && config.Replicas <= stream.Replicas:
		return config.Replicas > 1
	case config.Replicas == 0 && config.Durable == "" && stream.Retention == server.LimitsPolicy:
		return false
	}
	return stream.Replicas > 1
}

// ReaderAction reports that a consumer outside the log was created or deleted.
func (ad *Advisor) ReaderAction(stream, name string, action server.ActionAdvisoryType) {
	prefix := server.JSAdvisoryConsumerCreatedPre
	if action == server.DeleteEvent {
		prefix = server.JSAdvisoryConsumerDeletedPre
	}
	ad.Emit(prefix+"."+stream+"."+name, func() any {
		return server.JSConsumerActionAdvisory{
			TypedEvent: ad.NewEvent(server.JSConsumerActionAdvisoryType), Stream: stream, Consumer: name, Action: action, Domain: ad.Domain,
		}
	})
}

// Pause reports a change of a consumer's pause that is in no log entry, as when it has ended by itself.
func (ad *Advisor) Pause(m *machine.Consumer) {
	stream := m.Stream().Name()
	ad.Emit(server.JSAdvisoryConsumerPausePre+"."+stream+"."+m.Name(), func() any {
		var until time.Time
		if m.Config().PauseUntil != nil {
			until = *m.Config().PauseUntil
		}
		return ad.pause(ad.NewEvent(server.JSConsumerPauseAdvisoryType), stream, m.Name(), until)
	})
}

func (ad *Advisor) pause(event server.TypedEvent, stream, consumer string, until time.Time) any {
	return server.JSConsumerPauseAdvisory{
		TypedEvent: event,
		Stream:     stream,
		Consumer:   consumer,
		Paused:     event.Time.Before(until),
		PauseUntil: until,
		Domain:     ad.Domain,
	}
}

// Pinned reports the client that alone gets a consumer's messages from now on.
func (ad *Advisor) Pinned(m *machine.Consumer, group, id string) {
	ad.Emit(server.JSAdvisoryConsumerPinnedPre+"."+m.Stream().Name()+"."+m.Name(), func() any {
		return server.JSConsumerGroupPinnedAdvisory{
			TypedEvent:     ad.NewEvent(server.JSConsumerGroupPinnedAdvisoryType),
			Account:        ad.AccountName,
			Stream:         m.Stream().Name(),
			Consumer:       m.Name(),
			Domain:         ad.Domain,
			Group:          group,
			PinnedClientId: id,
		}
	})
}

// Unpinned reports that no client is pinned any more.
func (ad *Advisor) Unpinned(m *machine.Consumer, group, reason string) {
	ad.Emit(server.JSAdvisoryConsumerUnpinnedPre+"."+m.Stream().Name()+"."+m.Name(), func() any {
		return server.JSConsumerGroupUnpinnedAdvisory{
			TypedEvent: ad.NewEvent(server.JSConsumerGroupUnpinnedAdvisoryType),
			Account:    ad.AccountName,
			Stream:     m.Stream().Name(),
			Consumer:   m.Name(),
			Domain:     ad.Domain,
			Group:      group,
			Reason:     reason,
		}
	})
}

// AckSample reports how long a client took to acknowledge a message. given is the time of the
// delivery.
func (ad *Advisor) AckSample(m *machine.Consumer, a *wire.AckSubject, given int64) {
	ad.Emit(server.JSMetricConsumerAckPre+"."+m.Stream().Name()+"."+m.Name(), func() any {
		return server.JSConsumerAckMetric{
			TypedEvent:  ad.NewEvent(server.JSConsumerAckMetricType),
			Stream:      m.Stream().Name(),
			Consumer:    m.Name(),
			ConsumerSeq: a.ConsumerSeq,
			StreamSeq:   a.StreamSeq,
			Delay:       ad.Node.Now() - given,
			Deliveries:  a.Deliveries,
			Domain:      ad.Domain,
		}
	})
}

// Nak reports the negative acknowledgement that was collected last.
func (ad *Advisor) Nak(m *machine.Consumer, a *wire.AckSubject) {
	ad.emitWithAck(server.JSAdvisoryConsumerMsgNakPre+"."+m.Stream().Name()+"."+m.Name(), func() any {
		return server.JSConsumerDeliveryNakAdvisory{
			TypedEvent:  ad.NewEvent(server.JSConsumerDeliveryNakAdvisoryType),
			Stream:      m.Stream().Name(),
			Consumer:    m.Name(),
			ConsumerSeq: a.ConsumerSeq,
			StreamSeq:   a.StreamSeq,
			Deliveries:  a.Deliveries,
			Domain:      ad.Domain,
		}
	})
}

// Terminated reports the ack that was collected last, by which a message is never delivered again.
func (ad *Advisor) Terminated(m *machine.Consumer, a *wire.AckSubject, reason string) {
	ad.emitWithAck(server.JSAdvisoryConsumerMsgTerminatedPre+"."+m.Stream().Name()+"."+m.Name(), func() any {
		return ad.terminated(ad.NewEvent(server.JSConsumerDeliveryTerminatedAdvisoryType), m.Stream().Name(), m.Name(), a, reason)
	})
}

func (ad *Advisor) terminated(event server.TypedEvent, stream, consumer string, a *wire.AckSubject, reason string) any {
	return server.JSConsumerDeliveryTerminatedAdvisory{
		TypedEvent:  event,
		Stream:      stream,
		Consumer:    consumer,
		ConsumerSeq: a.ConsumerSeq,
		StreamSeq:   a.StreamSeq,
		Deliveries:  a.Deliveries,
		Reason:      reason,
		Domain:      ad.Domain,
	}
}
