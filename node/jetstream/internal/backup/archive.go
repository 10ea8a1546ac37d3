package backup

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/klauspost/compress/s2"
	"github.com/nats-io/nats-server/v2/server/archive"
)

// A backup is an S2 stream of archive entries, in the format of nats-server 2.15 and later. The
// entries are "state.json" with the state of the stream, "consumers/NAME" for each consumer, one entry
// for each message, and an empty entry at the end. The client may cut the chunks anywhere. So both
// layers are parsed incrementally, without a blocking reader.

const (
	// MaxFrame bounds the decoded bytes of one S2 frame.
	MaxFrame = 4 << 20
	// maxDescription bounds the entries that describe the stream or a consumer.
	maxDescription = 16 << 20
	// maxEntryName bounds the name of an entry.
	maxEntryName = 1 << 16
)

var (
	errCompressed  = errors.New("the backup is not an S2 stream, or corrupt")
	errArchive     = errors.New("the backup is not an archive of a stream, or corrupt")
	errOlderFormat = errors.New("the backup has the format of nats-server before 2.15, which a restore cannot read; load it with holdfast migrate --from-store DIR")
)

// frames parses an S2 stream.
type frames struct {
	begun   bool   // the identifier of the stream was read
	pending []byte // not decoded yet
	decoded []byte // content of the last frame
}

// next decodes the next frame. It returns false if the frame has not arrived completely. The content
// may be empty, and is valid until the next call.
func (f *frames) next() (content []byte, got bool, err error) {
	const (
		compressed   = 0x00
		uncompressed = 0x01
		skippable    = 0x80
		identifier   = 0xff
		headerSize   = 4
		sumSize      = 4
	)
	if len(f.pending) < headerSize {
		return nil, false, nil
	}
	kind := f.pending[0]
	size := int(f.pending[1]) | int(f.pending[2])<<8 | int(f.pending[3])<<16
	if f.begun = f.begun || kind == identifier; !f.begun || kind < skippable && size > s2.MaxEncodedLen(MaxFrame)+sumSize {
		return nil, false, errCompressed
	}
	if len(f.pending) < headerSize+size {
		return nil, false, nil
	}
	body := f.pending[headerSize : headerSize+size]
	f.pending = f.pending[headerSize+size:]
	if kind >= skippable {
		return nil, true, nil // the identifier of the stream, padding, an index
	}
	if kind > uncompressed || size < sumSize {
		return nil, false, errCompressed
	}
	content = body[sumSize:]
	if kind == compressed {
		length, err := s2.DecodedLen(content)
		if err != nil || length > MaxFrame {
			return nil, false, errCompressed
		}
		if f.decoded, err = s2.Decode(f.decoded[:0:cap(f.decoded)], content); err != nil {
			return nil, false, errCompressed
		}
		content = f.decoded
	}
	if len(content) > MaxFrame || FrameSum(content) != binary.LittleEndian.Uint32(body) {
		return nil, false, errCompressed
	}
	return content, true, nil
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// FrameSum returns the masked checksum of the S2 and Snappy framing format.
func FrameSum(content []byte) uint32 {
	sum := crc32.Checksum(content, castagnoli)
	return (sum>>15 | sum<<17) + 0xa282ead8
}

// entry is one entry of a backup. Its slices alias the bytes it was read from.
type entry struct {
	name            []byte
	timestamp       int64
	seq             uint64
	header, payload []byte
}

// isEnd reports whether this is the entry that ends a whole backup.
func (e *entry) isEnd() bool {
	return len(e.name) == 0 && e.timestamp == 0 && e.seq == 0 && len(e.header) == 0 && len(e.payload) == 0
}

// entries parses an archive.
type entries struct {
	store   []byte // ends with pending
	pending []byte // not read yet
	begun   bool   // the magic bytes were read
}

// next reads the next entry. A message may have at most "most" bytes. next returns false if the entry
// has not arrived completely.
func (a *entries) next(e *entry, most int) (bool, error) {
	if !a.begun {
		if len(a.pending) < len(archive.MagicBytes) {
			return false, nil
		}
		if string(a.pending[:len(archive.MagicBytes)]) != archive.MagicBytes {
			return false, errOlderFormat
		}
		a.pending, a.begun = a.pending[len(archive.MagicBytes):], true
	}
	rest := a.pending
	ok := true
	number := func() uint64 {
		n, size := binary.Uvarint(rest)
		if ok = ok && size > 0; ok {
			rest = rest[size:]
		}
		return n
	}
	nameSize := number()
	timestamp, size := binary.Varint(rest)
	if ok = ok && size > 0; ok {
		rest = rest[size:]
	}
	seq, headerSize, payloadSize := number(), number(), number()
	const longest = 5 * binary.MaxVarintLen64
	switch {
	case !ok && len(a.pending) >= longest, ok && nameSize > maxEntryName:
		return false, errArchive
	case !ok:
		return false, nil
	}
	limit := uint64(most)
	if seq == 0 {
		limit = maxDescription
	}
	if headerSize > limit || payloadSize > limit-headerSize {
		return false, fmt.Errorf("an entry of the backup (sequence %d) is larger than %d bytes", seq, limit)
	}
	if uint64(len(rest)) < nameSize+headerSize+payloadSize {
		return false, nil
	}
	take := func(n uint64) []byte {
		part := rest[:n]
		rest = rest[n:]
		return part
	}
	*e = entry{name: take(nameSize), timestamp: timestamp, seq: seq, header: take(headerSize), payload: take(payloadSize)}
	a.pending = rest
	return true, nil
}

// add appends the content of a frame, which invalidates the entries that were read before. It does not
// copy the start of a large entry again for each frame.
func (a *entries) add(content []byte) {
	if len(a.pending) < len(a.store) {
		a.store = append(a.store[:0], a.pending...)
	}
	a.store = append(a.store, content...)
	a.pending = a.store
}
