package legacy

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"holdfast/protocol"
	"holdfast/wal/internal/directory"
	"holdfast/wal/internal/fsys"
	"holdfast/wal/internal/indexdb"
	"holdfast/wal/internal/layout"
	"holdfast/wal/internal/pagecheck"
)

// Store is the checked content of a single-file store.
type Store struct {
	*indexdb.Survey
	// Frames are the commits that only the journal has.
	Frames []layout.Frame
	// Unfinished: the newest transaction is incomplete, and the survey is of the one before.
	Unfinished bool

	journal []byte // in the map
}

// Check walks a file that is mapped as data. It returns nil, and no error, if neither meta page leads
// to a head record of this format. With an error it returns what was learned until then.
func Check(file *os.File, data []byte, mark directory.SyncMark, progress func(done, total int64)) (*Store, error) {
	var newer, older pagecheck.Meta
	if fsys.Guard(func() (err error) {
		newer, older, err = pagecheck.ReadMetas(data)
		return err
	}) != nil {
		return nil, nil
	}
	// Without a journal, every transaction had two syncs.
	synced := func(s *Store) bool { return s.journal == nil || mark.Get(s.Head.Tag).Transaction >= newer.Tx }
	s, err := checkTree(data, newer, progress)
	if err == nil && !synced(s) {
		err = s.checkNewPages(file, data, older)
	}
	if err != nil && !errors.Is(err, protocol.ErrUnknownFormat) {
		before, wrong := checkTree(data, older, progress)
		if wrong == nil && !synced(before) {
			s, err, before.Unfinished = before, nil, true
		} else if !s.HasHead && before.HasHead {
			s = before
		}
	}
	if !s.HasHead {
		return nil, nil
	}
	if err == nil {
		err = mark.Check(s.Head.Tag, directory.Synced{Frame: s.Head.Frames + uint64(len(s.Frames)), Transaction: s.Meta.Tx})
	}
	return s, err
}

func checkTree(data []byte, meta pagecheck.Meta, progress func(done, total int64)) (s *Store, err error) {
	s = &Store{}
	s.Survey, err = indexdb.CheckTree(data, meta, indexdb.Format{
		DecodeHead: func(record []byte) (layout.Head, error) {
			h, err := DecodeHead(record)
			if h.Transaction == 0 && meta.Tx <= lastBuildingTransaction {
				h.Transaction = meta.Tx
			}
			return h, err
		},
		Bucket: JournalBucket,
		Visit: func(key, value []byte) error {
			if string(key) != JournalBucket || len(value) < minJournalBytes {
				return fmt.Errorf("journal: wrong key or length (%d bytes)", len(value))
			}
			s.journal = value
			return nil
		},
	}, progress)
	switch {
	case err != nil:
	case s.journal != nil:
		err = fsys.Guard(func() (err error) {
			s.Frames, err = pendingFrames(journalBlocks(data, s.journal), &s.Head)
			return err
		})
	case slices.Contains(s.Walk.Buckets, JournalBucket) || s.Head.Tag != (layout.Tag{}):
		err = errors.New("the journal is missing")
	}
	return s, err
}

// checkNewPages checks the values in the pages that the older transaction does not have. If that
// transaction is not intact, its pages were reused or trimmed, so the newer one was synced.
func (s *Store) checkNewPages(file *os.File, data []byte, older pagecheck.Meta) error {
	shared, missing := map[uint64]bool{}, false
	err := fsys.Guard(func() error {
		w, err := pagecheck.NewWalk(data, older)
		if err != nil {
			return err
		}
		w.Visit = func(string, []byte, []byte) error { return nil }
		w.Pass = func(id uint64) bool {
			if s.Walk.Used(id) {
				shared[id] = true
				return true
			}
			missing = missing || !pagecheck.HasBlocks(file, data, id)
			return missing
		}
		return w.All(older.Root)
	})
	if err != nil || missing {
		return nil
	}
	return s.walk(data, func(id uint64) bool { return shared[id] }, func(string, []byte, []byte) error { return nil })
}

// Each calls visit with every key of the store, in order, after it has checked the value.
func (s *Store) Each(data []byte, visit pagecheck.Visitor) error { return s.walk(data, nil, visit) }

func (s *Store) walk(data []byte, pass func(id uint64) bool, visit pagecheck.Visitor) error {
	w, err := pagecheck.NewWalk(data, s.Meta)
	if err != nil {
		return err
	}
	var sums layout.Summer
	w.Pass = pass
	w.Visit = func(bucket string, key, value []byte) error {
		switch bucket {
		case layout.PairsBucket:
			if !sums.PairIntact(key, value) {
				return fmt.Errorf("checkpoint, key %x: %w", key, layout.ErrChecksum)
			}
		case layout.PiecesBucket:
			k, _ := layout.ParsePieceKey(key)
			mark, _ := layout.FindMark(s.Marks, k.Index)
			if k.Sum != sums.Piece(k.Index, k.Piece, mark.Term, mark.Lineage, k.Header, value) {
				return fmt.Errorf("entry %d, piece %d: %w", k.Index, k.Piece, layout.ErrChecksum)
			}
		}
		return visit(bucket, key, value)
	}
	return fsys.Guard(func() error { return w.All(s.Meta.Root) })
}

// The head record has a fixed size in each version. Version 4 added the checksum of the checkpoint
// record, and version 5 the journal's tag.
const (
	headBytes3 = 1 + 8 + 16 + 11*8 + 3*24 + 4
	headBytes4 = headBytes3 + 4
	headBytes5 = headBytes4 + 8

	// lastBuildingTransaction is the highest transaction whose head record may name none.
	lastBuildingTransaction = 2
)

// DecodeHead checks and decodes a head record of the versions 3 to 5.
func DecodeHead(record []byte) (layout.Head, error) {
	version, known := map[int]byte{headBytes3: 3, headBytes4: 4, headBytes5: 5}[len(record)]
	if !known {
		return layout.Head{}, fmt.Errorf("decode head record: %w", protocol.ErrMalformed)
	}
	r, err := layout.OpenRecord(record, layout.HeadKey, version)
	if err != nil {
		return layout.Head{}, err
	}
	h := layout.ReadHeadStart(&r)
	if version > 3 {
		h.Record = r.Uint32()
	}
	if version > 4 {
		copy(h.Tag[:], r.Bytes(uint64(len(h.Tag))))
	}
	h.Opened = h.Transaction != 0
	return h, r.Done("head record")
}
