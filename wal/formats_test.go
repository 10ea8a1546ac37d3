package wal

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"
	"testing"
	"time"

	"holdfast/internal/feature"
	"holdfast/protocol"
	"holdfast/wal/internal/directory"
	"holdfast/wal/internal/layout"
	"holdfast/wal/internal/segment"
	"holdfast/wal/internal/snapshot"
)

// TestFormatsHaveTheirVersions has the bytes of each format that this package writes, by
// their checksum. Whoever changes one raises its version, keeps reading the one before,
// and notes the new checksum here.
func TestFormatsHaveTheirVersions(t *testing.T) {
	identity := protocol.Identity{Store: 1, Lineage: protocol.Lineage{Epoch: 2, ID: 3}}
	configuration := protocol.NewConfiguration(protocol.Voter{Name: "n1", Store: 4})
	foundings := []protocol.Founding{{Attempt: protocol.Attempt{Epoch: 5, ID: 6}, Index: 7, Voter: protocol.Voter{Name: "n2", Store: 8}}}
	sums := snapshot.Totals{Marks: layout.Totals{Count: 9, Sum: 10, Bytes: 11}, Pairs: layout.Totals{Count: 12, Sum: 13, Bytes: 14}, Log: layout.Totals{Count: 15, Sum: 16, Bytes: 17}}
	hardState := protocol.HardState{Term: 18, Vote: 19, Commit: 20, Release: 21}
	checkpoint := layout.Checkpoint{
		Owner: layout.Owner(owner), Replaced: protocol.Lineage{Epoch: 22, ID: 23}, Granted: []protocol.Attempt{{Epoch: 24, ID: 25}},
		Index: 26, Horizon: 27, Epoch: 28, Stamp: 29, Configuration: configuration, Foundings: foundings,
	}
	entry := protocol.Entry{Index: 30, Term: 31, Lineage: identity.Lineage, Kind: protocol.KindBatch, Data: []byte("data")}
	var s layout.Summer
	large := s.Entry(&protocol.Entry{Index: 31, Term: 31, Lineage: identity.Lineage, Kind: protocol.KindBatch, Data: make([]byte, layout.LargeBytes)})
	large.Extents = []layout.Extent{{From: 5000, To: 5000 + layout.LargeBytes}}
	frame := segment.AppendFrameStart(nil, layout.Tag{56}, &layout.Frame{Number: 57, Counter: 58, HardState: hardState, Entries: []layout.Entry{s.Entry(&entry), large}})
	key, reference := s.Reference(&large)
	chunk := snapshot.AppendRecord(snapshot.BeginChunk(nil), snapshot.RecordManifest, snapshot.AppendManifest(nil, &snapshot.Manifest{
		Lineage: identity.Lineage, Marks: 32, Checkpoint: checkpoint,
		End: snapshot.End{Last: 33, Configuration: configuration, Epoch: 34, Foundings: foundings},
	}))
	chunk = snapshot.AppendRecord(chunk, snapshot.RecordEnd, snapshot.AppendTotals(nil, sums))
	raised := slices.Clone(chunk)
	snapshot.SealChunk(chunk, 35, protocol.BaseLevel)
	snapshot.SealChunk(raised, 35, 3)
	mark := protocol.Mark{Index: 36, Term: 37, Lineage: identity.Lineage}
	piece := layout.PieceKey{Index: 38, Sum: 39, Header: layout.Header{Kind: protocol.KindBatch, Size: 40, Term: 41, Lineage: identity.Lineage, Rest: 42}}
	store := layout.AppendMarkValue(layout.MarkKey(nil, mark), mark)
	store = layout.AppendPieceKey(store, piece)
	for _, n := range []uint64{
		uint64(s.Piece(38, 0, 41, identity.Lineage, piece.Header, entry.Data)), uint64(s.Piece(38, 1, 41, identity.Lineage, layout.Header{}, entry.Data)),
		uint64(s.Pair([]byte("key"), entry.Data)), layout.HashKey([]byte("key")), layout.HashMark(mark), layout.HashPair([]byte("key"), 52),
	} {
		store = binary.BigEndian.AppendUint64(store, n)
	}
	packed := layout.Pack{Packing: layout.Compressed, Term: 61, Lineage: identity.Lineage,
		Entries:  []layout.PackedEntry{{Index: 62, Span: layout.Span{To: 63}, Dropped: true}, {Index: 64, Span: layout.Span{From: 63, To: 165}, Kind: protocol.KindBatch}},
		Sections: []layout.Section{{Span: layout.Span{From: 66, To: 165}, Compressed: true, Sum: 67, Extents: []layout.Extent{{From: 4096, To: 4168}}}},
	}
	packed.EncodeTable()
	for _, format := range []struct {
		name    string
		version int
		written []byte
		want    string
	}{
		{"head record", layout.PlainHeadVersion, layout.AppendHead(nil, &layout.Head{
			Identity: identity, Boot: 43, Counter: 44, HardState: hardState, Promise: protocol.Attempt{Epoch: 45, ID: 46},
			Last: 47, Frames: 48, Transaction: 53, Log: sums.Log, Marks: sums.Marks, Pairs: sums.Pairs, Record: 54, Tag: layout.Tag{55},
			Opened: true, Segments: layout.Segments{{{From: 4096, To: 8192}}, {{From: 12288, To: 20480}}},
		}), "6 0f1c54c4"},
		{"keys, values and sums of the store", layout.PlainHeadVersion, store, "6 aab7576e"},
		{"checkpoint record", layout.CheckpointVersion, layout.AppendCheckpoint(nil, &checkpoint), "1 8e0cef77"},
		{"reference", layout.PlainHeadVersion, append(layout.AppendPieceKey(nil, key), reference...), "6 1e949e3f"},
		{"pack record", layout.PackVersion, slices.Concat(packed.Record()), "1 2be6dc5a"},
		{"form of an entry in a chunk", feature.Packs, snapshot.AppendForm([]byte{snapshot.RecordForm}, layout.Form{Packing: layout.Packed, Holes: []layout.Span{{From: 69, To: 70}}}), "4 ffe46121"},
		{"frame", segment.FrameVersion, frame, "3 7049b7ef"},
		{"header of the segment file", segment.PlainFileVersion, segment.AppendFileHeader(nil, segment.Header{Tag: layout.Tag{59}}), "1 446e0d0a"},
		{"header of an encrypted segment file", segment.FileVersion, segment.AppendFileHeader(nil, segment.Header{Tag: layout.Tag{59}, Key: layout.KeyID{60}}), "2 4f4591d7"},
		{"head record of an encrypted store", layout.HeadVersion, layout.AppendHead(nil, &layout.Head{Identity: identity, Key: layout.KeyID{60}}), "7 d6af8bb8"},
		{"current of an encrypted store", directory.PointerVersion, directory.EncodePointer(&directory.Pointer{Owner: layout.Owner(owner), Key: layout.KeyID{60}}), "4 d4c5feb5"},
		{"chunk of a copy, and what it has as in the store", int(chunk[4]), append(chunk, store...), "1 cae13c12"},
		{"chunk at level 3", snapshot.ChunkVersion, raised, "2 7d4eb5d0"},
		{"current at level 3", 3, directory.EncodePointer(&directory.Pointer{Owner: layout.Owner(owner), Level: 3}), "3 5307c291"},
		{"current", 2, directory.EncodePointer(&directory.Pointer{Owner: layout.Owner(owner), Serial: 49, Current: true, Identity: identity, Replaced: checkpoint.Replaced, Aside: directory.Note{
			Serial: 50, Identity: identity, Reason: "reason", Time: time.Unix(51, 0),
		}}), "2 c7dea46a"},
		{"note", directory.NoteVersion, directory.EncodeNote(&directory.Note{Serial: 50, Identity: identity, Reason: "reason", Time: time.Unix(51, 0)}), "1 ffb1c51c"},
	} {
		sum := fmt.Sprintf("%d %08x", format.version, crc32.ChecksumIEEE(format.written))
		if sum != format.want {
			t.Errorf("%s: version and checksum are %q, they were %q", format.name, sum, format.want)
		}
	}
}
