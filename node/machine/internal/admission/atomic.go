package admission

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/msgstore"
	"holdfast/node/machine/internal/pubheader"
	"holdfast/node/machine/internal/schema"
)

// AtomicBatch describes the messages of an atomic batch (ADR-50) that have been checked. Each further
// message is checked as if they were stored. A nil *AtomicBatch has no messages.
type AtomicBatch struct {
	msgs, bytes uint64
	slot        int // of the message being checked
	subjects    map[string]batchSubject
	ids         map[string]bool
}

// batchSubject describes the messages of one subject in a batch.
type batchSubject struct {
	msgs, last uint64 // their number, and the sequence that the last one will get
	slot       int    // of the last message
	schedule   bool   // the last message is a schedule
}

// NewAtomicBatch returns a batch without messages.
func NewAtomicBatch() *AtomicBatch { return &AtomicBatch{subjects: make(map[string]batchSubject)} }

// CheckAtomic checks the next message of an atomic batch, which is in the given slot of the entry.
// Unmet reports that its precondition does not hold.
func (c *Checker) CheckAtomic(batch *AtomicBatch, slot int, message *command.Message, h *pubheader.Headers, p *command.Precondition, content uint32) (unmet bool, err *server.ApiError) {
	batch.slot = slot
	switch {
	case !c.Holds(p, message, batch):
		return true, nil
	case !c.config.AllowAtomicPublish:
		return false, server.NewJSAtomicPublishDisabledError()
	case len(h.ExpectedLastID) > 0:
		return false, server.NewJSAtomicPublishUnsupportedHeaderBatchError(schema.HeaderExpectedLastMsgID)
	}
	_, err = c.Check(message, h, p, content, batch)
	return false, err
}

func (b *AtomicBatch) count() uint64 {
	if b == nil {
		return 0
	}
	return b.msgs
}

func (b *AtomicBatch) has(subject []byte) bool {
	if b == nil {
		return false
	}
	_, ok := b.subjects[string(subject)]
	return ok
}

// note adds a message to the batch.
func (b *AtomicBatch) note(messages *msgstore.Store, message *command.Message, h *pubheader.Headers, content uint32) {
	b.msgs++
	b.bytes += messages.Size(len(message.Subject), content)
	subject := b.subjects[string(message.Subject)]
	subject.msgs++
	subject.last, subject.slot = messages.LastSeq()+b.msgs, b.slot
	subject.schedule = len(h.Schedule) > 0
	b.subjects[string(message.Subject)] = subject
}
