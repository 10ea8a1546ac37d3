package command

import "holdfast/protocol"

// The opcodes about the identities of streams, each with the fields of its body.
const (
	OpAdoptOrigin    Opcode = 128 // incarnation of the mirror, identity
	OpResumeConsumer Opcode = 129 // incarnation, sequence
	OpNoteBranch     Opcode = 131 // incarnation of the consumer, Branch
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

// Branch records that a consumer's receiver had copied another history under the identity From. The receiver
// was told the identity To, and continued after the sequence Shared.
type Branch struct {
	From, To string
	Shared   uint64
}

// Append encodes the branch.
func (b *Branch) Append(dst []byte) []byte { return fields(dst).texts(b.From, b.To).number(b.Shared) }

// ReadBranch decodes the result of Append.
func ReadBranch(r *protocol.Reader) Branch {
	return Branch{From: string(r.Bytes(r.Uvarint())), To: string(r.Bytes(r.Uvarint())), Shared: r.Uvarint()}
}

// NoteBranch replaces the branch of a consumer.
func (b *Batch) NoteBranch(consumer Incarnation, branch Branch) int {
	return b.add(OpNoteBranch, branch.Append(consumer.append(nil)))
}
