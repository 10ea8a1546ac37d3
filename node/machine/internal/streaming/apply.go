package streaming

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/nanos"
	"holdfast/protocol"
)

// Outcome is the result of a command.
type Outcome struct {
	Refusal Refusal
	Err     *server.ApiError    // of creating or updating a stream
	Stream  command.Incarnation // that an open command found or created
	Serial  uint64              // of a new client or subscription
	Due     int64               // see Deliver
	Acks    uint64              // of messages that were pending
}

// Deliveries are those of one entry.
type Deliveries struct {
	List  []Delivery
	bytes int
}

// Reset empties the list and keeps its memory.
func (d *Deliveries) Reset() { *d = Deliveries{List: d.List[:0]} }

// Apply applies a command whose account has been read. It fails the reader if the body is malformed.
func (r *Registry) Apply(clock Clock, op command.Opcode, body *protocol.Reader, out *Deliveries) (result Outcome) {
	switch op {
	case command.OpStanConnect:
		if request := command.ReadStanConnect(body); !body.Failed() {
			result.Serial, result.Refusal = r.Connect(clock, &request)
		}
	case command.OpStanClose:
		if id, serial := command.ReadText(body), body.Uvarint(); !body.Failed() {
			result.Refusal = r.Close(clock, id, serial)
		}
	case command.OpStanPing:
		if r.Connection(body.Bytes(body.Uvarint())) == nil {
			result.Refusal = UnknownClient
		}
	case command.OpStanPresence:
		if id, serial, absent := command.ReadText(body), body.Uvarint(), body.Byte() != 0; !body.Failed() {
			result.Refusal = r.SetPresence(clock, id, serial, absent)
		}
	case command.OpStanOpen:
		if request, config := command.ReadStanChannel(body), body.Bytes(uint64(len(body.Rest))); !body.Failed() {
			r.open(clock, &request, config, &result)
		}
	case command.OpStanLimit:
		if c, limits := r.namedChannel(body, &result), command.ReadStanLimits(body); c != nil && !body.Failed() {
			result.Err = r.limit(c, limits)
		}
	case command.OpStanExpire:
		if c, idle := r.namedChannel(body, &result), command.ReadCount(body); c != nil && !body.Failed() {
			r.expire(c, clock.Now-idle)
		}
	case command.OpStanSubscribe:
		if request := command.ReadStanSubscribe(body); !body.Failed() {
			result.Serial, result.Refusal = r.Subscribe(clock, &request)
		}
	case command.OpStanLeave:
		if request := command.ReadStanLeave(body); !body.Failed() {
			result.Refusal = r.Leave(clock, &request)
		}
	case command.OpStanAcks:
		result.Acks = r.acks(body)
	case command.OpStanDeliver:
		if c, budget := r.namedChannel(body, &result), command.ReadStanBudget(body); c != nil && !body.Failed() {
			result.Due = r.deliverInto(out, clock, c, budget)
		}
	case command.OpStanResend:
		if since := body.Uvarint(); !body.Failed() {
			r.Resend(clock, int64(min(since, nanos.Max)))
		}
	case command.OpStanImport:
		if request := command.ReadStanImport(body); !body.Failed() {
			result.Refusal = r.Import(clock, &request)
		}
	}
	return result
}

func (r *Registry) namedChannel(body *protocol.Reader, result *Outcome) *Channel {
	c := r.Channel(body.Bytes(body.Uvarint()))
	if c == nil {
		result.Refusal = UnknownChannel
	}
	return c
}

func (r *Registry) acks(body *protocol.Reader) (pending uint64) {
	var ack command.StanAck
	var from *Subscription
	for len(body.Rest) > 0 {
		if ack = command.ReadStanAck(body, ack); body.Failed() {
			break
		}
		if from == nil || from.Serial != ack.Serial {
			from = r.subscriptions[ack.Serial]
		}
		if from != nil && r.Ack(from, ack.Seq) {
			pending++
		}
	}
	return pending
}

// maxDeliveredBytes is the size of an entry's deliveries from which its further deliver commands wait
// for the next entry. Each command delivers at least one message, which may be large.
const maxDeliveredBytes = 16 << 20

func (r *Registry) deliverInto(out *Deliveries, clock Clock, c *Channel, budget command.StanBudget) (due int64) {
	if out.bytes > maxDeliveredBytes {
		return clock.Now
	}
	before := len(out.List)
	out.List, due = r.Deliver(clock, c, budget, out.List)
	for i := before; i < len(out.List); i++ {
		out.bytes += int(out.List[i].Size)
	}
	return due
}
