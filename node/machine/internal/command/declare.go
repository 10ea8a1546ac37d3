package command

import (
	"cmp"
	"encoding/binary"

	"holdfast/protocol"
)

// The opcodes about definitions, each with the fields of its body.
const (
	OpDeclare     Opcode = 135 // account, stream, consumer, eight bytes of digest
	OpDeclareNext Opcode = 136 // the same, and the flag allow_shrink; applies to the command in the next slot
)

// ObjectName names a stream or, with Consumer, one of its consumers.
type ObjectName struct{ Account, Stream, Consumer string }

// Compare orders names by account, stream and consumer.
func (n ObjectName) Compare(other ObjectName) int {
	return cmp.Or(cmp.Compare(n.Account, other.Account), cmp.Compare(n.Stream, other.Stream), cmp.Compare(n.Consumer, other.Consumer))
}

// Declaration says which definition of the members' files an object has got.
type Declaration struct {
	ObjectName
	Digest uint64 // of the definition; 0: the object is not declared
}

// AppendDeclaration encodes a declaration.
func AppendDeclaration(dst []byte, d Declaration) []byte {
	return binary.LittleEndian.AppendUint64(fields(dst).texts(d.Account, d.Stream, d.Consumer), d.Digest)
}

// ReadDeclaration decodes the result of AppendDeclaration.
func ReadDeclaration(r *protocol.Reader) Declaration {
	text := func() string { return string(r.Bytes(r.Uvarint())) }
	return Declaration{ObjectName{text(), text(), text()}, r.Uint64()}
}

// Declare records a declaration, and leaves its object as it is. It needs cluster level 4.
func (b *Batch) Declare(d Declaration) int { return b.add(OpDeclare, AppendDeclaration(nil, d)) }

// DeclareNext records a declaration if the next command, which creates or updates its object, succeeds.
// Without allowShrink, an update that would remove stored messages fails. It needs cluster level 4.
func (b *Batch) DeclareNext(d Declaration, allowShrink bool) int {
	return b.add(OpDeclareNext, AppendFlag(AppendDeclaration(nil, d), allowShrink))
}
