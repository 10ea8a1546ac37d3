package advisory

import (
	"encoding/json"
	"errors"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/request"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// Event sends the advisories of the event with that index to their subscribers. A stream gets them
// through the outbox.
func (ad *Advisor) Event(results *machine.Results, index int) {
	e := &results.Events[index]
	if e.Kind == machine.EventRepublish || e.Kind == machine.EventRelayed || e.Kind == machine.EventAudit {
		return
	}
	ad.LeaderOfNew(e)
	results.Notices(index, func(n machine.Notice) {
		if ad.Bus.Interest(n.Subject) {
			ad.send(n.Subject, ad.Body(&n))
		}
	})
}

// Body returns the advisory of a notice, or nil if it has none. Every leader builds the same advisory,
// except that only the leader that responded to an audited request knows the whole response.
func (ad *Advisor) Body(n *machine.Notice) []byte {
	id := wire.RandomName(rand.New(rand.NewPCG(uint64(n.Time), uint64(n.Serial)<<8|uint64(n.Kind))), wire.IdentifierSize)
	event := func(kind string) server.TypedEvent {
		return server.TypedEvent{Type: kind, ID: id, Time: time.Unix(0, n.Time).UTC()}
	}
	var advisory any
	switch n.Kind {
	case machine.EventStreamCreated, machine.EventStreamUpdated, machine.EventStreamDeleted:
		advisory = server.JSStreamActionAdvisory{
			TypedEvent: event(server.JSStreamActionAdvisoryType), Stream: n.Stream, Action: actionOf(n.Kind), Domain: ad.Domain,
		}
	case machine.EventConsumerCreated, machine.EventConsumerDeleted:
		advisory = server.JSConsumerActionAdvisory{
			TypedEvent: event(server.JSConsumerActionAdvisoryType), Stream: n.Stream, Consumer: n.Consumer, Action: actionOf(n.Kind), Domain: ad.Domain,
		}
	case machine.EventConsumerPaused:
		until, _ := time.Parse(time.RFC3339Nano, n.Text) // empty for no pause
		advisory = ad.pause(event(server.JSConsumerPauseAdvisoryType), n.Stream, n.Consumer, until)
	case machine.EventMaxDeliveries:
		advisory = server.JSConsumerDeliveryExceededAdvisory{
			TypedEvent: event(server.JSConsumerDeliveryExceededAdvisoryType), Stream: n.Stream, Consumer: n.Consumer,
			StreamSeq: n.Seq, Deliveries: n.Deliveries, Domain: ad.Domain,
		}
	case machine.EventTerminated:
		gone := wire.AckSubject{StreamSeq: n.Seq, ConsumerSeq: n.ConsumerSeq, Deliveries: n.Deliveries}
		advisory = ad.terminated(event(server.JSConsumerDeliveryTerminatedAdvisoryType), n.Stream, n.Consumer, &gone, "Unacknowledged message was deleted")
	case machine.EventAudit:
		if body, known := ad.audits[n.Number]; known {
			return body
		}
		subject, payload, _ := strings.Cut(n.Text, " ")
		advisory = ad.audit(event(server.JSAPIAuditType), subject, payload, outcomeOf(n))
	default:
		return nil
	}
	return ad.encode(n.Subject, advisory)
}

func actionOf(kind machine.EventKind) server.ActionAdvisoryType {
	switch kind {
	case machine.EventStreamCreated, machine.EventConsumerCreated:
		return server.CreateEvent
	case machine.EventStreamUpdated:
		return server.ModifyEvent
	}
	return server.DeleteEvent
}

// outcomeOf returns the part of a response that the notice of an audit has: whether the request failed.
func outcomeOf(n *machine.Notice) []byte {
	outcome := server.ApiResponse{Type: server.JSApiSystemResponseType}
	if n.Seq != 0 {
		outcome.Error = server.NewJSStreamGeneralError(errors.New("the request failed, and the reason was lost in a change of leader"))
	}
	body, _ := json.Marshal(&outcome)
	return body
}

// StoresAudit reports whether a stream stores the audit advisories of API requests.
func (ad *Advisor) StoresAudit() bool { return ad.Account.Match([]byte(server.JSAuditAdvisory)) != nil }

// AuditNotice is Audit for a request that has left the notice with that number. A nil response cancels
// the notice: the request continues with another command.
func (ad *Advisor) AuditNotice(number uint64, r *request.Request, response []byte) {
	var body []byte
	if response != nil {
		body = ad.encode(server.JSAuditAdvisory, ad.audit(ad.NewEvent(server.JSAPIAuditType), r.Subject, string(r.Payload), response))
	}
	if ad.Bus.Interest(server.JSAuditAdvisory) {
		ad.send(server.JSAuditAdvisory, body)
	}
	if number != 0 && ad.auditBytes+len(body) <= maxAuditBytes {
		ad.audits[number] = body
		ad.auditBytes += len(body)
	}
}

// maxAuditBytes bounds the audit advisories that wait for their turn with their whole response.
const maxAuditBytes = 16 << 20

// Trim forgets the audit advisories whose notices are settled.
func (ad *Advisor) Trim() {
	waiting := ad.Account.Outbox().After(0)
	for number, body := range ad.audits { // the order of the map has no effect
		if len(waiting) == 0 || number < waiting[0].Number {
			ad.auditBytes -= len(body)
			delete(ad.audits, number)
		}
	}
}
