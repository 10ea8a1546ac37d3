package command

import (
	"encoding/binary"
	"math"

	"holdfast/node/machine/internal/nanos"
	"holdfast/protocol"
)

// Origin says where the message of a mirror or a source comes from.
type Origin struct {
	// Source is the SourceName of the source; empty for a mirror.
	Source string
	// Previous is the origin's sequence of the message that was copied before this one. For a
	// mirror it is the mirror's position.
	Previous uint64
	// Seq is the message's sequence at the origin, above Previous. A mirror stores
	// it under the same, plus the offset of its shifts.
	Seq uint64
	// Stamp is the message's time at the origin, in nanoseconds since 1970. A mirror keeps it
	// unless it is in the future. A value below 65,536 counts as 65,536.
	Stamp int64
	// Identity distinguishes origins of the same name (StreamIdentity). It is empty if unknown.
	// When it changes, Previous is 0.
	Identity string
	// Pending is how many messages the origin has after this one.
	Pending uint64
	// Said, unless it is 0, is the kind of a precondition with the numbers SaidA and SaidB. A
	// counter that aggregates other streams needs one for its own value, and a copied schedule
	// needs one to become due.
	Said         PrefaceKind
	SaidA, SaidB uint64
}

// Slots returns the number of slots that StoreFrom uses for the message.
func (o *Origin) Slots() int {
	if o.Said != 0 {
		return 3
	}
	return 2
}

// MinOriginStamp keeps the entry's part of a timestamp above 0 after the slot is subtracted.
const MinOriginStamp = math.MaxUint16 + 1

// OriginCommand is a decoded OpOrigin. It describes the publish in the next slot.
type OriginCommand struct {
	Set              bool
	Stream           Incarnation
	Source, Identity []byte // alias the entry
	Previous, Seq    uint64
	Timestamp        int64
	Pending          uint64
}

// StoreFrom stores a message that was fetched from its origin. It adds o.Slots() commands and
// returns the slot of the last one, which has the result.
func (b *Batch) StoreFrom(stream Incarnation, o *Origin, subject, header, payload []byte) int {
	if b.slots+o.Slots() > MaxSlots {
		return -1
	}
	body := fields(stream.append(b.body[:0])).texts(o.Source).number(o.Previous).number(o.Seq)
	b.addFields(OpOrigin, body.number(uint64(o.Stamp)).texts(o.Identity).number(o.Pending))
	if o.Said != 0 {
		b.Preface(o.Said, o.SaidA, o.SaidB)
	}
	return b.Publish(stream, subject, header, payload)
}

// SkipTo advances the position of a mirror to the origin's sequence seq, over messages that its origin has removed.
func (b *Batch) SkipTo(stream Incarnation, seq uint64) int {
	return b.add(OpSkipTo, binary.AppendUvarint(stream.append(nil), seq))
}

// ReadOrigin decodes the part of an OpOrigin that follows the incarnation.
func ReadOrigin(body *protocol.Reader) OriginCommand {
	o := OriginCommand{Set: true, Source: body.Bytes(body.Uvarint()), Previous: body.Uvarint(), Seq: body.Uvarint()}
	timestamp := body.Uvarint()
	o.Identity, o.Pending = body.Bytes(body.Uvarint()), body.Uvarint()
	o.Timestamp = int64(min(max(timestamp, MinOriginStamp), nanos.Max))
	return o
}
