package command

import (
	"encoding/binary"

	"holdfast/protocol"
)

// The opcodes about lost messages, each with the fields of its body.
const (
	OpLoseMessage Opcode = 115 // incarnation, sequence, log index
	OpLoseNotice  Opcode = 116 // account, number
	OpClearLosses Opcode = 117 // log index
)

// Reference is a part of the state that needs the bytes at a Location. It is either a message of a
// stream, or a notice in the outbox of an account.
type Reference struct {
	Stream  Incarnation // 0 for a notice
	Account string      // of a notice
	Number  uint64      // the sequence of the message, or the number of the notice
	Location
}

// Lose declares that no member has the bytes of a reference. It has no effect on a message that was
// removed or moved meanwhile. It needs cluster level 4.
func (b *Batch) Lose(r *Reference) int {
	if r.Stream == 0 {
		return b.add(OpLoseNotice, binary.AppendUvarint(protocol.AppendText(nil, r.Account), r.Number))
	}
	return b.add(OpLoseMessage, binary.AppendUvarint(binary.AppendUvarint(r.Stream.append(nil), r.Number), r.Index))
}

// ClearLosses clears the record of losses, unless it has a loss after the entry at index. It needs
// cluster level 4. From level 6 on, it also clears each cause of a consumer that has no later loss.
func (b *Batch) ClearLosses(index uint64) int {
	return b.add(OpClearLosses, binary.AppendUvarint(nil, index))
}
