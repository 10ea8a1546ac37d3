package wal

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"holdfast/protocol"
	"holdfast/wal/internal/fsys"
	"holdfast/wal/internal/layout"
	"holdfast/wal/internal/seal"
)

// Entries reads the entries from lo up to but not including hi, as many as fit
// into maxBytes of data, but at least one. Their memory belongs to the caller.
// ErrCompacted: lo is below First. ErrNotPresent: hi is above Last+1. The entries end before
// one with a hole; *HoleError: the first one has it.
func (s *Store) Entries(lo, hi uint64, maxBytes int) (entries []protocol.Entry, err error) {
	err = s.ScanEntries(nil, lo, hi, maxBytes, func(e protocol.Entry) (next []byte) {
		entries = append(entries, e)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return entries, nil
}

// ScanEntries calls fn for each entry that Entries would return. It reads the first entry into the memory of buffer, and
// each later one into the memory that fn returns. Either may be nil. Fn must be brief, and must not use the store.
func (s *Store) ScanEntries(buffer []byte, lo, hi uint64, maxBytes int, fn func(protocol.Entry) (next []byte)) error {
	return s.View(func(r *Reader) error {
		switch {
		case lo <= r.st.checkpoint.Horizon:
			return fmt.Errorf("read entry %d: %w, which is %d", lo, ErrCompacted, r.st.checkpoint.Horizon+1)
		case hi > r.st.head.Last+1:
			return fmt.Errorf("read entry %d: %w: the last one is %d", hi-1, ErrNotPresent, r.st.head.Last)
		}
		for index := lo; index < hi; index++ {
			limit := maxBytes
			if index == lo {
				limit = math.MaxInt
			}
			e, fits, err := r.entryInto(buffer, index, limit)
			if _, isHole := err.(*HoleError); isHole && index > lo {
				return nil
			}
			if err != nil || !fits {
				return err
			}
			buffer = fn(e)
			maxBytes -= len(e.Data)
		}
		return nil
	})
}

// EntryBytes returns the size of an entry's data, without reading the segment file. Its errors are
// those of Reader.Read, except that holes do not matter.
func (s *Store) EntryBytes(index uint64) (bytes int, err error) {
	err = s.View(func(r *Reader) error {
		e, err := r.locate(index)
		bytes = int(e.size)
		return err
	})
	return bytes, err
}

// Indices calls fn for every entry from lo up to but not including hi that is
// there, in ascending order and without reading the file. fn's error ends it.
func (s *Store) Indices(lo, hi uint64, fn func(index uint64) error) error {
	st := s.states.Load().durable
	lo, hi = max(lo, 1), min(hi, st.head.Last+1)
	if err := s.present.Each(lo, min(hi, st.checkpoint.Horizon+1), fn); err != nil {
		return err
	}
	for index := max(lo, st.checkpoint.Horizon+1); index < hi; index++ {
		if err := fn(index); err != nil {
			return err
		}
	}
	return nil
}

// has reports whether the store has an entry, as of a state or later.
func (s *Store) has(st *state, index uint64) bool {
	return index != 0 && index <= st.head.Last && (index > st.checkpoint.Horizon || s.present.Has(index))
}

// EachEntry calls fn for every entry from lo up to but not including hi that the store still
// has, also at or below the horizon, in ascending order. fn's error ends it.
func (s *Store) EachEntry(lo, hi uint64, fn func(*protocol.Entry) error) error {
	return s.Indices(lo, hi, func(index uint64) error {
		var entry protocol.Entry
		err := s.View(func(r *Reader) (err error) {
			entry, _, err = r.entry(index, math.MaxInt)
			return err
		})
		if err != nil {
			return err
		}
		return fn(&entry)
	})
}

// checkpointStep bounds the bytes of pairs that one read transaction copies.
const checkpointStep = 1 << 20

// LoadCheckpoint calls fn with every pair of the checkpoint, ordered by key. The
// slices are valid until fn returns. fn's error ends it. ErrCheckpointMoved: a
// checkpoint was committed meanwhile.
func (s *Store) LoadCheckpoint(fn func(key, value []byte) error) error {
	w := pairWalk{store: s, checkpoints: s.states.Load().durable.checkpoints}
	for {
		pairs, err := w.next(checkpointStep)
		if err == nil {
			err = s.openPairs(pairs)
		}
		if err != nil || len(pairs) == 0 {
			return err
		}
		for _, pair := range pairs {
			if err := fn(pair.Key, pair.Value); err != nil {
				return err
			}
		}
	}
}

// pairWalk reads the pairs of one checkpoint in short read transactions.
type pairWalk struct {
	store       *Store
	checkpoints uint64 // of the state that is being read
	after       []byte // the last key that was read
	seen        layout.Totals
	loose       bool         // checkpoints may be made meanwhile: pairs are only checked one by one
	device      *indexDevice // nil: the index is read through the memory map
	layout.Summer
}

// next returns copies of the stored pairs that follow, about maxBytes of them but at
// least one; none at the end. All have been checked, and at the end also that
// none was missing.
func (w *pairWalk) next(maxBytes int) (pairs []protocol.Pair, err error) {
	now, err := w.store.begin()
	if err != nil {
		return nil, err
	}
	defer now.end()
	if now.st.checkpoints != w.checkpoints && !w.loose {
		return nil, fmt.Errorf("read the checkpoint of %s: %w", w.store.path, ErrCheckpointMoved)
	}
	if err := fsys.Guard(func() error {
		pairs, err = w.copy(now.cursor(layout.PairsBucket, w.device), maxBytes)
		return err
	}); err != nil {
		return nil, w.store.fail("checkpoint", err)
	}
	for _, pair := range pairs {
		sum, _ := layout.PairSum(pair.Value)
		if !w.PairIntact(pair.Key, pair.Value) {
			return nil, w.store.fail(fmt.Sprintf("checkpoint, key %x", pair.Key), layout.ErrChecksum)
		}
		w.seen.Add(layout.HashPair(pair.Key, sum), len(pair.Key)+len(pair.Value))
	}
	for i := range pairs {
		pairs[i].Value = pairs[i].Value[layout.PairSumBytes:]
	}
	if len(pairs) == 0 && !w.loose && w.seen != now.st.head.Pairs {
		return nil, w.store.fail("checkpoint", fmt.Errorf("%d pairs of %d", w.seen.Count, now.st.head.Pairs.Count))
	}
	return pairs, nil
}

// copy takes pairs out of the index, with their checksums.
func (w *pairWalk) copy(cursor cursor, maxBytes int) (pairs []protocol.Pair, err error) {
	key, value := cursor.Seek(w.after)
	if w.after != nil && slices.Equal(key, w.after) {
		key, value = cursor.Next()
	}
	size := 0
	for ; key != nil; key, value = cursor.Next() {
		if len(key) > layout.MaxPairKeyBytes || len(value) < layout.PairSumBytes || len(value) > layout.PairSumBytes+layout.MaxPairValueBytes+seal.Overhead {
			return nil, errors.New("a pair of wrong length")
		}
		size += len(key) + len(value)
		if len(pairs) > 0 && size > maxBytes {
			break
		}
		pairs = append(pairs, protocol.Pair{Key: slices.Clone(key), Value: slices.Clone(value)})
	}
	if len(pairs) > 0 {
		w.after = pairs[len(pairs)-1].Key
	}
	return pairs, nil
}

// pieceWalk reads the log in short read transactions, as the pieces of a store without a key or packs.
// It keeps one whole entry, so it does not matter if that entry is stored again meanwhile.
type pieceWalk struct {
	store       *Store
	checkpoints uint64 // of the state that is being read
	to          uint64 // index of the last entry to read
	index       uint64 // where to go on
	piece       uint32
	carried     uint64 // the index of an entry that may have holes

	reader *Reader
	read   remains      // the entry at index
	plain  layout.Entry // the same, with checksums
	key    []byte
}

// next calls emit with the keys and bytes that follow, all checked and valid during the call, until it
// returns false. The form is that of the entry for a first piece, and otherwise zero. It reports
// whether the end was reached. After a *HoleError the walk stays before that entry.
func (w *pieceWalk) next(emit func(form layout.Form, key, data []byte) bool) (done bool, err error) {
	if w.reader == nil {
		w.reader = w.store.newReader()
	}
	err = w.reader.view(func(r *Reader) error {
		if r.st.checkpoints != w.checkpoints {
			return fmt.Errorf("read the log of %s: %w", w.store.path, ErrCheckpointMoved)
		}
		for more := true; more; {
			var form layout.Form
			if w.piece == 0 {
				if done = !w.advance(); done {
					return nil
				}
				if err := w.load(r); err != nil {
					return err
				}
				form = w.read.Form
			}
			from, to := layout.PieceSpan(w.plain.Size, w.piece)
			w.key = layout.AppendPieceKey(w.key[:0], w.plain.Key(w.piece))
			more = emit(form, w.key, w.plain.Data[from:to])
			if w.piece++; int(w.piece) == len(w.plain.Sums) {
				w.index, w.piece = w.index+1, 0
			}
		}
		return nil
	})
	return done, err
}

func (w *pieceWalk) load(r *Reader) error {
	if err := r.readRemains(&w.read, w.index); err != nil {
		return err
	}
	if w.read.hole != nil {
		if w.carried != w.index {
			return w.read.hole
		}
		w.read.Packing = max(w.read.Packing, layout.Packed) // only a pack can have holes
	}
	w.plain = r.sums.Entry(&w.read.Entry)
	return nil
}

// errFound ends a search.
var errFound = errors.New("found")

// advance moves to the next entry that is there; false: there is none.
func (w *pieceWalk) advance() bool {
	return w.store.Indices(w.index, w.to+1, func(index uint64) error {
		w.index = index
		return errFound
	}) != nil
}
