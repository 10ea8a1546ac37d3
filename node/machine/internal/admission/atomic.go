package admission

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/pubheader"
	"holdfast/node/machine/internal/quota"
	"holdfast/node/machine/internal/schema"
)

// AtomicBatch describes the checked messages that an atomic batch (ADR-50) has for one stream. Each
// further message is checked as if they were stored. A nil *AtomicBatch has no messages.
type AtomicBatch struct {
	msgs, bytes uint64
	slot        int // of the message being checked
	subjects    map[string]batchSubject
	ids         map[string]bool
	pending     quota.Bytes // of the checked messages for all streams
}

// batchSubject describes the messages of one subject in a batch.
type batchSubject struct {
	msgs, last uint64 // their number, and the sequence that the last one will get
	slot       int    // of the last message
	schedule   bool   // the last message is a schedule
}

// CheckAlone is Check for a publish that is part of no batch.
//
// A leader proposes a message of an atomic batch alone if the stream does not allow such batches, and
// expects a refusal. But an update that is ahead in the log may allow them. The base level then stores
// the message without the rest of its batch.
func (c *Checker) CheckAlone(message *command.Message, h *pubheader.Headers, p *command.Precondition, content uint32) (uint64, *server.ApiError) {
	if len(h.AtomicBatch) > 0 && c.config.AllowAtomicPublish && !p.FromLeader() && c.stream.Level() >= feature.AtomicGroups {
		return 0, server.NewJSAtomicPublishIncompleteBatchError()
	}
	return c.Check(message, h, p, content, nil)
}

// checkAtomic checks the next message of an atomic batch, which is in the given slot of the entry.
// Unmet reports that its precondition does not hold.
func (c *Checker) checkAtomic(batch *AtomicBatch, slot int, message *command.Message, h *pubheader.Headers, p *command.Precondition, content uint32) (unmet bool, err *server.ApiError) {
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
func (b *AtomicBatch) note(c *Checker, message *command.Message, h *pubheader.Headers, content uint32) {
	size := c.messages.Size(len(message.Subject), content)
	b.msgs++
	b.bytes += size
	*b.pending.Counter(c.config) += size
	subject := b.subjects[string(message.Subject)]
	subject.msgs++
	subject.last, subject.slot = c.messages.LastSeq()+b.msgs, b.slot
	subject.schedule = len(h.Schedule) > 0
	b.subjects[string(message.Subject)] = subject
}
