package machine

import (
	"holdfast/node/machine/internal/admission"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/msgindex"
	"holdfast/node/machine/internal/pubheader"
	"holdfast/node/machine/internal/schema"
	"holdfast/protocol"
)

// An atomic batch (ADR-50) is stored completely or not at all. Its publishes and their preconditions
// fill the slots after an OpAtomic in one entry. The machine first checks all of them, each as if the
// earlier ones were stored, and then stores them. If one is rejected, every publish gets that result,
// which names the stream that has rejected it.

// AtomicGroupKey is the key in a stream's metadata whose value names its atomic group.
const AtomicGroupKey = schema.MetadataAtomicGroup

// AtomicGroup returns the name of the stream's atomic group, or "" for none. Above protocol.BaseLevel,
// one atomic batch may have messages for all streams of an account that share a group.
func (s *Stream) AtomicGroup() string { return admission.AtomicGroup(s.config) }

// atomicBatch is the result of checking the atomic batch that is being applied.
type atomicBatch struct {
	slots int // remaining, including the current one
	admission.Verdict
	acked bool // the batch has acknowledged its job
}

// beginBatch applies an OpAtomic. It checks the batch's publishes, which follow in rest.
func (m *Machine) beginBatch(body *protocol.Reader, rest []byte, result *Result) {
	m.hasPrecondition = false
	hasJob := m.job.set
	m.job.set = false
	inc, slots := command.ReadIncarnation(body), int(min(body.Uint32(), MaxSlots+1))
	if body.Failed() || m.batch != nil || m.run.left > 0 || slots > MaxSlots {
		body.Fail()
		return
	}
	batch := admission.AtomicCommand{Stream: inc, Slot: m.slot, Slots: slots, Rest: rest}
	m.batch = &atomicBatch{slots: slots + 1}
	if hasJob {
		m.batch.Err = m.checkJob()
	}
	if m.batch.Err == nil {
		m.batch.Verdict = admission.CheckAtomic(batch, m.Level(), &m.headers, m.checkerOf)
	}
	if hasJob && m.batch.Err == nil && !m.batch.Unmet {
		m.ackJob()
		m.batch.acked = true
	}
	result.Stream, result.Err, result.Unmet = m.byID[inc], m.batch.Err, m.batch.Unmet
}

// checkerOf returns the Checker of a stream, or nil if the stream is gone.
func (m *Machine) checkerOf(inc Incarnation) *admission.Checker {
	if s := m.byID[inc]; s != nil {
		return &s.admission
	}
	return nil
}

// publishOfBatch stores a message of a batch that was checked.
func (m *Machine) publishOfBatch(s *Stream, message *Message, h *pubheader.Headers, p *command.Precondition, r *msgindex.Record, result *Result) {
	if result.Err, result.Unmet = m.batch.Err, m.batch.Unmet; result.Err == nil && !result.Unmet {
		result.Seq = s.acceptPublished(message, h, p, r, true)
		result.Acked = m.batch.acked
	} else if refuser := m.byID[m.batch.Refuser]; refuser != nil {
		result.Stream = refuser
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
