package pack

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"testing"

	"github.com/klauspost/compress/zstd"

	"holdfast/protocol"
	"holdfast/wal/internal/layout"
	"holdfast/wal/internal/seal"
)

// memory is a segment file without its first block.
type memory []byte

func (m memory) ReadExtents(dst []byte, list []layout.Extent) error {
	for _, e := range list {
		if e.To-layout.BlockBytes > int64(len(m)) {
			return io.EOF
		}
		dst = dst[copy(dst, m[e.From-layout.BlockBytes:e.To-layout.BlockBytes]):]
	}
	return nil
}

func build(key *seal.Key, data ...[]byte) (*layout.Pack, memory) {
	var b Builder
	for i := range data {
		b.Add(&protocol.Entry{Index: uint64(i + 1), Data: data[i]}, layout.Form{Packing: layout.Compressed})
	}
	b.Encode(key)
	return b.Place([]layout.Extent{{From: layout.BlockBytes, To: 1 << 30}}), b.Stored
}

func TestSectionsAreSmallHoweverTheDataShrinks(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, symbols := range []int{1, 2, 8, 64, 256} {
		data := make([]byte, 200_000)
		for i := range data {
			data[i] = byte(random.IntN(symbols))
		}
		p, file := build(nil, data)
		for _, s := range p.Sections {
			if layout.Length(s.Extents) > MaxStoredBytes {
				t.Errorf("%d symbols: a section takes %d bytes", symbols, layout.Length(s.Extents))
			}
		}
		got, _, err := (&Reader{Pack: *p}).Append(nil, file, nil, p.Entries[0].Span)
		if err != nil || !bytes.Equal(got, data) || len(file) > len(data) || symbols < 256 && len(file) > len(data)*7/8 {
			t.Errorf("%d symbols: %d bytes are stored: %v", symbols, len(file), err)
		}
	}
}

// Whoever can write to the files can also correct the checksums.
func TestSealCoversTheBoundsOfEntries(t *testing.T) {
	key, err := seal.NewKey(make([]byte, 32), seal.AESGCM)
	if err != nil {
		t.Fatal(err)
	}
	p, file := build(key, []byte("first"), []byte("second"))
	p.Entries[0].To, p.Entries[1].From = 2, 2
	p.EncodeTable()
	if got, _, err := (&Reader{Pack: *p}).Append(nil, file, key, p.Entries[1].Span); !errors.Is(err, seal.ErrAuthentication) {
		t.Errorf("it has read %q, %v", got, err)
	}
}

// FuzzRead gives every record and section its right checksum, so that the decoders see them.
func FuzzRead(f *testing.F) {
	p, file := build(nil, bytes.Repeat([]byte("reading "), 10_000), nil, []byte("short"))
	_, value := p.Record()
	f.Add(uint64(3), value, []byte(file))
	z, _ := zstd.NewWriter(nil, zstd.WithWindowSize(1<<10), zstd.WithEncoderConcurrency(1))
	bomb := z.EncodeAll(make([]byte, 8<<20), nil)
	p.Sections[0].Extents[0].To = layout.BlockBytes + int64(len(bomb))
	_, value = p.Record()
	f.Add(uint64(3), value, bomb)
	f.Fuzz(func(t *testing.T, last uint64, value, file []byte) {
		var r Reader
		if r.Load(binary.LittleEndian.AppendUint32(binary.BigEndian.AppendUint64(nil, last), crc32.Checksum(value, layout.Castagnoli)), value) != nil {
			return
		}
		for i, s := range r.Sections {
			stored := make([]byte, layout.Length(s.Extents))
			_ = memory(file).ReadExtents(stored, s.Extents)
			r.Sections[i].Sum = crc32.Checksum(stored, layout.Castagnoli)
		}
		for e := range r.Remaining {
			got, failed, err := r.Append(nil, memory(file), nil, e.Span)
			if end := e.From + uint32(len(got)); err == nil && end != e.To || err != nil && (failed.From > end || failed.To <= end) || cap(r.plain) > 4*maxReadBytes {
				t.Fatalf("of %v it has read %d bytes into a buffer of %d, and failed for %v: %v", e.Span, len(got), cap(r.plain), failed, err)
			}
		}
		if r.Prune(); new(layout.Pack).Decode(r.Record()) != nil {
			t.Fatal("the record cannot be written again")
		}
	})
}
