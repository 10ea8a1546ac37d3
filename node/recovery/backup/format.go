package backup

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"time"

	"github.com/klauspost/compress/zstd"

	"holdfast/protocol"
	"holdfast/wal"
)

// A file is a preamble, a header block, one block for each chunk of the snapshot, and an end block.
//
//	preamble  | "HFBACKUP" 8 | version 1 |
//	block     | kind 1 | length 4 | content | checksum 4 |
//
// Numbers are little-endian. A checksum is the CRC32C of all bytes of the file before it, except
// for the earlier checksums. So a block that is missing, repeated or moved fails the check too.
const (
	magic = "HFBACKUP"
	// Version is the version of the format. Version 2 has chunks of a level above protocol.BaseLevel,
	// and a release that reads only baseVersion must not take these for corruption.
	Version     = 2
	baseVersion = 1

	kindHeader = 'H' // a Header as JSON
	kindChunk  = 'C' // a chunk as one Zstandard frame
	kindEnd    = 'E' // empty
	kindAbort  = 'A' // why the node gave up, as text; it takes the end's place, and is never in a file

	blockHeadBytes = 5
	checksumBytes  = 4
	// maxBlockBytes has a margin for a chunk that does not compress.
	maxBlockBytes = wal.MaxChunkBytes + 1<<20
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func newPreamble(level int) []byte {
	if level > protocol.BaseLevel {
		return append([]byte(magic), Version)
	}
	return append([]byte(magic), baseVersion)
}

// The errors of a Reader.
var (
	ErrNotBackup = errors.New("it is not a file of `holdfast backup`")
	ErrTruncated = errors.New("the backup is truncated")
	ErrCorrupt   = errors.New("the backup is corrupt")
)

// Header describes a backup.
type Header struct {
	Cluster string    `json:"cluster"`
	Member  string    `json:"member"`
	Release string    `json:"release"`
	Time    time.Time `json:"time"`
	Index   uint64    `json:"index"`           // of the last log entry
	Bytes   int64     `json:"bytes"`           // about the size of the snapshot before compression
	Level   int       `json:"level,omitempty"` // of the cluster; absent in version 1
	// Contents is nil in a backup of release 0.9, and in one that was made from an archive.
	Contents *Contents `json:"contents,omitempty"`
	// HasErased says that the backup may have messages that were erased before it began. It is set from level 12 on.
	HasErased bool `json:"has_erased,omitempty"`
	// Only a Rotation asks for these. Diverged says that the backup does not continue the chain of the previous one.
	Tip      string `json:"tip,omitempty"`
	Diverged bool   `json:"diverged,omitempty"`
}

// Contents helps an operator to choose between backups.
type Contents struct {
	Streams  int    `json:"streams"`
	Messages uint64 `json:"messages"`          // in those streams
	OfMQTT   uint64 `json:"of_mqtt,omitempty"` // retained and queued messages
}

func (c *Contents) String() string {
	text := fmt.Sprintf("streams: %d, messages: %d", c.Streams, c.Messages)
	if c.OfMQTT > 0 {
		text += fmt.Sprintf(", retained or queued: %d", c.OfMQTT)
	}
	return text
}

// String names the backup for people. It quotes the names, because they come from a file.
func (h Header) String() string {
	return fmt.Sprintf("cluster %q as of log index %d, taken on %q at %s", h.Cluster, h.Index, h.Member, h.Time.Format(time.RFC3339))
}

// announce reports the beginning of a backup.
func (h Header) announce(report io.Writer) {
	fmt.Fprintf(report, "backing up %s\n", h)
	if h.HasErased {
		fmt.Fprintln(report, "warning: this backup may have the bytes of erased messages, because a member or an archive is behind, or a "+
			"disk is nearly full; take another one when `holdfast status` is healthy")
	}
}

// stored returns the header as a file has it.
func (h Header) stored() Header {
	if h.Level == protocol.BaseLevel {
		h.Level = 0
	}
	return h
}

func (h Header) isValid() bool { return h.Bytes >= 0 && h.Bytes <= 1<<60 }

// encoder returns the parts of a file. Each is valid until the next call.
type encoder struct {
	zstd   *zstd.Encoder
	sum    uint32
	buffer []byte
}

func newEncoder() *encoder {
	// Only wrong options are an error. The blocks have checksums of their own. Without the last
	// option, text that has no repetitions, such as base64, would not shrink.
	z, _ := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithEncoderCRC(false),
		zstd.WithWindowSize(1<<20), zstd.WithAllLitEntropyCompression(true))
	return &encoder{zstd: z}
}

// start returns the preamble and the header block.
func (e *encoder) start(h Header) []byte {
	preamble := newPreamble(h.Level)
	e.sum = crc32.Checksum(preamble, castagnoli)
	content, _ := json.Marshal(h.stored()) // fails only after the year 9999
	return append(preamble, e.block(kindHeader, content)...)
}

func (e *encoder) chunk(chunk []byte) []byte {
	return e.seal(e.zstd.EncodeAll(chunk, append(e.buffer[:0], kindChunk, 0, 0, 0, 0)))
}

func (e *encoder) block(kind byte, content []byte) []byte {
	return e.seal(append(append(e.buffer[:0], kind, 0, 0, 0, 0), content...))
}

func (e *encoder) seal(block []byte) []byte {
	binary.LittleEndian.PutUint32(block[1:], uint32(len(block)-blockHeadBytes))
	e.sum = crc32.Update(e.sum, castagnoli, block)
	e.buffer = binary.LittleEndian.AppendUint32(block, e.sum)
	return e.buffer
}

// Reader reads and checks a backup.
type Reader struct {
	Header Header

	from   io.Reader
	offset int64
	sum    uint32
	block  []byte // the whole block that was read last
	zstd   *zstd.Decoder
	chunk  []byte
}

// NewReader reads the preamble and the header.
func NewReader(from io.Reader) (*Reader, error) {
	r := &Reader{from: from}
	preamble := make([]byte, len(magic)+1)
	err := r.read(preamble)
	switch known := min(int(r.offset), len(magic)); {
	case string(preamble[:known]) != magic[:known]:
		return nil, ErrNotBackup
	case err != nil:
		return nil, err
	case preamble[len(magic)] != Version && preamble[len(magic)] != baseVersion:
		return nil, fmt.Errorf("the file has format version %d, and this release reads up to version %d: it is corrupt, or needs the release that wrote it", preamble[len(magic)], Version)
	}
	r.sum = crc32.Checksum(preamble, castagnoli)
	kind, content, err := r.nextBlock()
	if err != nil {
		return nil, err
	}
	if kind != kindHeader || json.Unmarshal(content, &r.Header) != nil || !r.Header.isValid() {
		return nil, fmt.Errorf("%w: it has no valid header", ErrCorrupt)
	}
	return r, nil
}

func (r *Reader) read(into []byte) error {
	n, err := io.ReadFull(r.from, into)
	r.offset += int64(n)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w: it ends after %d bytes", ErrTruncated, r.offset)
	}
	return err
}

func (r *Reader) nextBlock() (kind byte, content []byte, err error) {
	at := r.offset
	r.block = slices.Grow(r.block[:0], blockHeadBytes)[:blockHeadBytes]
	if err := r.read(r.block); err != nil {
		return 0, nil, err
	}
	length := binary.LittleEndian.Uint32(r.block[1:])
	if length > maxBlockBytes {
		return 0, nil, fmt.Errorf("%w: the block at byte %d is too long", ErrCorrupt, at)
	}
	end := blockHeadBytes + int(length)
	r.block = slices.Grow(r.block, int(length)+checksumBytes)[:end+checksumBytes]
	if err := r.read(r.block[blockHeadBytes:]); err != nil {
		return 0, nil, err
	}
	if r.sum = crc32.Update(r.sum, castagnoli, r.block[:end]); r.sum != binary.LittleEndian.Uint32(r.block[end:]) {
		return 0, nil, fmt.Errorf("%w: the block at byte %d has a wrong checksum", ErrCorrupt, at)
	}
	return r.block[0], r.block[blockHeadBytes:end], nil
}

// nextFrame returns the next compressed chunk, or io.EOF if the end block ends the input.
func (r *Reader) nextFrame() ([]byte, error) {
	kind, content, err := r.nextBlock()
	switch {
	case err != nil:
		return nil, err
	case kind == kindChunk:
		return content, nil
	case kind == kindAbort:
		return nil, gaveUp(content)
	case kind != kindEnd:
		return nil, fmt.Errorf("%w: it has a block of the unknown kind %d", ErrCorrupt, kind)
	}
	if _, err = io.ReadFull(r.from, make([]byte, 1)); err == nil {
		err = fmt.Errorf("%w: more bytes follow its end at byte %d", ErrCorrupt, r.offset)
	}
	return nil, err
}

// Next implements wal.Chunks. It returns io.EOF only if the whole input was right.
func (r *Reader) Next() ([]byte, error) {
	frame, err := r.nextFrame()
	if err != nil {
		return nil, err
	}
	if r.zstd == nil { // DecodeAll starts no goroutine, so the decoder needs no Close
		if r.zstd, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(wal.MaxChunkBytes)); err != nil {
			return nil, err
		}
	}
	if r.chunk, err = r.zstd.DecodeAll(frame, r.chunk[:0]); err != nil {
		return nil, fmt.Errorf("%w: the block that ends at byte %d: %w", ErrCorrupt, r.offset, err)
	}
	return r.chunk, nil
}
