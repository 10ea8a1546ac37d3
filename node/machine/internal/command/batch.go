package command

import (
	"encoding/binary"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/schema"
	"holdfast/protocol"
)

// MaxSlots is how many commands one batch holds.
const MaxSlots = 65_535

// maxKept bounds the buffer that a Batch keeps for the next entry. A single message or an atomic
// batch can be many times as large as a usual entry.
const maxKept = 4 << 20

// Batch builds the data of a log entry: a timestamp and commands. Apply accepts every entry that a
// Batch builds, and reports a meaningless command as an error in that command's Result.
//
// A method that adds a command returns the command's slot, which is the index of its Result in
// Results.Slots. It returns -1 if the batch has MaxSlots commands already. A batch without commands
// is a tick, which only advances the time. Call Reset before the first use. A Batch reuses its buffer.
type Batch struct {
	data    []byte
	slots   int
	account string

	atomicAt, atomicSlots int // offset and slot at which the open atomic batch begins
	run                   runBuilder
	senders               senderRun
	footprint             Footprint
	publishes             int       // commands that Publish has added
	move                  MovedFrom // of the message that Move added last
	body                  []byte    // of the command being built
}

// SetAccount sets the account for the following commands that name one. Reset does not clear it.
func (b *Batch) SetAccount(name string) { b.account = name }

// Reset empties the batch and sets its timestamp, in nanoseconds since 1970. The batch has the
// version of protocol.BaseLevel; a member writes the cluster's level there when it proposes the batch.
func (b *Batch) Reset(timestamp int64) {
	if cap(b.data) > maxKept {
		b.data = nil
	}
	b.data = append(b.data[:0], protocol.BaseLevel)
	b.data = binary.LittleEndian.AppendUint64(b.data, uint64(timestamp))
	b.slots = 0
	b.run.slot = -1
	b.senders = senderRun{}
	b.footprint = Footprint{}
}

// SetStamp replaces the timestamp that Reset set. It is for a caller that learns the time of a
// batch only when it proposes the batch.
func (b *Batch) SetStamp(timestamp int64) {
	binary.LittleEndian.PutUint64(b.data[1:], uint64(timestamp))
}

// Len is the number of bytes of the entry's data so far.
func (b *Batch) Len() int { return len(b.data) }

// Slots is the number of commands so far.
func (b *Batch) Slots() int { return b.slots }

// Bytes is the entry's data. It is valid until the next Reset.
func (b *Batch) Bytes() []byte { return b.data }

// Publish stores a message in a stream. Header is the NATS header block, or
// empty. The bytes are copied.
func (b *Batch) Publish(stream Incarnation, subject, header, payload []byte) int {
	if b.slots >= MaxSlots {
		return -1
	}
	op, size := OpPublish, len(payload)
	if len(header) > 0 {
		op, size = OpPublishHeader, size+HeaderLengthSize+len(header)
	}
	size += stream.encodedLen() + uvarintLen(uint64(len(subject))) + len(subject)
	b.data = append(b.data, byte(op))
	b.data = binary.AppendUvarint(b.data, uint64(size))
	b.data = stream.append(b.data)
	b.data = binary.AppendUvarint(b.data, uint64(len(subject)))
	b.data = append(b.data, subject...)
	if op == OpPublishHeader {
		b.data = binary.LittleEndian.AppendUint32(b.data, uint32(len(header)))
		b.data = append(b.data, header...)
	}
	b.data = append(b.data, payload...)
	b.footprint.notePublish(stream)
	b.publishes++
	b.slots++
	return b.slots - 1
}

// CreateStream creates a stream in the batch's account. If a stream with that name and an equal
// configuration exists, the result names that stream and Result.Created is false.
func (b *Batch) CreateStream(config *server.StreamConfig) int {
	return b.add(OpCreateStream, append(protocol.AppendText(nil, b.account), EncodeJSON(config)...))
}

// UpdateStream replaces the configuration of the stream of that name.
func (b *Batch) UpdateStream(config *server.StreamConfig) int {
	return b.add(OpUpdateStream, append(protocol.AppendText(nil, b.account), EncodeJSON(config)...))
}

// DeleteStream deletes a stream with its consumers and messages.
func (b *Batch) DeleteStream(stream Incarnation) int {
	return b.add(OpDeleteStream, stream.append(nil))
}

// PurgeStream removes messages as the request says. Result.Seq is their number.
func (b *Batch) PurgeStream(stream Incarnation, request server.JSApiStreamPurgeRequest) int {
	return b.add(OpPurgeStream, append(stream.append(nil), EncodeJSON(&request)...))
}

// PurgeStep removes the oldest messages that the request selects, at most limit of them. The
// request may set both Sequence and Keep. Result.Seq is the number of removed messages; if it
// equals limit, more may be left. Result.Last is the stream's last sequence, with which the next
// step can spare messages that were stored in between.
func (b *Batch) PurgeStep(stream Incarnation, limit uint64, request server.JSApiStreamPurgeRequest) int {
	body := binary.AppendUvarint(stream.append(nil), limit)
	return b.add(OpPurgeStep, append(body, EncodeJSON(&request)...))
}

// DeleteMessage removes one message. Its bytes leave the log together with the entry that holds
// them. The erase flag has an effect from feature.Erasures on.
func (b *Batch) DeleteMessage(stream Incarnation, seq uint64, erase bool) int {
	return b.add(OpDeleteMessage, AppendFlag(binary.AppendUvarint(stream.append(nil), seq), erase))
}

// End removes expired messages from a stream that leaves delete markers. It ignores messages that
// have not expired by the timestamp of the entry.
func (b *Batch) End(stream Incarnation, seqs []uint64) int {
	body := stream.append(nil)
	for _, seq := range seqs {
		body = binary.AppendUvarint(body, seq)
	}
	return b.add(OpEnd, body)
}

// CreateConsumer creates or updates a consumer, as action says. The configuration must have a name:
// the front end chooses the name of an ephemeral consumer.
func (b *Batch) CreateConsumer(stream Incarnation, config *server.ConsumerConfig, action server.ConsumerAction) int {
	body := binary.AppendUvarint(stream.append(nil), schema.ActionCode(action))
	return b.add(OpCreateConsumer, append(body, EncodeJSON(config)...))
}

// DeleteConsumer deletes a consumer.
func (b *Batch) DeleteConsumer(consumer Incarnation) int {
	return b.add(OpDeleteConsumer, consumer.append(nil))
}

// PauseConsumer sets the time before which a consumer delivers nothing; the zero
// time ends the pause.
func (b *Batch) PauseConsumer(consumer Incarnation, until time.Time) int {
	request := EncodeJSON(&server.JSApiConsumerPauseRequest{PauseUntil: until.UTC()})
	return b.add(OpPauseConsumer, append(consumer.append(nil), request...))
}

// ResetConsumer makes a consumer forget its deliveries and continue at seq. If seq is 0, the
// consumer continues after its ack floor.
func (b *Batch) ResetConsumer(consumer Incarnation, seq uint64) int {
	return b.add(OpResetConsumer, binary.AppendUvarint(consumer.append(nil), seq))
}

// Deliver delivers the next messages of a consumer: at most maxMessages and, unless maxBytes is 0,
// at most maxBytes of subjects, headers and payloads. The first message is delivered even if it is
// larger, so the front end must check before proposing that the request can take it.
//
// Deliver also gives up messages that reached MaxDeliver and whose last ack wait is over
// (EventMaxDeliveries), up to 20,000 in one entry. With maxMessages 0 it does only that.
func (b *Batch) Deliver(consumer Incarnation, maxMessages int, maxBytes int64) int {
	return b.deliver(OpDeliver, consumer, maxMessages, maxBytes)
}

// DeliverNew is Deliver without the redeliveries, which stay due. It needs cluster level 5.
func (b *Batch) DeliverNew(consumer Incarnation, maxMessages int, maxBytes int64) int {
	return b.deliver(OpDeliverNew, consumer, maxMessages, maxBytes)
}

func (b *Batch) deliver(op Opcode, consumer Incarnation, maxMessages int, maxBytes int64) int {
	body := binary.AppendUvarint(consumer.append(nil), uint64(max(maxMessages, 0)))
	return b.add(op, binary.AppendUvarint(body, uint64(max(maxBytes, 0))))
}

// Acks applies responses to deliveries of one consumer, in order. They share one slot.
func (b *Batch) Acks(consumer Incarnation, acks []Ack) int {
	b.body = appendAcks(b.body[:0], consumer, acks)
	return b.add(OpAcks, b.body)
}

// AccountLimits says how much an account may use.
type AccountLimits struct {
	// MaxMemory and MaxStore are unlimited below 0, the other limits at or below 0.
	// MaxAckPending has no effect here: see Limits.
	server.JetStreamAccountLimits
	// DefaultMaxConsumers limits the consumers of a stream if neither the stream nor the
	// account sets a limit. It is unlimited at or below 0.
	DefaultMaxConsumers int `json:"default_max_consumers"`
	// Tiers take the place of JetStreamAccountLimits, unless they are zero.
	Tiers schema.Tiers `json:"tiers,omitzero"`
}

// LimitAccount sets the limits of the batch's account.
func (b *Batch) LimitAccount(limits *AccountLimits) int {
	return b.add(OpLimitAccount, append(protocol.AppendText(nil, b.account), EncodeJSON(limits)...))
}

// BeginAtomic begins an atomic batch: the publishes from here to EndAtomic are all stored, or none
// is. There must be at least one, and the first must go to the given stream. At protocol.BaseLevel all
// must go there. Above it, the others may go to any stream of the same atomic group.
func (b *Batch) BeginAtomic(stream Incarnation) int {
	slot := b.add(OpAtomic, binary.LittleEndian.AppendUint32(stream.append(nil), 0))
	b.atomicAt, b.atomicSlots = len(b.data), b.slots
	if slot < 0 {
		b.atomicAt = 0
	}
	return slot
}

// EndAtomic ends the atomic batch that BeginAtomic began.
func (b *Batch) EndAtomic() {
	if b.atomicAt > 0 {
		binary.LittleEndian.PutUint32(b.data[b.atomicAt-4:], uint32(b.slots-b.atomicSlots))
	}
}

func (b *Batch) add(op Opcode, body []byte) int {
	if b.slots >= MaxSlots {
		return -1
	}
	b.data = append(b.data, byte(op))
	b.data = binary.AppendUvarint(b.data, uint64(len(body)))
	b.data = append(b.data, body...)
	b.footprint.note(op)
	b.slots++
	return b.slots - 1
}
