package command

import (
	"encoding/binary"

	"holdfast/protocol"
)

// NoSlot is the Slot of a Receipt for messages that have no result of their own.
const NoSlot = -1

// Receipt records that an entry carries out consecutive messages of clients. The member that
// forwarded them learns from its own log that it must not send them to the next leader.
type Receipt struct {
	Origin uint64 // the process that forwarded the messages
	Seq    uint64 // its number for the first message
	Count  int
	Slot   int // has the result of the first message, and the next slots those of the others; or NoSlot
}

// Receipts adds a command that changes no state. Apply passes the receipts on in its results.
func (b *Batch) Receipts(receipts []Receipt) int {
	b.body = b.body[:0]
	for _, r := range receipts {
		b.body = binary.LittleEndian.AppendUint64(b.body, r.Origin)
		b.body = binary.AppendUvarint(b.body, r.Seq)
		b.body = binary.AppendUvarint(b.body, uint64(r.Count))
		b.body = binary.AppendUvarint(b.body, uint64(r.Slot-NoSlot))
	}
	return b.add(OpReceipts, b.body)
}

// ReadReceipts appends the receipts in the body of a command to dst. They may refer only to the
// given number of slots.
func ReadReceipts(dst []Receipt, body *protocol.Reader, slots int) []Receipt {
	const maxCount = 1 << 24 // far more acks than fit into an entry
	for len(body.Rest) > 0 {
		origin, seq, count, slot := body.Uint64(), body.Uvarint(), body.Uvarint(), body.Uvarint()
		if body.Failed() || count > maxCount || slot > MaxSlots || slot > 0 && int(slot+count)-1 > slots {
			body.Fail()
			break
		}
		dst = append(dst, Receipt{Origin: origin, Seq: seq, Count: int(count), Slot: int(slot) + NoSlot})
	}
	return dst
}
