package command

import (
	"encoding/binary"

	"holdfast/protocol"
)

// The opcodes about a stream's ledger, each with the fields of its body. They need cluster level 7.
const (
	OpRemoveInactive Opcode = 160 // incarnation of the consumer
	OpCountRefusals  Opcode = 161 // incarnation of the stream, four counts
	OpClearLossesOf  Opcode = 162 // incarnation of the stream, log index, name of the consumer
	OpNoteSmallPull  Opcode = 163 // incarnation of the consumer, bytes
)

// Refusals counts the messages that a leader has refused before they reached the log, by what was lacking.
type Refusals struct{ NoSpace, NoMemory, Overload, Rights uint64 }

// RemoveInactive is DeleteConsumer for a consumer that has reached its inactive threshold. Its open messages count as lost.
func (b *Batch) RemoveInactive(consumer Incarnation) int {
	return b.add(OpRemoveInactive, consumer.append(nil))
}

// CountRefusals adds refusals to a stream's ledger.
func (b *Batch) CountRefusals(stream Incarnation, r Refusals) int {
	return b.add(OpCountRefusals, fields(stream.append(nil)).number(r.NoSpace).number(r.NoMemory).number(r.Overload).number(r.Rights))
}

// ClearLossesOf is ClearLosses for one present or former consumer. The name "" stands for the stream's own losses
// and refusals.
func (b *Batch) ClearLossesOf(stream Incarnation, consumer string, index uint64) int {
	return b.add(OpClearLossesOf, protocol.AppendText(binary.AppendUvarint(stream.append(nil), index), consumer))
}

// NoteSmallPull tells all members that the consumer's next message exceeds a pull request for so many bytes. It
// changes no replicated state.
func (b *Batch) NoteSmallPull(consumer Incarnation, maxBytes int) int {
	return b.add(OpNoteSmallPull, binary.AppendUvarint(consumer.append(nil), uint64(maxBytes)))
}
