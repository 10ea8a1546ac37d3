package command

import (
	"encoding/binary"

	"holdfast/protocol"
)

// The opcodes of the outbox, each with the fields of its body.
const (
	OpSettleNotices Opcode = 64 // account, first number, last number
	OpAudit         Opcode = 65 // account, subject, request; applies to the previous slot
)

// SettleNotices removes the notices with the numbers from first to last from the account's outbox.
// The caller puts it into the same batch as the messages that it made of them.
func (b *Batch) SettleNotices(first, last uint64) int {
	body := binary.AppendUvarint(protocol.AppendText(nil, b.account), first)
	return b.add(OpSettleNotices, binary.AppendUvarint(body, last))
}

// Audit adds a notice of the API request that caused the previous command. Result.Seq is the number
// of the notice, or 0 if no stream stores it.
func (b *Batch) Audit(subject string, request []byte) int {
	return b.add(OpAudit, append(protocol.AppendText(protocol.AppendText(nil, b.account), subject), request...))
}
