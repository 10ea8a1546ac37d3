package command

import "encoding/binary"

// OpCorrectDate needs level 3. Its body is a timestamp and eight bytes of offset.
const OpCorrectDate Opcode = 112

// CorrectDate makes the date of every timestamp from one on differ from that timestamp by offset.
// Both are in nanoseconds. It needs cluster level 3.
func (b *Batch) CorrectDate(from, offset int64) int {
	return b.add(OpCorrectDate, binary.LittleEndian.AppendUint64(binary.AppendUvarint(nil, uint64(max(from, 0))), uint64(offset)))
}
