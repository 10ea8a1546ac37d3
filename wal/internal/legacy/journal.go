package legacy

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"os"

	"holdfast/protocol"
	"holdfast/wal/internal/fsys"
	"holdfast/wal/internal/layout"
	"holdfast/wal/internal/pagecheck"
)

// The journal's first whole block holds no frame. Each frame starts at a block boundary:
//
//	| tag 8 | version 1 | zero 3 | length 4 | number 8 | checksum 4 | writes ... | head record |
//
//	write  | flags 1 | hard state 32, if flag 1 is set | number of entries, uvarint | entries ... |
//	entry  | index 8 | term 8 | lineage 16 | kind 1 | size, uvarint | data |
const (
	// JournalBucket is the name of the journal's bucket, and its only key.
	JournalBucket = "journal"

	frameVersion     = 2
	frameHeaderBytes = 28
	longestFrame     = 128 << 10
	minJournalBytes  = 3 * layout.BlockBytes
	flagHardState    = 1
)

// journalBlocks returns the whole blocks of the journal's value in a mapped file.
func journalBlocks(data, value []byte) []byte {
	at := pagecheck.Offset(data, value)
	return data[layout.RoundUp(at) : (at+int64(len(value)))/layout.BlockBytes*layout.BlockBytes]
}

// rawFrame is a frame whose checksum is right.
type rawFrame struct {
	number  uint64
	version byte
	body    []byte
}

// openFrame checks the frame at the start of some blocks.
func openFrame(tag layout.Tag, at []byte) (rawFrame, bool) {
	if len(at) < frameHeaderBytes || layout.Tag(at) != tag {
		return rawFrame{}, false
	}
	end := frameHeaderBytes + int64(binary.LittleEndian.Uint32(at[12:]))
	if end > int64(len(at)) {
		return rawFrame{}, false
	}
	f := rawFrame{number: binary.LittleEndian.Uint64(at[16:]), version: at[8], body: at[frameHeaderBytes:end]}
	sum := crc32.Update(crc32.Checksum(at[:frameHeaderBytes-4], layout.Castagnoli), layout.Castagnoli, f.body)
	return f, sum == binary.LittleEndian.Uint32(at[24:])
}

// findTag returns the tag of a journal whose head record has none, or zero. The first block has the
// tag without a checksum. The first frame has it under a checksum, so that is asked first.
func findTag(journal []byte) layout.Tag {
	for at := layout.BlockBytes; at < len(journal); at += layout.BlockBytes {
		tag := layout.Tag(journal[at:])
		if _, whole := openFrame(tag, journal[at:]); whole {
			return tag
		}
		if tag = layout.Tag(journal); tag != (layout.Tag{}) {
			return tag
		}
	}
	return layout.Tag{}
}

// pendingFrames returns the frames after those that the head record contains, and gives the record
// the journal's tag. The error says that a frame is missing although a later one is there.
func pendingFrames(journal []byte, head *layout.Head) (frames []layout.Frame, err error) {
	if head.Tag == (layout.Tag{}) {
		head.Tag = findTag(journal)
	}
	at, next := int64(layout.BlockBytes), head.Frames+1
	for ; at < int64(len(journal)); next++ {
		raw, ok := openFrame(head.Tag, journal[at:])
		if !ok || raw.number != next {
			break
		}
		f, err := raw.decode()
		if err != nil {
			return frames, err
		}
		frames, at = append(frames, f), at+layout.RoundUp(frameHeaderBytes+int64(len(raw.body)))
	}
	for ; at < int64(len(journal)); at += layout.BlockBytes {
		if raw, ok := openFrame(head.Tag, journal[at:]); ok && raw.number >= next {
			return frames, fmt.Errorf("journal: frame %d is missing or corrupt, and frame %d is there", next, raw.number)
		}
	}
	return frames, nil
}

// decode returns a copy of the frame's effect.
func (raw *rawFrame) decode() (f layout.Frame, err error) {
	if err := protocol.CheckVersion(fmt.Sprintf("frame %d of the journal", raw.number), raw.version, frameVersion); err != nil {
		return f, err
	}
	malformed := fmt.Errorf("journal, frame %d: %w", raw.number, protocol.ErrMalformed)
	for _, size := range [...]int{headBytes3, headBytes4, headBytes5} {
		if len(raw.body) < size {
			break
		}
		head, err := DecodeHead(raw.body[len(raw.body)-size:])
		if err != nil {
			continue
		}
		f = layout.Frame{Number: raw.number, Counter: head.Counter, HardState: head.HardState}
		r := protocol.Reader{Rest: bytes.Clone(raw.body[:len(raw.body)-size])}
		for len(r.Rest) > 0 && !r.Failed() {
			f.Entries = layout.Splice(f.Entries, readWrite(&r))
		}
		if n := len(f.Entries); r.Failed() || n > 0 && (f.Entries[n-1].Index != head.Last || f.Entries[0].Index+uint64(n)-1 != head.Last) {
			break
		}
		return f, nil
	}
	return layout.Frame{}, malformed
}

// readWrite returns the entries of a write. The frame's head record has the hard state too.
func readWrite(r *protocol.Reader) (entries []layout.Entry) {
	if flags := r.Byte(); flags == flagHardState {
		layout.ReadHardState(r)
	} else if flags != 0 {
		r.Fail()
	}
	var sums layout.Summer
	for count := r.Uvarint(); count > 0 && !r.Failed(); count-- {
		e := protocol.Entry{Index: r.Uint64(), Term: r.Uint64(), Lineage: r.Lineage(), Kind: protocol.Kind(r.Byte())}
		e.Data = r.Bytes(r.Uvarint())
		entries = append(entries, sums.Entry(&e))
	}
	return entries
}

// RescueFrames returns every intact frame of a corrupt store, wherever it is in the mapped file. If
// the tag is not zero, the frames of other journals are left out.
func RescueFrames(file *os.File, data []byte, tag layout.Tag) (frames []layout.Frame) {
	for at, end := int64(0), int64(len(data)); at < end; {
		from, to := fsys.NextData(file, at, end)
		for block := layout.RoundUp(from); block+frameHeaderBytes <= to; block += layout.BlockBytes {
			_ = fsys.Guard(func() error { // the disk may be unable to read it
				start := data[block:min(block+longestFrame, end)]
				if binary.LittleEndian.Uint32(start[8:]) != frameVersion {
					return nil
				}
				if raw, ok := openFrame(cmp.Or(tag, layout.Tag(start)), start); ok {
					if f, err := raw.decode(); err == nil {
						frames = append(frames, f)
					}
				}
				return nil
			})
		}
		at = to
	}
	return frames
}
