package advisory

import (
	"cmp"
	"encoding/json"
	"log/slog"
	"math/rand/v2"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/frontend"
	"holdfast/node/jetstream/internal/request"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// Advisor publishes the advisories of one account.
type Advisor struct {
	account     *machine.Account
	machine     *machine.Machine
	node        frontend.Node
	bus         wire.Bus
	trusted     wire.Bus
	logger      *slog.Logger
	random      *rand.Rand
	handoff     Handoff
	publisher   Publisher
	accountName string
	system      bool
	domain      string
	nodeName    string
}

// WantsAudit reports whether a subscriber or a stream wants the audit advisories of API requests.
func (ad *Advisor) WantsAudit() bool {
	heard, stored := ad.wanted(server.JSAuditAdvisory)
	return heard || stored
}

// MessageDeleted reports that a delivery ended because its message was deleted. e is a machine.EventTerminated.
func (ad *Advisor) MessageDeleted(e *machine.Event) {
	gone := wire.AckSubject{StreamSeq: e.Seq, ConsumerSeq: e.ConsumerSeq, Deliveries: e.Deliveries}
	ad.Terminated(e.Consumer, &gone, "Unacknowledged message was deleted")
}

func (ad *Advisor) BatchAbandoned(s *machine.Stream, id string, reason server.BatchAbandonReason) {
	ad.Emit(server.JSAdvisoryStreamBatchAbandonedPre+"."+s.Name(), func() any {
		return server.JSStreamBatchAbandonedAdvisory{
			TypedEvent: ad.NewEvent(server.JSStreamBatchAbandonedAdvisoryType),
			Stream:     s.Name(),
			Domain:     ad.domain,
			BatchId:    id,
			Reason:     reason,
		}
	})
}

// Event publishes the advisory that belongs to an event.
func (ad *Advisor) Event(e *machine.Event) {
	switch e.Kind {
	case machine.EventStreamCreated:
		ad.StreamLeader(e.Stream)
		ad.streamAction(e.Stream, server.JSAdvisoryStreamCreatedPre, server.CreateEvent)
	case machine.EventStreamUpdated:
		ad.streamAction(e.Stream, server.JSAdvisoryStreamUpdatedPre, server.ModifyEvent)
	case machine.EventStreamDeleted:
		ad.streamAction(e.Stream, server.JSAdvisoryStreamDeletedPre, server.DeleteEvent)
	case machine.EventConsumerCreated:
		ad.ConsumerLeader(e.Consumer)
		ad.consumerAction(e.Consumer, server.JSAdvisoryConsumerCreatedPre, server.CreateEvent)
		if e.Consumer.PausedUntil() > ad.node.Now() {
			ad.Pause(e.Consumer)
		}
	case machine.EventConsumerDeleted:
		ad.consumerAction(e.Consumer, server.JSAdvisoryConsumerDeletedPre, server.DeleteEvent)
	case machine.EventConsumerPaused:
		ad.Pause(e.Consumer)
	case machine.EventMaxDeliveries:
		ad.maxDeliveries(e)
	}
}

// OperatorEvent reports the leader of a new stream or consumer to the system account, which gets these
// advisories for all accounts.
func (ad *Advisor) OperatorEvent(e *machine.Event) {
	switch e.Kind {
	case machine.EventStreamCreated:
		ad.StreamLeader(e.Stream)
	case machine.EventConsumerCreated:
		ad.ConsumerLeader(e.Consumer)
	}
}

// DomainLeader reports to the system account that this node now leads the cluster, and therefore every
// stream and consumer.
func (ad *Advisor) DomainLeader() {
	cluster := ad.node.Cluster()
	if cluster == nil {
		return
	}
	ad.Emit(server.JSAdvisoryDomainLeaderElected, func() any {
		return server.JSDomainLeaderElectedAdvisory{
			TypedEvent: ad.NewEvent(server.JSDomainLeaderElectedAdvisoryType),
			Leader:     cluster.Leader,
			Replicas:   replicasOf(cluster),
			Cluster:    cluster.Name,
			Domain:     ad.domain,
		}
	})
	for _, s := range ad.machine.Streams() {
		ad.StreamLeader(s)
		for _, c := range s.Consumers() {
			ad.ConsumerLeader(c)
		}
	}
}

// replicasOf returns all members, the leader first.
func replicasOf(cluster *server.ClusterInfo) []*server.PeerInfo {
	return append([]*server.PeerInfo{{Name: cluster.Leader, Current: true}}, cluster.Replicas...)
}

// accountOf returns the account of a stream for an advisory. Only advisories in the system account
// name it.
func (ad *Advisor) accountOf(s *machine.Stream) string {
	if !ad.system {
		return ""
	}
	return cmp.Or(s.Account().Name(), server.DEFAULT_GLOBAL_ACCOUNT)
}

func (ad *Advisor) streamAction(s *machine.Stream, prefix string, action server.ActionAdvisoryType) {
	ad.Emit(prefix+"."+s.Name(), func() any {
		return server.JSStreamActionAdvisory{
			TypedEvent: ad.NewEvent(server.JSStreamActionAdvisoryType),
			Stream:     s.Name(),
			Action:     action,
			Domain:     ad.domain,
		}
	})
}

// StreamLeader reports that this node leads a stream.
func (ad *Advisor) StreamLeader(s *machine.Stream) {
	cluster := ad.node.Cluster()
	if cluster == nil || s.Config().Replicas < 2 {
		return
	}
	ad.Emit(server.JSAdvisoryStreamLeaderElectedPre+"."+s.Name(), func() any {
		return server.JSStreamLeaderElectedAdvisory{
			TypedEvent: ad.NewEvent(server.JSStreamLeaderElectedAdvisoryType),
			Account:    ad.accountOf(s),
			Stream:     s.Name(),
			Leader:     cluster.Leader,
			Replicas:   replicasOf(cluster),
			Domain:     ad.domain,
		}
	})
}

func (ad *Advisor) NewEvent(kind string) server.TypedEvent {
	return server.TypedEvent{Type: kind, ID: wire.RandomName(ad.random, wire.IdentifierSize), Time: frontend.Time(ad.node)}
}

// Client describes the sender of a request for an advisory. Only the account is known: the NATS server
// passes no more on, and the client itself writes the request's headers.
func (ad *Advisor) Client() *server.ClientInfo { return &server.ClientInfo{Account: ad.accountName} }

// Audit reports a request and its response.
func (ad *Advisor) Audit(r *request.Request, response []byte) {
	ad.Emit(server.JSAuditAdvisory, func() any {
		return server.JSAPIAudit{
			TypedEvent: ad.NewEvent(server.JSAPIAuditType),
			Server:     ad.nodeName,
			Client:     ad.Client(),
			Subject:    r.Subject,
			Request:    string(r.Payload),
			Response:   string(response),
			Domain:     ad.domain,
		}
	})
}

// wanted reports whether an advisory has subscribers, and whether a stream stores it.
func (ad *Advisor) wanted(subject string) (heard, stored bool) {
	return ad.bus.Interest(subject), ad.handoff.Role() != frontend.Following && ad.account.Match([]byte(subject)) != nil
}

// Emit builds and publishes an advisory if a subscriber or a stream wants it. The bus does not return
// the front end's own messages, so Emit passes the advisory to such a stream itself.
func (ad *Advisor) Emit(subject string, advisory func() any) {
	heard, stored := ad.wanted(subject)
	if !heard && !stored {
		return
	}
	body, err := json.Marshal(advisory())
	if err != nil {
		ad.logger.Error("advisory cannot be encoded", "subject", subject, "error", err)
		return
	}
	m := frontend.Message{Subject: []byte(subject), Payload: body}
	if heard {
		ad.trusted.Publish(m.Subject, nil, nil, body)
	}
	if stored {
		ad.publisher.PublishOwn(&m)
	}
}
