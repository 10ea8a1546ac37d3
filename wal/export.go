package wal

import (
	"encoding/binary"
	"fmt"

	"holdfast/internal/feature"
	"holdfast/protocol"
	"holdfast/wal/internal/layout"
	"holdfast/wal/internal/pagecheck"
	"holdfast/wal/internal/snapshot"
)

// MaxChunkBytes bounds a chunk of a snapshot.
const MaxChunkBytes = snapshot.MaxChunkBytes

const (
	smallestChunk = 16 << 10
	largestChunk  = 8 << 20
)

// Extent says where a copy ends, and what the log says up to there.
type Extent struct {
	// Last is the index of the copy's last entry: committed in the sense of Raft,
	// durable here, and not below the checkpoint.
	Last          uint64
	Configuration protocol.Configuration
	Epoch         uint64
	Foundings     []protocol.Founding
}

// Export reads the checkpoint of a store, with all entries at or below it that
// are there and those above it up to the end of the copy, for a node that joins.
// New entries may be committed meanwhile; a checkpoint may not, and no entry dropped.
// The chunks are not encrypted, and are the same whatever key the store has.
type Export struct {
	store    *Store
	level    int
	sequence uint32
	tag      byte // of the record that comes next
	manifest snapshot.Manifest
	marks    []protocol.Mark
	pairs    pairWalk
	pieces   pieceWalk
	totals   snapshot.Totals
	sent     int64
	total    int64
	shrink   float64 // the store's size as a share of its size without compression
	done     bool
	begun    []byte // the chunk that a hole has interrupted
}

// Export begins a copy up to end. ErrNoFounding: the entries up to there do not
// contain the founding of the store's lineage, so that the copy would not belong
// to it.
func (s *Store) Export(end Extent) (*Export, error) {
	st := s.states.Load().durable
	checkpoint := &st.checkpoint
	if end.Last < checkpoint.Index || end.Last > st.head.Last {
		return nil, fmt.Errorf("export %s up to %d, with a checkpoint at %d and the last entry %d: %w", s.path, end.Last, checkpoint.Index, st.head.Last, ErrNotPresent)
	}
	if mark, ok := st.mark(end.Last); !ok || end.Last == 0 || mark.Lineage != st.head.Identity.Lineage {
		return nil, fmt.Errorf("export %s: %w", s.path, ErrNoFounding)
	}
	x := &Export{
		store:  s,
		level:  s.Level(),
		tag:    snapshot.RecordManifest,
		pairs:  pairWalk{store: s, checkpoints: st.checkpoints},
		pieces: pieceWalk{store: s, checkpoints: st.checkpoints, index: 1, to: end.Last},
		total:  int64(st.head.Log.Bytes + st.head.Pairs.Bytes),
	}
	x.shrink = float64(x.total+1) / float64(x.total+1+st.saved)
	for _, m := range st.marks {
		if m.Index > end.Last {
			break
		}
		x.marks = append(x.marks, m)
		x.totals.Marks.Add(layout.HashMark(m), 8+layout.MarkValueBytes)
	}
	x.manifest = snapshot.Manifest{
		Lineage:    st.head.Identity.Lineage,
		Marks:      uint64(len(x.marks)),
		Checkpoint: *checkpoint,
		End:        snapshot.End(end),
	}
	return x, nil
}

// Level returns the level that a reader of the chunks has to support.
func (x *Export) Level() int { return x.level }

// Next returns the next chunk, of about maxBytes (at least 16 KiB and at most
// 8 MiB are used). done: it is the last one. The memory is the caller's.
// ErrCheckpointMoved: a checkpoint was made, or an entry dropped, meanwhile; begin again.
// *HoleError: nothing is lost; call Next again after the repair, or after CarryHoles.
func (x *Export) Next(maxBytes int) (chunk []byte, done bool, err error) {
	if x.done {
		return nil, true, nil
	}
	maxBytes = min(max(maxBytes, smallestChunk), largestChunk)
	if chunk, x.begun = x.begun, nil; chunk == nil {
		chunk = snapshot.BeginChunk(make([]byte, 0, maxBytes+pagecheck.PageSize))
	}
	for len(chunk) < maxBytes && !x.done {
		if chunk, err = x.fill(chunk, maxBytes); err != nil {
			x.begun = chunk
			return nil, false, err
		}
	}
	snapshot.SealChunk(chunk, x.sequence, x.level)
	x.sequence++
	return chunk, x.done, nil
}

// CarryHoles lets the entry at which Next has stopped travel with its holes. It returns false below
// level 4, whose snapshots cannot have any.
func (x *Export) CarryHoles() bool {
	if x.level < feature.Packs {
		return false
	}
	x.pieces.carried = x.pieces.index
	return true
}

// fill appends records of one kind, and moves on to the next kind after the last.
func (x *Export) fill(chunk []byte, maxBytes int) ([]byte, error) {
	switch x.tag {
	case snapshot.RecordManifest:
		x.tag = snapshot.RecordMark
		return snapshot.AppendRecord(chunk, snapshot.RecordManifest, snapshot.AppendManifest(nil, &x.manifest)), nil
	case snapshot.RecordMark:
		for len(x.marks) > 0 && len(chunk) < maxBytes {
			chunk = snapshot.AppendRecord(chunk, snapshot.RecordMark, layout.MarkKey(nil, x.marks[0]), layout.AppendMarkValue(nil, x.marks[0]))
			x.marks = x.marks[1:]
		}
		if len(x.marks) == 0 {
			x.tag = snapshot.RecordPair
		}
		return chunk, nil
	case snapshot.RecordPair:
		return x.fillPairs(chunk, maxBytes)
	case snapshot.RecordPiece:
		return x.fillPieces(chunk, maxBytes)
	}
	x.done = true
	return snapshot.AppendRecord(chunk, snapshot.RecordEnd, snapshot.AppendTotals(nil, x.totals)), nil
}

func (x *Export) fillPairs(chunk []byte, maxBytes int) ([]byte, error) {
	pairs, err := x.pairs.next(maxBytes - len(chunk))
	if err == nil {
		err = x.store.openPairs(pairs)
	}
	if err != nil {
		return nil, err
	}
	for _, pair := range pairs {
		length := binary.AppendUvarint(nil, uint64(len(pair.Key)))
		sum, size := x.pairs.Pair(pair.Key, pair.Value), len(pair.Key)+layout.PairSumBytes+len(pair.Value)
		chunk = snapshot.AppendRecord(chunk, snapshot.RecordPair, length, pair.Key, binary.LittleEndian.AppendUint32(nil, sum), pair.Value)
		x.totals.Pairs.Add(layout.HashPair(pair.Key, sum), size)
		x.sent += int64(size)
	}
	if len(pairs) == 0 {
		x.tag = snapshot.RecordPiece
	}
	return chunk, nil
}

func (x *Export) fillPieces(chunk []byte, maxBytes int) ([]byte, error) {
	done, err := x.pieces.next(func(form layout.Form, key, data []byte) bool {
		if form.Packing != layout.Unpacked && x.level >= feature.Packs {
			chunk = snapshot.AppendRecord(chunk, snapshot.RecordForm, snapshot.AppendForm(nil, form))
		}
		chunk = snapshot.AppendRecord(chunk, snapshot.RecordPiece, key, data)
		x.totals.Log.Add(layout.HashKey(key), len(key)+len(data))
		if x.sent += int64(len(data)); x.pieces.read.Packing == layout.Unpacked {
			x.sent += int64(len(key))
		}
		return len(chunk) < maxBytes
	})
	if done {
		x.tag = snapshot.RecordEnd
	}
	return chunk, err
}

// Progress tells how many bytes of keys and values were read, and about how many
// there are, both as the store keeps them. The chunks of a compressed store are
// larger. Total counts entries above the checkpoint too, and sent reaches it only at the end.
func (x *Export) Progress() (sent, total int64) {
	if x.done {
		return x.total, x.total
	}
	return int64(float64(x.sent) * x.shrink), x.total
}

// Close ends the export. Nothing in the store waits for it.
func (x *Export) Close() { x.done = true }
