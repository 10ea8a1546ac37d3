package wal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"syscall"
)

// bbolt waits for the disk twice in each of its transactions: for the pages, and then
// for the meta page that leads to them. A transaction that only adds entries to the log
// and changes the hard state waits once, for both together, unless it is the first one
// after an opening: there, a transaction that was refused or never finished may have left
// whole pages with the same number, in the same places. So after a loss of power the newer
// meta page may lead to pages of which any part is missing. Such a transaction was never
// acknowledged; it is unfinished, and opening goes back to the one before:
//
//   - It is noticed. What opening checks of every file are the structure, the records and all
//     keys, which have the checksums of the values; here also the values themselves, in all
//     pages that the transaction before does not have. A page that is missing may be one of
//     an earlier transaction, whole in its place: also one that was never finished, so that
//     parts of what it leads to are missing. But the head record says which transaction it is
//     of, and has the checksum of the checkpoint record; only that of a new file does not say
//     it, and counts for no later one. Other pages of before that pass say the same.
//   - The one before is there. Pages that it uses are used again by the transaction after
//     the unfinished one at the earliest, and that begins when the unfinished one is on
//     the disk; nor do they go back to the file system before. The same holds for the
//     frames of the journal after it.
//   - What was acknowledged is not taken for unfinished while the mark says that it was
//     synced (see journalMark). Where power was lost, the mark may be older; then a last
//     transaction that rotted looks like an unfinished one.

// surveyTold is surveyFile that tells how far it is, unless told is nil, and goes back
// from an unfinished transaction unless the mark says that it was synced. Without a journal
// every transaction waits twice.
func surveyTold(path string, mark journalMark, told func(done, total int64)) (*survey, error) {
	data, err := mapFile(path, 4*pageSize)
	if err != nil {
		return &survey{present: newPresence()}, err
	}
	defer syscall.Munmap(data)
	var newer, older pageMetas
	if err := guard(func() (err error) {
		newer, older, err = readMetas(data)
		return err
	}); err != nil {
		return &survey{present: newPresence()}, err
	}
	synced := func(s *survey) bool { return !s.hasJournal || mark.last(s.head.tag).transaction >= newer.txid }
	s, err := surveyTree(data, newer, told)
	if err == nil && !synced(s) {
		err = guard(func() error { return s.written(path, data, older) })
	}
	if err == nil || errors.Is(err, ErrUnknownFormat) {
		return s, err
	}
	before, wrong := surveyTree(data, older, told)
	if wrong != nil || synced(before) {
		return s, err
	}
	before.unfinished = true
	return before, nil
}

// surveyTree walks what one meta page leads to.
func surveyTree(data []byte, metas pageMetas, told func(done, total int64)) (*survey, error) {
	s := &survey{present: newPresence(), metas: metas}
	err := guard(func() error {
		w, err := newPageWalk(data, metas)
		if err != nil {
			return err
		}
		w.visit, w.told = s.visit, told
		if err := w.all(metas.root); err != nil {
			return err
		}
		s.used = w.used
		if err := s.finish(); err != nil {
			return err
		}
		if err := s.checkBuckets(w.buckets); err != nil {
			return err
		}
		return s.pending(data)
	})
	s.journal = nil
	return s, err
}

// written checks the values in the pages that the state does not have to which the older meta
// page leads. Where that is not whole, its pages were used again, by a transaction after the
// newer one, or given back (trim.go). So the newer one was synced.
func (s *survey) written(path string, data []byte, older pageMetas) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	both := make([]uint64, len(s.used))
	has := func(pages []uint64, id uint64) bool {
		return id/64 < uint64(len(pages)) && pages[id/64]&(1<<(id%64)) != 0
	}
	missing := false
	err = guard(func() error {
		w, err := newPageWalk(data, older)
		if err != nil {
			return err
		}
		w.visit = func(string, []byte, []byte) error { return nil }
		w.pass = func(id uint64) bool { // what both have leads to the same
			if !has(s.used, id) {
				missing = missing || !hasBlocks(f, id, 0) || !hasBlocks(f, id, binary.LittleEndian.Uint32(data[id*pageSize+12:]))
				return missing
			}
			both[id/64] |= 1 << (id % 64)
			return true
		}
		return w.all(older.root)
	})
	if err != nil || missing {
		return nil
	}
	return s.values(data, func(id uint64) bool { return has(both, id) })
}

// values checks every value of a state that was surveyed, but for what the pages lead to that
// are passed; nil: none is.
func (s *survey) values(data []byte, pass func(id uint64) bool) error {
	w, err := newPageWalk(data, s.metas)
	if err != nil {
		return err
	}
	var sums summer
	w.pass = pass
	w.visit = func(bucket string, key, value []byte) error {
		switch bucket {
		case pairsBucket:
			if sum, ok := pairSum(value); !ok || sum != sums.pair(key, value[pairSumBytes:]) {
				return fmt.Errorf("checkpoint, key %x: %w", key, errChecksum)
			}
		case piecesBucket:
			k, _ := parsePieceKey(key)
			mark, _ := findMark(s.marks, k.index)
			if k.sum != sums.piece(k.index, k.piece, mark.Term, mark.Lineage, k.header, value) {
				return fmt.Errorf("entry %d, piece %d: %w", k.index, k.piece, errChecksum)
			}
		}
		return nil
	}
	return w.all(s.metas.root)
}
