package command

import (
	"encoding/binary"
	"fmt"

	"holdfast/protocol"
)

// A move is the entry that log compaction writes. It carries live messages again, unchanged:
//
//	| version | timestamp (0) | OpMove | count (4 bytes) | message 0 | message 1 | ...
//
//	message: | sequence | old entry | timestamp | publish command |
//
// Sequence, old entry and timestamp are varint differences from the previous message.

// Moved is a message that log compaction is to move.
type Moved struct {
	Stream Incarnation
	Stored
}

// BeginMove empties the batch and makes it a move.
func (b *Batch) BeginMove() {
	b.Reset(0)
	b.move = MovedFrom{}
	b.data = append(b.data, byte(OpMove), 0, 0, 0, 0)
	b.slots = 1
}

// Move adds a message to a move. Raw is the bytes at its Location. The caller adds messages in the
// order of streams and sequences, and at most MaxSlots of them.
func (b *Batch) Move(m *Moved, raw []byte) {
	p := MovedFrom{Seq: m.Seq, Entry: m.Index, Timestamp: m.Stamp}
	b.data = binary.AppendVarint(b.data, int64(p.Seq-b.move.Seq))
	b.data = binary.AppendVarint(b.data, int64(p.Entry-b.move.Entry))
	b.data = binary.AppendVarint(b.data, p.Timestamp-b.move.Timestamp)
	b.data = append(b.data, raw...)
	b.move = p
	binary.LittleEndian.PutUint32(b.data[HeaderSize+1:], binary.LittleEndian.Uint32(b.data[HeaderSize+1:])+1)
}

// MovedFrom identifies a message of a move.
type MovedFrom struct {
	Seq       uint64
	Entry     uint64 // log index of the entry that held the message
	Timestamp int64  // of the message
}

func (p *MovedFrom) read(r *protocol.Reader) {
	p.Seq += uint64(readVarint(r))
	p.Entry += uint64(readVarint(r))
	p.Timestamp += readVarint(r)
}

func readVarint(r *protocol.Reader) int64 {
	n, size := binary.Varint(r.Rest)
	if size <= 0 {
		r.Fail()
		return 0
	}
	r.Bytes(uint64(size))
	return n
}

// IsMove reports whether the data of a batch is a move.
func IsMove(data []byte) bool {
	return len(data) > HeaderSize && knownBatchVersion(data[0]) && Opcode(data[HeaderSize]) == OpMove
}

// EachMoved calls visit for every message of a move, with its publish command (raw) and the offset
// of that command in data.
func EachMoved(data []byte, visit func(from MovedFrom, offset uint32, raw []byte, m *Message)) error {
	r := protocol.Reader{Rest: data[HeaderSize+1:]}
	count := r.Uint32()
	if count > MaxSlots {
		r.Fail()
	}
	var from MovedFrom
	for ; count > 0 && !r.Failed(); count-- {
		from.read(&r)
		offset := len(data) - len(r.Rest)
		op := Opcode(r.Byte())
		body := protocol.Reader{Rest: r.Bytes(r.Uvarint())}
		if op != OpPublish && op != OpPublishHeader {
			r.Fail()
		}
		stream := ReadIncarnation(&body)
		m := ReadContent(&body, op)
		m.Stream = stream
		if r.Failed() || body.Failed() {
			return fmt.Errorf("decode compaction command: %w", protocol.ErrMalformed)
		}
		visit(from, uint32(offset), data[offset:len(data)-len(r.Rest)], &m)
	}
	return r.Done("move")
}
