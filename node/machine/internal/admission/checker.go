package admission

import (
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/internal/losscause"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/dedup"
	"holdfast/node/machine/internal/msgstore"
	"holdfast/node/machine/internal/msgttl"
	"holdfast/node/machine/internal/pubheader"
	"holdfast/node/machine/internal/quota"
	"holdfast/node/machine/internal/schedules"
	"holdfast/node/machine/internal/schema"
	"holdfast/node/machine/internal/wildcard"
	"holdfast/node/machine/internal/workbudget"
)

// Stream is the part of a stream's state that no component of a Checker holds.
type Stream interface {
	// Now returns the timestamp of the entry being applied, and Entry its log index.
	Now() int64
	Entry() uint64
	// Level returns the cluster's level.
	Level() int
	// ConsumerCount returns the number of the stream's consumers.
	ConsumerCount() int
	// Unwanted reports whether an interest stream would discard a message with that subject.
	Unwanted(subject []byte) bool
}

// Checker checks the publishes to one stream.
type Checker struct {
	config    *server.StreamConfig
	stream    Stream
	messages  *msgstore.Store
	ids       *dedup.Window
	schedules *schedules.Table
	quota     *quota.Account
	budget    *workbudget.Budget
	refusal   refusal // the last one
}

// New returns the Checker of a stream. The caller must call Configure before it uses the checker.
func New(stream Stream, messages *msgstore.Store, ids *dedup.Window, scheduled *schedules.Table, account *quota.Account, budget *workbudget.Budget) Checker {
	return Checker{stream: stream, messages: messages, ids: ids, schedules: scheduled, quota: account, budget: budget}
}

// Configure sets the stream's configuration.
func (c *Checker) Configure(config *server.StreamConfig) { c.config = config }

// maxFileMessage is the largest message, with its framing, that the NATS server's file store accepts.
const maxFileMessage = 32 << 20

// MaxSubject is the longest subject of a stored message, in bytes. It bounds the size of a checkpoint's
// page of subjects.
const MaxSubject = 32 << 10

// Check decides whether a client's or the leader's publish is stored. A sequence above 0 means that
// the publish duplicates that message. Batch is nil outside an atomic batch.
//
// The checks and their order are those of a clustered NATS server: processClusteredInboundMsg and
// checkMsgHeadersPreClusteredProposal, then processJetStreamMsg. Unlike there, they see the effect of
// every earlier message, including the earlier messages of the same atomic batch.
func (c *Checker) Check(message *command.Message, h *pubheader.Headers, p *command.Precondition, content uint32, batch *AtomicBatch) (uint64, *server.ApiError) {
	if c.config.Sealed {
		return 0, c.refuse(losscause.Sealed, server.NewJSStreamSealedError())
	}
	marker := p.Kind == command.PrefaceMarker // replaces a message, so even a full stream takes it
	if !marker {
		if err := c.CheckUsage(message, content, batch); err != nil {
			return 0, err
		}
	}
	if limit := int(c.config.MaxMsgSize); limit >= 0 && len(message.Header)+len(message.Payload) > limit {
		return 0, c.refuse(losscause.MaxMsgSize, server.NewJSStreamMessageExceedsMaximumError())
	}
	if content>>1 > maxFileMessage/2 && c.config.Storage == server.FileStorage && c.messages.Size(len(message.Subject), content) > maxFileMessage {
		return 0, c.refuse(losscause.MaxMsgSize, server.NewJSStreamStoreFailedError(server.ErrMsgTooLarge))
	}
	if len(message.Header) > 0 {
		if seq, err := c.checkHeaders(message, h, p, batch); err != nil || seq > 0 {
			return seq, err
		}
	}
	if c.config.AllowMsgCounter && len(h.Increment) == 0 {
		return 0, c.refuse(losscause.Headers, server.NewJSMessageIncrMissingError())
	}
	if p.Kind == command.PrefaceBroken {
		return 0, server.NewJSMessageCounterBrokenError()
	}
	if len(message.Header) > 0 {
		if err := c.checkExpected(message, h, batch); err != nil {
			return 0, err
		}
		if err := c.checkSchedule(message, h, p); err != nil {
			return 0, c.refuse(losscause.Headers, err)
		}
		if err := c.checkSchedulePurge(message, h, p, batch); err != nil {
			return 0, err
		}
		if err := c.CheckRollup(message, h, p, batch); err != nil {
			return 0, c.refuse(losscause.Headers, err)
		}
	}
	if batch != nil {
		batch.note(c, message, h, content)
	}
	if c.config.Discard == server.DiscardNew && !marker {
		if err := c.checkLimits(message, h, content, batch); err != nil {
			return 0, c.refuse(limitCauses[err], server.NewJSStreamStoreFailedError(err, server.Unless(err)))
		}
	}
	if len(h.ExpectedLastID) > 0 && string(h.ExpectedLastID) != c.ids.LastID() {
		return 0, server.NewJSStreamWrongLastMsgIDError(c.ids.LastID())
	}
	return 0, c.checkObject(message, batch)
}

// checkHeaders makes the checks up to the message ID. A sequence above 0 means a duplicate.
func (c *Checker) checkHeaders(message *command.Message, h *pubheader.Headers, p *command.Precondition, batch *AtomicBatch) (uint64, *server.ApiError) {
	if len(h.AtomicBatch) > 0 && batch == nil && !c.config.AllowAtomicPublish {
		return 0, c.refuse(losscause.Headers, server.NewJSAtomicPublishDisabledError())
	}
	if len(message.Header) > math.MaxUint16 {
		return 0, c.refuse(losscause.Headers, server.NewJSStreamHeaderExceedsMaximumError())
	}
	if len(h.Increment) > 0 {
		if err := c.checkIncrement(message, h, p); err != nil {
			return 0, c.refuse(losscause.Headers, err)
		}
	}
	if len(h.ExpectedStream) > 0 && string(h.ExpectedStream) != c.config.Name {
		return 0, server.NewJSStreamNotMatchError()
	}
	if len(h.TTL) > 0 && !p.FromLeader() {
		zero, ok := msgttl.Valid(h.TTL)
		if (!ok || !zero) && !c.config.AllowMsgTTL {
			return 0, c.refuse(losscause.Headers, server.NewJSMessageTTLDisabledError())
		}
		if !ok {
			return 0, c.refuse(losscause.Headers, server.NewJSMessageTTLInvalidError())
		}
	}
	if len(h.ID) > 0 {
		if seq, err := c.checkID(h, batch); err != nil || seq > 0 {
			return seq, err
		}
	}
	if len(h.Source) > 0 && !p.FromLeader() {
		return 0, c.refuse(losscause.Headers, server.NewJSMessageSourceHdrNotAllowedError())
	}
	return 0, nil
}

// CheckSourced decides whether a message from a source is stored. It does not repeat the checks that
// the origin made. A sequence above 0 means a duplicate. CheckSourced clears a rollup header that
// this stream does not allow.
func (c *Checker) CheckSourced(message *command.Message, h *pubheader.Headers, p *command.Precondition, content uint32) (uint64, *server.ApiError) {
	if c.config.Sealed {
		return 0, server.NewJSStreamSealedError()
	}
	if limit := int(c.config.MaxMsgSize); limit >= 0 && len(message.Header)+len(message.Payload) > limit {
		return 0, server.NewJSStreamMessageExceedsMaximumError()
	}
	if len(h.Increment) > 0 && !pubheader.ValidIncrement(h.Increment) {
		return 0, server.NewJSMessageIncrInvalidError()
	}
	if len(h.ID) > 0 {
		if seq, ok := c.ids.Find(h.ID, c.stream.Now()); ok {
			return seq, nil
		}
	}
	if c.config.AllowMsgCounter {
		switch {
		case len(h.Increment) == 0:
			return 0, server.NewJSMessageIncrMissingError()
		case p.Kind != command.PrefaceCounter:
			return 0, server.NewJSMessageCounterBrokenError()
		}
	}
	if len(h.Rollup) > 0 && c.CheckRollup(message, h, &command.NoPrecondition, nil) != nil {
		h.Rollup = nil // it was meant for the origin
	}
	if c.config.Discard == server.DiscardNew {
		if err := c.checkLimits(message, h, content, nil); err != nil {
			return 0, server.NewJSStreamStoreFailedError(err, server.Unless(err))
		}
	}
	return 0, nil
}

// CheckUsage checks the length of a message's subject, and that the account has space for the message
// after the earlier messages of its batch.
func (c *Checker) CheckUsage(message *command.Message, content uint32, batch *AtomicBatch) *server.ApiError {
	if n := len(message.Subject); n == 0 || n > MaxSubject {
		return server.NewJSStreamStoreFailedError(server.ErrBadSubject)
	}
	var pending *quota.Bytes
	if batch != nil {
		pending = &batch.pending
	}
	if !c.quota.HasSpace(c.config, c.messages.Size(len(message.Subject), content), pending) {
		return c.refuse(losscause.AccountLimit, server.NewJSAccountResourcesExceededError())
	}
	return nil
}

// checkIncrement checks the header of a counter (ADR-49). The leader has put the new value into the
// payload, and its base into the precondition. Without a precondition the payload is the client's.
func (c *Checker) checkIncrement(message *command.Message, h *pubheader.Headers, p *command.Precondition) *server.ApiError {
	switch {
	case !pubheader.ValidIncrement(h.Increment):
		return server.NewJSMessageIncrInvalidError()
	case p.FromLeader():
		return nil
	case !c.config.AllowMsgCounter:
		return server.NewJSMessageIncrDisabledError()
	case p.Kind != command.PrefaceCounter && len(message.Payload) > 0:
		return server.NewJSMessageIncrPayloadError()
	case p.Kind != command.PrefaceCounter && p.Kind != command.PrefaceBroken, len(h.Rollup) > 0, len(h.ExpectedStream) > 0, len(h.ExpectedLastID) > 0, len(h.ExpectedSubject) > 0, len(h.ExpectedLastSeq) > 0, len(h.ExpectedSubjectSeq) > 0:
		return server.NewJSMessageIncrInvalidError()
	}
	return nil
}

// admitExpected checks the sequences that the publisher expects.
func (c *Checker) checkExpected(message *command.Message, h *pubheader.Headers, batch *AtomicBatch) *server.ApiError {
	if len(h.ExpectedLastSeq) > 0 {
		if last := c.messages.LastSeq() + batch.count(); pubheader.ParseSequence(h.ExpectedLastSeq) != last {
			return server.NewJSStreamWrongLastSequenceError(last)
		} else if batch.count() > 0 {
			return server.NewJSStreamWrongLastSequenceConstantError()
		}
	}
	if len(h.ExpectedSubjectSeq) == 0 {
		if len(h.ExpectedSubject) > 0 {
			return server.NewJSStreamExpectedLastSeqPerSubjectInvalidError()
		}
		return nil
	}
	subject := message.Subject
	if len(h.ExpectedSubject) > 0 {
		subject = h.ExpectedSubject
	}
	if batch.has(subject) {
		return server.NewJSStreamWrongLastSequenceConstantError()
	}
	most := c.budget.LooksAllowed()
	last, looked := c.messages.LastMatching(string(subject), most)
	if c.budget.Looks -= looked; looked > most {
		return server.NewJSStreamStoreFailedError(errors.New("a sequence is expected of too many subjects: try again, or with fewer"))
	}
	if pubheader.ParseSequence(h.ExpectedSubjectSeq) != last {
		return server.NewJSStreamWrongLastSequenceError(last)
	}
	return nil
}

// CheckRollup checks the header Nats-Rollup.
func (c *Checker) CheckRollup(message *command.Message, h *pubheader.Headers, p *command.Precondition, batch *AtomicBatch) *server.ApiError {
	if len(h.Rollup) == 0 {
		return nil
	}
	if (!c.config.AllowRollup || c.config.DenyPurge) && !p.FromLeader() {
		return server.NewJSStreamRollupFailedError(errors.New("rollup not permitted"))
	}
	switch {
	case h.RollupOfSubject && batch.has(message.Subject):
		return server.NewJSStreamRollupFailedError(errors.New("batch rollup sub invalid"))
	case h.RollupOfSubject && !p.FromLeader() && !c.mayRollUp(string(message.Subject)):
		return server.NewJSStreamRollupFailedError(errors.New("the subject reads like a filter of too many messages: purge them, or try again"))
	case h.RollupOfSubject:
	case !strings.EqualFold(string(h.Rollup), schema.RollupAll):
		return server.NewJSStreamRollupFailedError(fmt.Errorf("rollup value invalid: %q", strings.ToLower(string(h.Rollup))))
	case batch.count() > 0:
		return server.NewJSStreamRollupFailedError(errors.New("batch rollup all invalid"))
	}
	return nil
}

// mayRollUp reports whether the entry can afford a rollup of the subject. A subject that looks like a
// filter must not match more messages than one entry may remove; the client has to purge those.
// Finding them takes time in a long stream, so only the first such rollup may exceed the budget.
func (c *Checker) mayRollUp(subject string) bool {
	if wildcard.IsLiteral(subject) {
		return true
	}
	messages, consumers := uint64(0), c.stream.ConsumerCount()
	most := c.budget.LooksAllowed()
	looked := c.messages.Subjects().EachCovered(subject, most, func(id uint32) { messages += uint64(c.messages.Subjects().Count(id)) })
	c.budget.Looks -= looked
	removal := messages * uint64(workbudget.Remove+consumers)
	work := removal + (c.messages.LastSeq()+1-c.messages.FirstSeq())/workbudget.RollupReach + uint64(consumers)
	if looked > most || removal > uint64(c.budget.Limit) || c.budget.Commands < c.budget.Limit && work > uint64(max(c.budget.Commands, 0)) {
		return false
	}
	c.budget.Commands -= int(min(work, 1<<30)) // far beyond any budget, and within a 32-bit int
	return true
}

// checkLimits rejects a message that does not fit into a stream with DiscardNew. The batch, if any,
// already includes the message.
//
// The rules are those of an unreplicated JetStream stream. A replicated one checks its limits before it knows
// what the message replaces, so a full bucket could not even delete a key. Older levels do the same.
func (c *Checker) checkLimits(message *command.Message, h *pubheader.Headers, content uint32, batch *AtomicBatch) error {
	countsRemovals := batch == nil && (c.config.Replicas <= 1 || c.stream.Level() >= feature.UniformLimits)
	if countsRemovals && c.stream.Unwanted(message.Subject) {
		return nil // it takes no space
	}
	size := c.messages.Size(len(message.Subject), content)
	msgs, bytes, same := c.messages.Count()+1, c.messages.Bytes()+size, uint64(1)
	if batch != nil {
		msgs, bytes, same = c.messages.Count()+batch.msgs, c.messages.Bytes()+batch.bytes, batch.subjects[string(message.Subject)].msgs
	}
	id, known := c.messages.Subjects().Lookup(message.Subject)
	if known {
		same += uint64(c.messages.Subjects().Count(id))
	}
	overSubject := c.config.MaxMsgsPer > 0 && same > uint64(c.config.MaxMsgsPer)
	refused := overSubject && c.config.DiscardNewPer && len(h.Rollup) == 0
	// As in fileStore.storeRawMsg, a message may replace the oldest one of its subject, however far the
	// stream is over its limits.
	replaces, fits := countsRemovals && overSubject && known && !refused, false
	if replaces {
		r, _ := c.messages.Index().Get(c.messages.FirstOfSubject(id))
		fits = c.messages.Size(len(message.Subject), r.Content) >= size
	}
	switch {
	case c.config.MaxMsgs > 0 && msgs > uint64(c.config.MaxMsgs) && !replaces:
		return server.ErrMaxMsgs
	case c.config.MaxBytes > 0 && bytes > uint64(c.config.MaxBytes) && !fits:
		return server.ErrMaxBytes
	case refused:
		return server.ErrMaxMsgsPerSubject
	}
	return nil
}
