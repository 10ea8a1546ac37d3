package command

import (
	"encoding/binary"

	"holdfast/protocol"
)

// The opcodes with which a mirror follows the deletes of its origin, each with the fields of its body.
const (
	OpDropMessages  Opcode = 132 // incarnation of the mirror, Drops
	OpNumberNotices Opcode = 133 // incarnation of the consumer, count
)

// Drop names a message that a mirror's origin no longer has.
type Drop struct {
	Seq uint64
	// Announce asks for an event if the message's subject has no message left afterwards.
	Announce bool
}

// DropMessages removes messages from a mirror. Their sequences ascend. If the entry cannot remove all,
// Result.Seq is the sequence of the next one to remove. Otherwise it is 0.
func (b *Batch) DropMessages(stream Incarnation, drops []Drop) int {
	body, previous := stream.append(nil), uint64(0)
	for _, d := range drops {
		body = AppendFlag(binary.AppendUvarint(body, d.Seq-previous), d.Announce)
		previous = d.Seq
	}
	return b.add(OpDropMessages, body)
}

// ReadDrops decodes the part of an OpDropMessages that follows the incarnation.
func ReadDrops(r *protocol.Reader) (drops []Drop) {
	for seq := uint64(0); len(r.Rest) > 0 && !r.Failed(); {
		seq += r.Uvarint()
		drops = append(drops, Drop{Seq: seq, Announce: r.Byte() == 1})
	}
	return drops
}

// NumberNotices gives consumer sequences to so many deliveries that have no stored message. The consumer has no
// acks. Result.Seq is the first of these sequences.
func (b *Batch) NumberNotices(consumer Incarnation, count int) int {
	return b.add(OpNumberNotices, binary.AppendUvarint(consumer.append(nil), uint64(count)))
}
