package snapshot

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"holdfast/protocol"
	"holdfast/wal/internal/layout"
)

// A snapshot travels as a sequence of chunks. A chunk is a header
//
//	magic     4 bytes "HFCP"
//	version   1
//	level     1; version 1 has zero here, and is written at protocol.BaseLevel
//	zero      2
//	sequence  4 little-endian; the first chunk of a snapshot is 0
//	length    4 of the records
//	checksum  4 CRC32C of the header before it and of the records
//
// and records, each a tag, the length of its content as a uvarint, and the
// content. They come in the order of their tags, except that forms stand among the
// pieces. Only the last chunk ends with RecordEnd.
const (
	chunkMagic       = "HFCP"
	ChunkVersion     = 2
	baseChunkVersion = 1
	ChunkHeaderBytes = 20
	// MaxChunkBytes bounds a chunk as a whole. The largest record, a pair of the
	// checkpoint, fits.
	MaxChunkBytes = 32 << 20

	RecordManifest = 1 // lineage, number of marks, checkpoint state, state at the end
	RecordMark     = 2 // key and value as in the store
	RecordPair     = 3 // length of the key, key, value as in the store
	RecordPiece    = 4 // key and bytes as in the store
	RecordEnd      = 5 // the totals of marks, pairs and pieces
	RecordForm     = 6 // from feature.Packs on: the form of the entry whose first piece follows
)

var errChunk = errors.New("malformed chunk")

// BeginChunk leaves room for the header.
func BeginChunk(dst []byte) []byte { return append(dst, make([]byte, ChunkHeaderBytes)...) }

// SealChunk fills the header in.
func SealChunk(chunk []byte, sequence uint32, level int) {
	copy(chunk, chunkMagic)
	chunk[4], chunk[5] = baseChunkVersion, 0
	if level > protocol.BaseLevel {
		chunk[4], chunk[5] = ChunkVersion, byte(level)
	}
	binary.LittleEndian.PutUint32(chunk[8:], sequence)
	binary.LittleEndian.PutUint32(chunk[12:], uint32(len(chunk)-ChunkHeaderBytes))
	binary.LittleEndian.PutUint32(chunk[16:], chunkSum(chunk))
}

func chunkSum(chunk []byte) uint32 {
	return crc32.Update(crc32.Checksum(chunk[:16], layout.Castagnoli), layout.Castagnoli, chunk[ChunkHeaderBytes:])
}

func chunkLevel(chunk []byte) int { return max(int(chunk[5]), protocol.BaseLevel) }

// openChunk checks a chunk and returns its sequence number and its records.
func openChunk(chunk []byte) (sequence uint32, records []byte, err error) {
	switch {
	case len(chunk) < ChunkHeaderBytes || len(chunk) > MaxChunkBytes || string(chunk[:4]) != chunkMagic:
		return 0, nil, errChunk
	case chunk[4] != ChunkVersion && chunk[4] != baseChunkVersion:
		return 0, nil, fmt.Errorf("%w: version %d, this program supports %d", errChunk, chunk[4], ChunkVersion)
	case (chunk[4] == ChunkVersion) != (chunk[5] != 0) || chunk[6]|chunk[7] != 0 || uint64(binary.LittleEndian.Uint32(chunk[12:])) != uint64(len(chunk)-ChunkHeaderBytes):
		return 0, nil, fmt.Errorf("%w: wrong header", errChunk)
	case binary.LittleEndian.Uint32(chunk[16:]) != chunkSum(chunk):
		return 0, nil, fmt.Errorf("%w: checksum mismatch", errChunk)
	case chunkLevel(chunk) > protocol.MaxLevel:
		return 0, nil, protocol.CheckVersion("the cluster level of the snapshot", chunkLevel(chunk), protocol.MaxLevel)
	}
	return binary.LittleEndian.Uint32(chunk[8:]), chunk[ChunkHeaderBytes:], nil
}

// eachRecord checks a chunk, and calls take with its records.
func eachRecord(chunk []byte, take func(tag byte, content []byte) error) error {
	_, records, err := openChunk(chunk)
	if err != nil {
		return err
	}
	return splitRecords(records, take)
}

func splitRecords(records []byte, take func(tag byte, content []byte) error) (err error) {
	for err == nil && len(records) > 0 {
		r := protocol.Reader{Rest: records[1:]}
		content := r.Bytes(r.Uvarint())
		if r.Failed() {
			return fmt.Errorf("%w: a record does not fit", errChunk)
		}
		err, records = take(records[0], content), r.Rest
	}
	return err
}

// AppendRecord appends a record whose content is the concatenation of the parts.
func AppendRecord(dst []byte, tag byte, parts ...[]byte) []byte {
	size := 0
	for _, part := range parts {
		size += len(part)
	}
	dst = binary.AppendUvarint(append(dst, tag), uint64(size))
	for _, part := range parts {
		dst = append(dst, part...)
	}
	return dst
}

// End says where a snapshot ends, and what the log says up to there.
type End struct {
	Last          uint64
	Configuration protocol.Configuration
	Epoch         uint64
	Foundings     []protocol.Founding
}

// Manifest is what the first record of a snapshot says.
type Manifest struct {
	Lineage    protocol.Lineage
	Marks      uint64
	Checkpoint layout.Checkpoint // without owner, replaced and granted
	End        End
}

// AppendManifest appends the content of the first record.
func AppendManifest(dst []byte, m *Manifest) []byte {
	dst = protocol.AppendLineage(dst, m.Lineage)
	dst = binary.LittleEndian.AppendUint64(dst, m.Marks)
	dst = layout.AppendCheckpointState(dst, &m.Checkpoint)
	dst = binary.LittleEndian.AppendUint64(dst, m.End.Last)
	dst = binary.LittleEndian.AppendUint64(dst, m.End.Epoch)
	dst = protocol.AppendConfiguration(dst, m.End.Configuration)
	return protocol.AppendFoundings(dst, m.End.Foundings)
}

func decodeManifest(content []byte) (Manifest, error) {
	r := protocol.Reader{Rest: content}
	m := Manifest{Lineage: r.Lineage(), Marks: r.Uint64()}
	layout.ReadCheckpointState(&r, &m.Checkpoint)
	m.End = End{Last: r.Uint64(), Epoch: r.Uint64(), Configuration: r.Configuration(), Foundings: r.Foundings()}
	if err := r.Done("manifest"); err != nil {
		return Manifest{}, err
	}
	if m.Lineage.Blank() || m.End.Last == 0 || m.End.Last < m.Checkpoint.Index || m.Marks == 0 || m.Marks > m.End.Last {
		return Manifest{}, fmt.Errorf("decode manifest: %w", protocol.ErrMalformed)
	}
	return m, nil
}

// Totals are those of a whole snapshot.
type Totals struct{ Marks, Pairs, Log layout.Totals }

// AppendTotals appends the content of the last record.
func AppendTotals(dst []byte, t Totals) []byte {
	return layout.AppendTotals(layout.AppendTotals(layout.AppendTotals(dst, t.Marks), t.Pairs), t.Log)
}

func decodeTotals(content []byte) (Totals, error) {
	r := protocol.Reader{Rest: content}
	t := Totals{Marks: layout.ReadTotals(&r), Pairs: layout.ReadTotals(&r), Log: layout.ReadTotals(&r)}
	return t, r.Done("totals")
}

// AppendForm appends the content of a RecordForm: the packing, and the offset and length of each hole
// as uvarints.
func AppendForm(dst []byte, f layout.Form) []byte {
	dst = append(dst, byte(f.Packing))
	for _, hole := range f.Holes {
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(hole.From)), uint64(hole.Len()))
	}
	return dst
}

// DecodeForm reads what AppendForm wrote.
func DecodeForm(content []byte) (layout.Form, error) {
	r := protocol.Reader{Rest: content}
	f := layout.Form{Packing: layout.Packing(r.Byte())}
	if f.Packing != layout.Packed && f.Packing != layout.Compressed {
		r.Fail()
	}
	for next := uint64(0); len(r.Rest) > 0 && !r.Failed(); {
		from, length := r.Uvarint(), r.Uvarint()
		if from < next || length == 0 || max(from, length) > layout.MaxEntryBytes {
			r.Fail()
		}
		f.Holes, next = append(f.Holes, layout.Span{From: uint32(from), To: uint32(from + length)}), from+length+1
	}
	return f, r.Done("form")
}
