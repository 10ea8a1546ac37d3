package command

import (
	"encoding/binary"
	"fmt"
	"math/bits"

	"holdfast/protocol"
)

// Incarnation identifies a stream or a consumer for all time. It is the log index of the creating
// entry, shifted left by 16, plus the slot of the creating command. Zero identifies nothing.
type Incarnation uint64

// NewIncarnation returns the incarnation that the command in a slot of an entry creates.
func NewIncarnation(index uint64, slot int) Incarnation {
	return Incarnation(index<<16 | uint64(slot))
}

// Index is the log index of the creating entry.
func (i Incarnation) Index() uint64 { return uint64(i) >> 16 }

// String prints index.slot.
func (i Incarnation) String() string { return fmt.Sprintf("%d.%d", i.Index(), uint64(i)&0xffff) }

// append encodes index and slot separately. The slot mostly takes one byte, and the index grows
// only with the age of the cluster.
func (i Incarnation) append(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, i.Index())
	return binary.AppendUvarint(dst, uint64(i)&0xffff)
}

func (i Incarnation) encodedLen() int {
	return uvarintLen(i.Index()) + uvarintLen(uint64(i)&0xffff)
}

// ReadIncarnation decodes an incarnation.
func ReadIncarnation(r *protocol.Reader) Incarnation {
	index, slot := r.Uvarint(), r.Uvarint()
	if index >= 1<<48 || slot >= 1<<16 {
		r.Fail()
		return 0
	}
	return Incarnation(index<<16 | slot)
}

// Version is the first byte of an entry's data. It versions the meaning of an entry as well as its
// bytes, because members of two releases apply the same log and must reach the same state.
//
// From version 2 on, it is the cluster level at which the entry was proposed, and the first entry of
// a higher version raises the level. Any change, however small, to what Apply does for an entry that
// can be in a log belongs to a level that no release has yet. Below that level, Apply must keep the
// old behaviour.
//
// Version 2 differs from version 1 in one check: whether the delivery prefix of an external
// source overlaps the subjects of a local one (wildcard.Collide, wildcard.CollideV1).
const (
	Version          = protocol.MaxLevel
	OldestVersion    = 1
	HeaderSize       = 9 // version and timestamp
	HeaderLengthSize = 4 // the length field before the header block of a message
)

// CheckBatch checks that data begins like a batch of a known version. This program then knows
// every command in it, because a new command needs a new version.
func CheckBatch(data []byte) error {
	if len(data) < HeaderSize {
		return fmt.Errorf("not a batch: %w", protocol.ErrMalformed)
	}
	if knownBatchVersion(data[0]) {
		return nil
	}
	return protocol.CheckVersion("the batch", data[0], Version)
}

func knownBatchVersion(version byte) bool {
	return OldestVersion <= version && version <= Version
}

// Opcode is the kind of a command.
type Opcode byte

// The opcodes, each with the fields of its body.
const (
	OpPublish        Opcode = 1  // incarnation, subject, payload
	OpPublishHeader  Opcode = 2  // incarnation, subject, four bytes of header length, header, payload
	OpCreateStream   Opcode = 3  // account, StreamConfig
	OpUpdateStream   Opcode = 4  // account, StreamConfig
	OpDeleteStream   Opcode = 5  // incarnation
	OpPurgeStream    Opcode = 6  // incarnation, JSApiStreamPurgeRequest
	OpDeleteMessage  Opcode = 7  // incarnation, sequence, erase flag
	OpCreateConsumer Opcode = 8  // incarnation of the stream, action, ConsumerConfig
	OpDeleteConsumer Opcode = 9  // incarnation
	OpDeliver        Opcode = 10 // incarnation, messages, bytes
	OpAcks           Opcode = 11 // incarnation, acks
	OpPauseConsumer  Opcode = 12 // incarnation, JSApiConsumerPauseRequest
	OpResetConsumer  Opcode = 13 // incarnation, sequence
	OpPrecondition   Opcode = 14 // kind, two numbers; applies to the publish in the next slot
	OpAtomic         Opcode = 15 // incarnation, four bytes: the number of following slots that form the atomic batch
	OpEnd            Opcode = 16 // incarnation, sequences of expired messages
	OpFast           Opcode = 17 // incarnation, flags, count, number of the first message, ID, and with RunBegins flow and reply; applies to the next publishes
	OpEndFast        Opcode = 18 // incarnation, ID
	OpPurgeStep      Opcode = 19 // incarnation, maximum number of messages, JSApiStreamPurgeRequest
	OpMove           Opcode = 20 // alone in its entry and without a length; see move.go
	OpLimitAccount   Opcode = 21 // account, AccountLimits
	OpDeliverNew     Opcode = 22 // like OpDeliver; from feature.KeyOrderTurns on
	OpReceipts       Opcode = 39 // for each receipt: origin, sequence, count, slot plus one
	OpOrigin         Opcode = 40 // incarnation, source, previous, sequence, timestamp, identity, pending; applies to the next publish
	OpSkipTo         Opcode = 41 // incarnation, sequence
	OpBeginIntake    Opcode = 42 // account, first sequence, StreamConfig
	OpTakeConsumer   Opcode = 43 // incarnation of the stream, ConsumerBackup
	OpEndIntake      Opcode = 44 // incarnation, last sequence
)

// Location says where the bytes of a message are in the log.
type Location struct {
	Index  uint64 // of the entry
	Offset uint32 // of the publish command in the entry's data
	Size   uint32 // of the whole command; DecodeMessage takes these bytes
}

// Stored describes a message of a stream, without its bytes.
type Stored struct {
	Seq   uint64
	Stamp int64 // nanoseconds since 1970; rises with Seq
	Location
}

// Message is a message as the log stores it. The slices alias the bytes that it was decoded from.
type Message struct {
	Stream  Incarnation
	Subject []byte
	Header  []byte // nil when the message has none
	Payload []byte
}

// DecodeMessage decodes the bytes at a Location, which are the whole publish command.
func DecodeMessage(raw []byte) (Message, error) {
	r := protocol.Reader{Rest: raw}
	op := Opcode(r.Byte())
	size := r.Uvarint()
	if (op != OpPublish && op != OpPublishHeader) || size != uint64(len(r.Rest)) {
		return Message{}, fmt.Errorf("decode message: %w", protocol.ErrMalformed)
	}
	stream := ReadIncarnation(&r)
	m := ReadContent(&r, op)
	m.Stream = stream
	return m, r.Done("message")
}

// ReadContent decodes the part of a publish command that follows the incarnation.
func ReadContent(r *protocol.Reader, op Opcode) Message {
	var m Message
	m.Subject = r.Bytes(r.Uvarint())
	if op == OpPublishHeader {
		m.Header = r.Bytes(uint64(r.Uint32()))
	}
	m.Payload = r.Bytes(uint64(len(r.Rest)))
	return m
}

// ContentOf returns the content word of a message, from which all its sizes follow. The lowest bit
// says whether the message has a header. The other bits are the length of the payload, the header
// and the header's length field.
func ContentOf(message *Message, op Opcode) uint32 {
	content := uint32(len(message.Payload)) << 1
	if op == OpPublishHeader {
		content += uint32(HeaderLengthSize+len(message.Header))<<1 | 1
	}
	return content
}

// PublishSize returns the length of the publish command that Batch encodes for a message.
func PublishSize(stream Incarnation, subjectLen int, content uint32) int {
	body := stream.encodedLen() + uvarintLen(uint64(subjectLen)) + subjectLen + int(content>>1)
	return 1 + uvarintLen(uint64(body)) + body
}

func uvarintLen(n uint64) int { return (bits.Len64(n|1) + 6) / 7 }
