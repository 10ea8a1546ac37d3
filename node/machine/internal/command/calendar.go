package command

import "encoding/binary"

// The opcodes about dates, each with the fields of its body. They need cluster level 3 or more.
const (
	OpCorrectDate Opcode = 112 // timestamp, eight bytes of offset
	OpReschedule  Opcode = 113 // incarnation, sequence, date
	OpNoteOffset  Opcode = 114 // offset
)

// CorrectDate makes the date of every timestamp from one on differ from that timestamp by offset.
// Both are in nanoseconds. It needs cluster level 3.
func (b *Batch) CorrectDate(from, offset int64) int {
	return b.add(OpCorrectDate, binary.LittleEndian.AppendUint64(binary.AppendUvarint(nil, uint64(max(from, 0))), uint64(offset)))
}

// Reschedule makes the schedule with that sequence due at an earlier date, in nanoseconds since 1970.
// It needs cluster level 3.
func (b *Batch) Reschedule(stream Incarnation, seq uint64, due int64) int {
	return b.add(OpReschedule, binary.AppendUvarint(binary.AppendUvarint(stream.append(nil), seq), uint64(due)))
}

// NoteOffset records that the wall clocks were that many nanoseconds ahead of the log's time. It replaces
// the last note, and changes no date. It needs cluster level 4.
func (b *Batch) NoteOffset(offset int64) int {
	return b.add(OpNoteOffset, binary.AppendUvarint(nil, uint64(max(offset, 0))))
}
