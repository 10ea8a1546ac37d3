package indexdb

import (
	"errors"
	"fmt"
	"slices"

	"holdfast/protocol"
	"holdfast/wal/internal/fsys"
	"holdfast/wal/internal/layout"
	"holdfast/wal/internal/pagecheck"
)

// Survey is the result of one walk over an index: everything that a store keeps in memory, and the
// proof that no key is missing, foreign or changed. The bytes of pieces and pairs are checked only
// when they are read.
type Survey struct {
	Head                   layout.Head
	Checkpoint             layout.Checkpoint
	HasHead, HasCheckpoint bool
	Marks                  []protocol.Mark
	Present                *Presence // the entries at or below the horizon
	// Blocks is the set of the segment file's blocks that entries and segments use.
	Blocks []layout.Extent
	Large  LargeEntries
	// Padding is how much more the large entries that are stored by value would take in whole blocks.
	Padding int64
	Packs   Packs

	Meta pagecheck.Meta  // the meta page that led to all this
	Walk *pagecheck.Walk // knows the pages in use; it must not read any more

	format             Format
	log, marked, pairs layout.Totals // as counted
	record             uint32        // the checksum of the checkpoint record
	sums               layout.Summer

	index     uint64 // of the entry that the walk is in
	size      uint32
	nextPiece uint32
	whole     uint64 // no entry is missing from the horizon up to here
}

// Format adapts a walk to a format of an earlier release. The zero value is today's format.
type Format struct {
	DecodeHead func(record []byte) (layout.Head, error)
	// Bucket names one more bucket that the file may have, and Visit gets its keys.
	Bucket string
	Visit  func(key, value []byte) error
}

// Check walks an index that is mapped as data. After an error the survey has what was learned
// until then. Progress may be nil.
func Check(data []byte, progress func(done, total int64)) (*Survey, error) {
	var newer pagecheck.Meta
	if err := fsys.Guard(func() (err error) {
		newer, _, err = pagecheck.ReadMetas(data)
		return err
	}); err != nil {
		return &Survey{}, err
	}
	s, err := CheckTree(data, newer, Format{DecodeHead: layout.DecodeHead}, progress)
	if err == nil && newer.Listed() {
		err = fsys.Guard(func() error { return s.Walk.Freelist(newer.Freelist) })
	}
	return s, err
}

// CheckTree walks what one meta page leads to.
func CheckTree(data []byte, meta pagecheck.Meta, format Format, progress func(done, total int64)) (*Survey, error) {
	s := &Survey{Present: &Presence{}, Packs: Packs{Holes: map[uint64][]layout.Span{}}, Meta: meta, format: format}
	return s, fsys.Guard(func() (err error) {
		if s.Walk, err = pagecheck.NewWalk(data, meta); err != nil {
			return err
		}
		s.Walk.Visit, s.Walk.Progress = s.visit, progress
		if err := s.Walk.All(meta.Root); err != nil {
			return err
		}
		return s.finish()
	})
}

// visit takes one key. It keeps no reference to the map.
func (s *Survey) visit(bucket string, key, value []byte) (err error) {
	switch bucket {
	case layout.CheckpointBucket:
		s.Checkpoint, err = layout.DecodeCheckpoint(value)
		if s.HasCheckpoint = err == nil && string(key) == layout.CheckpointKey; s.HasCheckpoint {
			s.record = layout.RecordSum(value)
		}
		s.whole = s.Checkpoint.Horizon
	case layout.HeadBucket:
		s.Head, err = s.format.DecodeHead(value)
		s.HasHead = err == nil && string(key) == layout.HeadKey
	case layout.MarksBucket:
		var m protocol.Mark
		if m, err = layout.DecodeMark(key, value); err == nil {
			s.Marks = append(s.Marks, m)
			s.marked.Add(layout.HashMark(m), len(key)+len(value))
		}
	case layout.PacksBucket:
		err = s.pack(key, value)
	case layout.PairsBucket:
		sum, ok := layout.PairSum(value)
		if !ok {
			return errors.New("checkpoint: a value without a checksum")
		}
		s.pairs.Add(layout.HashPair(key, sum), len(key)+len(value))
	case layout.PiecesBucket:
		err = s.piece(key, value)
	case s.format.Bucket: // never empty: a walk refuses empty keys
		err = s.format.Visit(key, value)
	default:
		err = fmt.Errorf("unknown bucket %q", bucket)
	}
	return err
}

// piece checks that pieces follow each other without a gap, with the lengths that their header states.
func (s *Survey) piece(key, value []byte) error {
	k, ok := layout.ParsePieceKey(key)
	if !ok {
		return fmt.Errorf("log: key %x is invalid", key)
	}
	s.log.Add(layout.HashKey(key), storedBytes(&k, key, value))
	if k.HasHeader() {
		if err := s.beginEntry(&k); err != nil {
			return err
		}
	}
	if k.Piece == layout.ReferencePiece {
		e := s.Large.next()
		if err := s.sums.DecodeReference(e, &k, value); err != nil {
			return fmt.Errorf("entry %d: %w", k.Index, err)
		}
		s.Blocks, s.nextPiece = e.AppendBlocks(s.Blocks), layout.Pieces(s.size)
		return nil
	}
	if k.Index != s.index || k.Piece != s.nextPiece || k.Piece >= layout.Pieces(s.size) {
		return fmt.Errorf("entry %d: piece %d out of place", k.Index, k.Piece)
	}
	if from, to := layout.PieceSpan(s.size, k.Piece); len(value) != int(to-from) {
		return fmt.Errorf("entry %d: piece %d has %d bytes of %d", k.Index, k.Piece, len(value), to-from)
	}
	if k.Header.Large() {
		s.Padding += layout.RoundUp(int64(s.size)) - int64(s.size)
	}
	s.nextPiece++
	return nil
}

// storedBytes is what a key of the log counts for in the totals. A reference counts with its entry.
func storedBytes(k *layout.PieceKey, key, value []byte) int {
	if k.Piece == layout.ReferencePiece {
		return len(key) + len(value) + int(k.Header.Size)
	}
	return len(key) + len(value)
}

func (s *Survey) beginEntry(k *layout.PieceKey) error {
	if err := s.endEntry(); err != nil {
		return err
	}
	switch mark, ok := layout.FindMark(s.Marks, k.Index); {
	case !ok || mark.Term != k.Header.Term || mark.Lineage != k.Header.Lineage:
		return fmt.Errorf("entry %d: term and lineage are not those of the log", k.Index)
	case k.Index == s.index || s.isPacked(k.Index):
		return fmt.Errorf("entry %d is stored twice", k.Index)
	case k.Index <= s.Checkpoint.Horizon:
		s.Present.Set(k.Index, k.Index)
	case k.Index != s.whole+1:
		return fmt.Errorf("entry %d is missing", s.whole+1)
	default:
		s.whole = k.Index
	}
	s.index, s.size, s.nextPiece = k.Index, k.Header.Size, 0
	return nil
}

func (s *Survey) endEntry() error {
	s.passPacked()
	if s.index != 0 && s.nextPiece != layout.Pieces(s.size) {
		return fmt.Errorf("entry %d: piece %d is missing", s.index, s.nextPiece)
	}
	return nil
}

// finish compares what the walk has found with the head record.
func (s *Survey) finish() error {
	if err := s.endEntry(); err != nil {
		return err
	}
	var overlap bool
	s.Blocks, overlap = layout.Sorted(append(s.Blocks, slices.Concat(s.Head.Segments[:]...)...))
	buckets := slices.DeleteFunc(slices.Clone(s.Walk.Buckets), func(name string) bool { return name == s.format.Bucket || name == layout.PacksBucket })
	switch h := &s.Head; {
	case !s.HasHead || !s.HasCheckpoint:
		return errors.New("a record is missing")
	case h.Transaction != s.Meta.Tx:
		return fmt.Errorf("the head record is of transaction %d, not of %d", h.Transaction, s.Meta.Tx)
	case h.Record != 0 && h.Record != s.record: // version 3 of the head record has no checksum of it
		return errors.New("the checkpoint record is not the one that was written last")
	case s.log != h.Log:
		return fmt.Errorf("log: the keys are not those that were written (%d of %d)", s.log.Count, h.Log.Count)
	case s.marked != h.Marks:
		return fmt.Errorf("marks: the keys are not those that were written (%d of %d)", s.marked.Count, h.Marks.Count)
	case s.pairs != h.Pairs:
		return fmt.Errorf("checkpoint: the keys are not those that were written (%d of %d)", s.pairs.Count, h.Pairs.Count)
	case s.whole != h.Last:
		return fmt.Errorf("entry %d is missing", s.whole+1)
	case s.Checkpoint.Index > h.Last:
		return fmt.Errorf("checkpoint at %d after the last entry %d", s.Checkpoint.Index, h.Last)
	case len(s.Marks) == 0 && h.Last > 0, len(s.Marks) > 0 && (s.Marks[0].Index != 1 || s.Marks[len(s.Marks)-1].Index > h.Last):
		return errors.New("marks: they do not span the log")
	case !slices.Equal(buckets, layout.Buckets): // an empty bucket has no key that the totals would miss
		return fmt.Errorf("the buckets are %.20q, not %q", buckets, layout.Buckets)
	case overlap:
		return errors.New("a block of the segment file is used twice")
	}
	return nil
}
