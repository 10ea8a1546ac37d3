package wal

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"os"
)

// journalMark tells, to the next process, what was synced last: a frame of the journal,
// or a transaction of the database. It is in the folder's lock file and never synced
// itself. The zero value is none.
type journalMark struct{ lock *os.File }

// synced is what a mark tells; the zero value says nothing.
type synced struct {
	frame       uint64 // number of the last frame of the journal
	transaction uint64 // of the database, the last one
}

// The mark is behind the text of the lock file: the tag of the journal, the number
// of the frame, that of the transaction and a CRC32C.
const (
	markOffset  = 512
	markLength  = tagBytes + 8 + 8 + 4
	markSumFrom = markLength - 4
)

// set does its best: without the mark, what rots before the next commit looks like
// something that was never finished.
func (m journalMark) set(tag journalTag, s synced) {
	if m.lock == nil {
		return
	}
	var b [markLength]byte
	copy(b[:], tag[:])
	binary.LittleEndian.PutUint64(b[tagBytes:], s.frame)
	binary.LittleEndian.PutUint64(b[tagBytes+8:], s.transaction)
	binary.LittleEndian.PutUint32(b[markSumFrom:], crc32.Checksum(b[:markSumFrom], castagnoli))
	_, _ = m.lock.WriteAt(b[:], markOffset)
}

// survey is surveyFile for a store of which it is known what was synced.
func (m journalMark) survey(path string) (*survey, error) {
	found, err := surveyTold(path, m, nil)
	if err == nil {
		err = m.check(found)
	}
	return found, err
}

// check compares what a survey found with what is known to have been synced.
func (m journalMark) check(found *survey) error {
	marked := m.last(found.head.tag)
	if marked.frame > found.head.frames+uint64(len(found.frames)) {
		return fmt.Errorf("journal: frame %d is missing or corrupt", marked.frame)
	}
	if marked.transaction > found.metas.txid {
		return fmt.Errorf("the file is at transaction %d, but had reached %d", found.metas.txid, marked.transaction)
	}
	return nil
}

// last is what is known to have been synced of the store that has a journal with that tag.
func (m journalMark) last(tag journalTag) synced {
	var b [markLength]byte
	if m.lock == nil {
		return synced{}
	}
	if _, err := m.lock.ReadAt(b[:], markOffset); err != nil || journalTag(b[:]) != tag ||
		binary.LittleEndian.Uint32(b[markSumFrom:]) != crc32.Checksum(b[:markSumFrom], castagnoli) {
		return synced{}
	}
	return synced{
		frame:       binary.LittleEndian.Uint64(b[tagBytes:]),
		transaction: binary.LittleEndian.Uint64(b[tagBytes+8:]),
	}
}
