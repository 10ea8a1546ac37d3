package wal

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"slices"

	"holdfast/internal/feature"
	"holdfast/protocol"
	"holdfast/wal/internal/fsys"
	"holdfast/wal/internal/layout"
	"holdfast/wal/internal/snapshot"
)

// A snapshot with its continuation may be far larger than the state at its end. A restore that lacks the space for all
// of it reads both twice. ScanSnapshot first gives them to a state machine, and Continuation.Checkpoint then tells the
// stage which entries it can leave out.

// ScanSnapshot passes the checkpoint of a snapshot to begin, with all its pairs as Puts. It then passes each entry to
// take, in ascending order. Both may keep what they get.
func ScanSnapshot(next Chunks, begin func(*protocol.Checkpoint) error, take func(*protocol.Entry) error) error {
	s := &scanner{begin: begin, take: take}
	if err := eachChunk(next, func(chunk []byte) error { return s.intake.Chunk(chunk, s) }); err != nil {
		return err
	}
	if !s.intake.Done() {
		return errors.New("the end of the snapshot is missing")
	}
	return s.endPairs()
}

// scanner is the snapshot.Sink of ScanSnapshot.
type scanner struct {
	noSink
	intake snapshot.Intake
	begin  func(*protocol.Checkpoint) error // nil once it was called
	take   func(*protocol.Entry) error

	pairs []protocol.Pair
	entry protocol.Entry // that is arriving
	size  int            // of its data
}

func (s *scanner) Pair(key, value []byte) error {
	s.pairs = append(s.pairs, protocol.Pair{Key: bytes.Clone(key), Value: bytes.Clone(value[layout.PairSumBytes:])})
	return nil
}

func (s *scanner) endPairs() error {
	begin, c := s.begin, &s.intake.Manifest.Checkpoint
	if begin == nil {
		return nil
	}
	s.begin = nil
	return begin(&protocol.Checkpoint{Index: c.Index, Horizon: c.Horizon, Stamp: c.Stamp, Puts: s.pairs})
}

func (s *scanner) Piece(key, data []byte) error {
	if err := s.endPairs(); err != nil {
		return err
	}
	if k, _ := layout.ParsePieceKey(key); k.Piece == 0 {
		s.entry, s.size = k.Header.Protocol(k.Index, make([]byte, 0, k.Header.Size)), int(k.Header.Size)
	}
	s.entry.Data = append(s.entry.Data, data...)
	if len(s.entry.Data) < s.size {
		return nil
	}
	entry := s.entry
	return s.take(&entry)
}

// tightSink saves space. It packs the entries up to the checkpoint, as a running store does. With a later checkpoint, it
// passes on neither the pairs of the snapshot nor the dead entries.
type tightSink struct {
	*builder
	stage *Stage
}

func (s tightSink) Pair(key, value []byte) error {
	if s.stage.later != nil {
		return nil
	}
	return s.builder.Pair(key, value)
}

func (s tightSink) Piece(key, data []byte) error {
	g := s.stage
	k, _ := layout.ParsePieceKey(key)
	checkpoint := g.intake.Manifest.Checkpoint.Index
	if g.later != nil {
		checkpoint = g.later.Index
		if _, isDead := slices.BinarySearch(g.later.Dead, k.Index); isDead {
			s.builder.Form(layout.Form{})
			return nil
		}
	}
	mayPack := k.Piece == 0 && k.Header.Size > 0 && k.Index <= checkpoint && g.intake.Level >= feature.Packs
	switch {
	case mayPack && g.compress:
		s.form.Packing = layout.Compressed
	case mayPack && !k.Header.Large():
		s.form.Packing = max(s.form.Packing, layout.Packed)
	}
	return s.builder.Piece(key, data)
}

// sink returns the receiver of the stage's records.
func (g *Stage) sink() snapshot.Sink {
	if g.later == nil && !g.compress {
		return g.builder
	}
	return tightSink{g.builder, g}
}

// adoptCheckpoint puts the later checkpoint in the place of the snapshot's own.
func (g *Stage) adoptCheckpoint() error {
	c, end := &g.intake.Manifest.Checkpoint, &g.intake.Manifest.End
	if g.later.Index != end.Last {
		return errors.New("the checkpoint is not that of the last entry")
	}
	c.Index, c.Horizon, c.Stamp = end.Last, end.Last, g.later.Stamp
	c.Configuration, c.Epoch, c.Foundings = end.Configuration, end.Epoch, slices.Clone(end.Foundings)
	var stored []byte
	for _, pair := range g.later.Puts {
		stored = append(binary.LittleEndian.AppendUint32(stored[:0], g.intake.Pair(pair.Key, pair.Value)), pair.Value...)
		if err := g.builder.Pair(pair.Key, stored); err != nil {
			return err
		}
	}
	return nil
}

// Fits reports whether the directory has the space in which a node can start on a snapshot of so many bytes.
func (d *Dir) Fits(bytes int64) bool {
	need := restoredBytes(bytes)
	if limit := d.maxBytes(); limit > 0 && limit < need {
		return false
	}
	f, err := os.Open(d.path)
	if err != nil {
		return true // the writes will tell
	}
	defer f.Close()
	return fsys.Available(f) >= need
}
