package command

import (
	"encoding/binary"

	"holdfast/protocol"
)

// The opcodes of dead letters, each with the fields of its body. They need cluster level 3.
const (
	OpTerminate   Opcode = 120 // reason, and then the body of an OpAcks; the reason is that of the last ack
	OpDeadLetter  Opcode = 121 // incarnation of the consumer, sequence; applies to the publish in the next slot
	OpHoldLetters Opcode = 122 // incarnation of the consumer, obstacle
)

// PrefaceDeadLetter is the precondition that an OpDeadLetter declares: the publish is the copy of
// message B of consumer A. It holds while that letter waits. No OpPrecondition has this kind.
const PrefaceDeadLetter PrefaceKind = 120

// Terminate is Acks for a list that ends with an AckTerm, for which the client gave a reason. It needs
// cluster level 3.
func (b *Batch) Terminate(consumer Incarnation, acks []Ack, reason string) int {
	return b.add(OpTerminate, appendAcks(protocol.AppendText(nil, reason), consumer, acks))
}

// DeadLetter declares that the publish which the caller must add next is the copy of a message that the
// consumer has given up. If that letter no longer waits, the publish does nothing (Result.Unmet). If the
// copy is stored, the message counts as acknowledged. It needs cluster level 3.
func (b *Batch) DeadLetter(consumer Incarnation, seq uint64) int {
	return b.add(OpDeadLetter, binary.AppendUvarint(consumer.append(nil), seq))
}

// HoldLetters records why the consumer's dead letters cannot be stored, or with "" that they can. It
// needs cluster level 3.
func (b *Batch) HoldLetters(consumer Incarnation, obstacle string) int {
	return b.add(OpHoldLetters, append(consumer.append(nil), obstacle...))
}
