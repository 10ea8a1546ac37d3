package layout

import (
	"encoding/binary"
	"encoding/hex"
	"errors"

	"holdfast/protocol"
)

// PageSize is the size of the index's pages.
const PageSize = 8192

// The buckets of the index, in the order of their names, and the single key of the first two.
const (
	CheckpointBucket = "checkpoint"
	HeadBucket       = "head"
	MarksBucket      = "marks"  // where the term or lineage of the log changes
	PacksBucket      = "packs"  // the packed entries of the log; the first pack creates it
	PairsBucket      = "pairs"  // the state machine's checkpoint
	PiecesBucket     = "pieces" // the unpacked entries of the log

	CheckpointKey = "checkpoint"
	HeadKey       = "head"
)

// Buckets are the buckets of every index, in ascending order.
var Buckets = []string{CheckpointBucket, HeadBucket, MarksBucket, PairsBucket, PiecesBucket}

// ErrChecksum says that bytes differ from those that were written.
var ErrChecksum = errors.New("checksum mismatch")

// Tag identifies one store's files. It is random and never zero. The index, the segment file,
// every frame and the sync mark carry it.
type Tag [8]byte

// NewTag draws a tag.
func NewTag(random func() uint64) (tag Tag) {
	for tag == (Tag{}) {
		binary.LittleEndian.PutUint64(tag[:], random())
	}
	return tag
}

// KeyID names the key of an encrypted store. It is zero for a store that is not encrypted.
type KeyID [8]byte

// String returns hexadecimal digits, or nothing for the zero ID.
func (id KeyID) String() string {
	if id == (KeyID{}) {
		return ""
	}
	return hex.EncodeToString(id[:])
}

// The versions of the head record. Package legacy reads the versions 3 to 5.
const (
	// HeadVersion adds the key ID, and is written only in an encrypted store.
	HeadVersion      = 7
	PlainHeadVersion = 6
)

// Head is the record that every transaction of the index writes.
//
//	| version 1 | store ID 8 | lineage 16 | boot 8 | counter 8 | hard state 32 | promise 16 |
//	| last index 8 | last frame 8 | transaction 8 | totals of pieces, marks and pairs 72  |
//	| checksum of the checkpoint record 4 | tag 8 | opened 1                              |
//	| extents of the small segment | extents of the large segment | key ID 8 | checksum 4 |
type Head struct {
	Identity  protocol.Identity
	Boot      uint64
	Counter   uint64
	HardState protocol.HardState
	Promise   protocol.Attempt
	Last      uint64 // index of the last entry
	Frames    uint64 // the index contains the frames up to this number
	// Transaction is the bbolt transaction that wrote the record. It exposes a root page whose
	// write the disk has lost.
	Transaction       uint64
	Log, Marks, Pairs Totals
	// Record is the checksum of the checkpoint record, so an older one cannot stand in for it.
	Record uint32
	Tag    Tag
	// Opened: a node has used the store. It is false in a file that was only built.
	Opened bool
	// Segments say where the frames after Frames begin.
	Segments Segments
	Key      KeyID
}

// Segments are the extents of the two active segments. A frame with a large entry goes to the
// large segment, and any other frame to the small one.
type Segments [2][]Extent

// The positions in Segments.
const (
	SmallSegment = iota
	LargeSegment
)

// AppendHead appends the head record to dst, which is empty.
func AppendHead(dst []byte, h *Head) []byte {
	dst = append(dst, PlainHeadVersion)
	dst = binary.LittleEndian.AppendUint64(dst, uint64(h.Identity.Store))
	dst = protocol.AppendLineage(dst, h.Identity.Lineage)
	dst = binary.LittleEndian.AppendUint64(dst, h.Boot)
	dst = binary.LittleEndian.AppendUint64(dst, h.Counter)
	dst = AppendHardState(dst, h.HardState)
	for _, n := range [...]uint64{h.Promise.Epoch, uint64(h.Promise.ID), h.Last, h.Frames, h.Transaction} {
		dst = binary.LittleEndian.AppendUint64(dst, n)
	}
	dst = AppendTotals(AppendTotals(AppendTotals(dst, h.Log), h.Marks), h.Pairs)
	dst = binary.LittleEndian.AppendUint32(dst, h.Record)
	dst = append(dst, h.Tag[:]...)
	opened := byte(0)
	if h.Opened {
		opened = 1
	}
	dst = append(dst, opened)
	for _, extents := range h.Segments {
		dst = appendExtents(dst, extents)
	}
	if h.Key != (KeyID{}) {
		dst[0] = HeadVersion
		dst = append(dst, h.Key[:]...)
	}
	return AppendSum(dst, HeadKey)
}

// DecodeHead checks and decodes the head record.
func DecodeHead(record []byte) (Head, error) {
	version := byte(HeadVersion)
	if len(record) > 0 && record[0] <= PlainHeadVersion {
		version = PlainHeadVersion
	}
	r, err := OpenRecord(record, HeadKey, version)
	if err != nil {
		return Head{}, err
	}
	h := ReadHeadStart(&r)
	h.Record = r.Uint32()
	copy(h.Tag[:], r.Bytes(uint64(len(h.Tag))))
	opened := r.Byte()
	if h.Opened = opened == 1; opened > 1 {
		r.Fail()
	}
	for i := range h.Segments {
		h.Segments[i] = readExtents(&r, nil)
	}
	if version == HeadVersion {
		copy(h.Key[:], r.Bytes(uint64(len(h.Key))))
	}
	return h, r.Done("head record")
}

// ReadHeadStart reads the fields up to the totals, which all versions of the record have.
func ReadHeadStart(r *protocol.Reader) (h Head) {
	h.Identity.Store = protocol.StoreID(r.Uint64())
	h.Identity.Lineage = r.Lineage()
	h.Boot, h.Counter = r.Uint64(), r.Uint64()
	h.HardState = ReadHardState(r)
	h.Promise.Epoch, h.Promise.ID = r.Uint64(), protocol.AttemptID(r.Uint64())
	h.Last, h.Frames, h.Transaction = r.Uint64(), r.Uint64(), r.Uint64()
	h.Log, h.Marks, h.Pairs = ReadTotals(r), ReadTotals(r), ReadTotals(r)
	return h
}

// AppendHardState appends term, vote, commit and release.
func AppendHardState(dst []byte, h protocol.HardState) []byte {
	for _, n := range [...]uint64{h.Term, uint64(h.Vote), h.Commit, h.Release} {
		dst = binary.LittleEndian.AppendUint64(dst, n)
	}
	return dst
}

// ReadHardState reads what AppendHardState wrote.
func ReadHardState(r *protocol.Reader) protocol.HardState {
	return protocol.HardState{Term: r.Uint64(), Vote: protocol.StoreID(r.Uint64()), Commit: r.Uint64(), Release: r.Uint64()}
}
