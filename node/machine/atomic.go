package machine

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/admission"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/msgindex"
	"holdfast/node/machine/internal/pubheader"
	"holdfast/protocol"
)

// An atomic batch (ADR-50) is stored completely or not at all. Its publishes and their preconditions
// fill the slots after an OpAtomic in one entry. The machine first checks all of them, each as if the
// earlier ones were stored, and then stores them. If one is rejected, every publish gets that result.

// atomicBatch is the result of checking the atomic batch that is being applied.
type atomicBatch struct {
	slots int              // remaining, including the current one
	err   *server.ApiError // the reason for rejecting the batch
	unmet bool             // a precondition does not hold
}

// beginBatch applies an OpAtomic. It checks the batch's publishes, which follow in rest.
func (m *Machine) beginBatch(body *protocol.Reader, rest []byte, result *Result) {
	m.hasPrecondition = false
	inc, slots := command.ReadIncarnation(body), int(min(body.Uint32(), MaxSlots+1))
	if body.Failed() || m.batch != nil || m.run.left > 0 || slots > MaxSlots {
		body.Fail()
		return
	}
	s := m.byID[inc]
	m.batch = &atomicBatch{slots: slots + 1}
	if s == nil {
		m.batch.err = server.NewJSStreamNotFoundError()
	}
	check := admission.NewAtomicBatch()
	var p command.Precondition
	r := protocol.Reader{Rest: rest}
	for i := range int(slots) {
		op := command.Opcode(r.Byte())
		next := protocol.Reader{Rest: r.Bytes(r.Uvarint())}
		switch op {
		case command.OpPrecondition:
			p = command.ReadPrecondition(&next)
		case command.OpPublish, command.OpPublishHeader:
			if command.ReadIncarnation(&next) != inc {
				next.Fail()
			}
			message := command.ReadContent(&next, op)
			if s != nil && !next.Failed() && m.batch.err == nil && !m.batch.unmet {
				m.batch.unmet, m.batch.err = s.admission.CheckAtomic(check, m.slot+1+i, &message, m.readHeaders(&message), &p, command.ContentOf(&message, op))
			}
			p = command.Precondition{}
		default:
			next.Fail()
		}
		if r.Failed() || next.Failed() {
			m.batch.err = server.NewJSBadRequestError()
			break
		}
	}
	result.Stream, result.Err, result.Unmet = s, m.batch.err, m.batch.unmet
}

// publishOfBatch stores a message of a batch that was checked.
func (m *Machine) publishOfBatch(s *Stream, message *Message, h *pubheader.Headers, p *command.Precondition, r *msgindex.Record, result *Result) {
	if result.Err, result.Unmet = m.batch.err, m.batch.unmet; result.Err == nil && !result.Unmet {
		result.Seq = s.accept(message, h, p, r)
	}
}

// passSlot counts a finished slot of the current atomic batch, if there is one.
func (m *Machine) passSlot() {
	if m.batch == nil {
		return
	}
	if m.batch.slots--; m.batch.slots == 0 {
		m.batch = nil
	}
}
