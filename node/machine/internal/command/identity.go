package command

// The opcodes about the identities of streams, each with the fields of its body.
const (
	OpAdoptOrigin    Opcode = 128 // incarnation of the mirror, identity
	OpResumeConsumer Opcode = 129 // incarnation, sequence
)

// AdoptOrigin records the identity of the stream that a mirror copies.
func (b *Batch) AdoptOrigin(mirror Incarnation, identity string) int {
	return b.add(OpAdoptOrigin, append(mirror.append(nil), identity...))
}

// ResumeConsumer resets a consumer whose receiver has all messages below seq. These count as
// acknowledged. The result is that of ResetConsumer.
func (b *Batch) ResumeConsumer(consumer Incarnation, seq uint64) int {
	return b.add(OpResumeConsumer, fields(consumer.append(nil)).number(seq))
}
