package segment

import (
	"encoding/binary"
	"hash/crc32"

	"holdfast/protocol"
	"holdfast/wal/internal/layout"
)

// A frame begins at a block boundary, and takes whole blocks:
//
//	header  | tag 8 | version 1 | zero 3 | body length 4 | number 8 | body checksum 4 | checksum 4 |
//	body    | counter 8 | hard state 32 | first index 8 | entries ...                              |
//	        | the data of the first large entry, then zeros up to a block boundary                 |
//	        | the data of the next large entry, then zeros ...                                     |
//
//	entry   | kind 1 | size 4 | term 8 | lineage 16 | small: the data; large: checksum of each piece |
//
// The data of a large entry is covered by the checksums of its pieces, so it is summed only once.
// No two large entries share a block, so each can be freed alone.
const (
	// FrameVersion is the version of the frames. Package legacy reads version 2.
	FrameVersion = 3
	// FrameHeaderBytes is the size of a frame's header.
	FrameHeaderBytes = 32

	bodyStartBytes  = 8 + 32 + 8
	entryStartBytes = 1 + 4 + 8 + 16
)

// frameHeader is a header whose checksum is right.
type frameHeader struct {
	version byte
	length  int64 // of the body
	number  uint64
	sum     uint32 // of the body
}

// frameBytes returns the size of a frame, and the segment that it belongs into.
func frameBytes(f *layout.Frame) (bytes int64, segment int) {
	bytes = FrameHeaderBytes + bodyStartBytes
	for i := range f.Entries {
		if e := &f.Entries[i]; e.Large() {
			bytes, segment = bytes+entryStartBytes+4*int64(len(e.Sums)), layout.LargeSegment
		} else {
			bytes += entryStartBytes + int64(e.Size)
		}
	}
	for i := range f.Entries {
		if e := &f.Entries[i]; e.Large() {
			bytes = layout.RoundUp(bytes + int64(e.Size))
		}
	}
	return layout.RoundUp(bytes), segment
}

// AppendFrameStart appends the header and the body of a frame to dst, which is empty.
func AppendFrameStart(dst []byte, tag layout.Tag, f *layout.Frame) []byte {
	dst = append(dst, make([]byte, FrameHeaderBytes)...)
	dst = layout.AppendHardState(binary.LittleEndian.AppendUint64(dst, f.Counter), f.HardState)
	first := uint64(0)
	if len(f.Entries) > 0 {
		first = f.Entries[0].Index
	}
	dst = binary.LittleEndian.AppendUint64(dst, first)
	for i := range f.Entries {
		e := &f.Entries[i]
		dst = binary.LittleEndian.AppendUint32(append(dst, byte(e.Kind)), e.Size)
		dst = protocol.AppendLineage(binary.LittleEndian.AppendUint64(dst, e.Term), e.Lineage)
		if e.Large() {
			dst = layout.AppendSums(dst, e.Sums)
		} else {
			dst = append(dst, e.Data...)
		}
	}
	body := dst[FrameHeaderBytes:]
	copy(dst, tag[:])
	dst[8] = FrameVersion
	binary.LittleEndian.PutUint32(dst[12:], uint32(len(body)))
	binary.LittleEndian.PutUint64(dst[16:], f.Number)
	binary.LittleEndian.PutUint32(dst[24:], crc32.Checksum(body, layout.Castagnoli))
	binary.LittleEndian.PutUint32(dst[28:], crc32.Checksum(dst[:28], layout.Castagnoli))
	return dst
}

// parseHeader checks the header at the start of a block. The zero tag matches any store.
func parseHeader(tag layout.Tag, block []byte) (frameHeader, bool) {
	if tag != (layout.Tag{}) && layout.Tag(block) != tag ||
		binary.LittleEndian.Uint32(block[28:]) != crc32.Checksum(block[:28], layout.Castagnoli) {
		return frameHeader{}, false
	}
	return frameHeader{
		version: block[8],
		length:  int64(binary.LittleEndian.Uint32(block[12:])),
		number:  binary.LittleEndian.Uint64(block[16:]),
		sum:     binary.LittleEndian.Uint32(block[24:]),
	}, true
}

// decodeBody decodes a body. Small entries share its memory, and large ones have no extents yet.
func decodeBody(body []byte) (f layout.Frame, err error) {
	var sums layout.Summer
	r := protocol.Reader{Rest: body}
	f.Counter, f.HardState = r.Uint64(), layout.ReadHardState(&r)
	for index := r.Uint64(); len(r.Rest) > 0 && !r.Failed(); index++ {
		e := layout.Entry{Index: index}
		e.Header = layout.Header{Kind: protocol.Kind(r.Byte()), Size: r.Uint32(), Term: r.Uint64(), Lineage: r.Lineage()}
		switch {
		case index == 0 || e.Size > layout.MaxEntryBytes:
			r.Fail()
		case !e.Large():
			small := e.Protocol(index, r.Bytes(uint64(e.Size)))
			e = sums.Entry(&small)
		default:
			if e.Sums = layout.ReadSums(&r, nil, e.Size); !r.Failed() {
				e.Rest = sums.Rest(e.Sums)
			}
		}
		f.Entries = append(f.Entries, e)
	}
	return f, r.Done("frame")
}
