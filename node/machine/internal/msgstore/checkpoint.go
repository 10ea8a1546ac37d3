package msgstore

import (
	"encoding/binary"
	"maps"
	"slices"

	"holdfast/node/machine/internal/checkpoint"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/logspace"
	"holdfast/node/machine/internal/msgindex"
	"holdfast/node/machine/internal/ram"
	"holdfast/protocol"
)

// BeginCapture assigns the changed pages to the checkpoint that has just begun.
func (s *Store) BeginCapture() {
	s.subjects.BeginCapture()
	s.index.BeginCapture()
}

// Capture encodes pages for the current checkpoint, and returns the remaining work. Pages may be
// left if that is 0 or less. It also reports whether it repacked a block, which changes Memory.
func (s *Store) Capture(work int) (left int, repacked bool) {
	return s.index.Capture(s.subjects.Capture(work))
}

// AppendCounters encodes the counters that do not follow from the index.
func (s *Store) AppendCounters(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, s.first)
	dst = binary.AppendUvarint(dst, s.last)
	dst = binary.AppendUvarint(dst, uint64(s.lastTimestamp))
	return binary.AppendUvarint(dst, s.everStored)
}

// RestoreCounters decodes the result of AppendCounters.
func (s *Store) RestoreCounters(r *protocol.Reader) {
	s.first, s.last, s.lastTimestamp, s.everStored = r.Uvarint(), r.Uvarint(), int64(r.Uvarint()), r.Uvarint()
}

// AppendReplaced encodes the unfinished rollups.
func (s *Store) AppendReplaced(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(s.replaced)))
	for _, subject := range slices.Sorted(maps.Keys(s.replaced)) {
		dst = binary.AppendUvarint(protocol.AppendText(dst, subject), s.replaced[subject].end)
	}
	return dst
}

// RestoreReplaced decodes the result of AppendReplaced. No rollup may end above maxEnd.
func (s *Store) RestoreReplaced(r *protocol.Reader, maxEnd uint64) {
	s.replaced = nil
	for n := r.Uvarint(); n > 0 && !r.Failed(); n-- {
		subject, end := string(r.Bytes(r.Uvarint())), r.Uvarint()
		if s.replaced[subject] != nil || end == 0 || end > maxEnd {
			r.Fail()
			return
		}
		ram.SetIn(&s.replaced, subject, &replaced{end: end})
	}
}

// ReserveSubjects prepares for the given number of pages of subjects.
func (s *Store) ReserveSubjects(pages int) { s.subjects.Reserve(pages) }

// RestorePage decodes a page of kind KeyNames, KeyBlock or KeyAlive. Pages must come in key order.
// The store keeps body.
func (s *Store) RestorePage(kind byte, number uint64, body []byte) error {
	switch kind {
	case checkpoint.KeyNames:
		return s.subjects.RestorePage(number, &protocol.Reader{Rest: body})
	case checkpoint.KeyBlock:
		return s.index.RestoreBlock(number, body)
	}
	return s.index.RestoreAlive(number, &protocol.Reader{Rest: body})
}

// FinishRestore counts the restored messages, and reports whether they are consistent with the
// subjects and the log. Applied is the checkpoint's last entry.
func (s *Store) FinishRestore(applied uint64) bool {
	ok := s.index.Consistent(s.last)
	s.index.Each(func(seq uint64, r *msgindex.Record) bool {
		ok = ok && s.restoreMessage(seq, r, applied)
		return ok
	})
	if !ok {
		return false
	}
	s.subjects.FinishRestore()
	s.index.FinishRestore()
	if s.count > 0 {
		s.first, _ = s.index.Next(0)
	}
	return s.first <= s.last+1
}

func (s *Store) restoreMessage(seq uint64, r *msgindex.Record, applied uint64) bool {
	if int64(r.Subject) >= int64(s.subjects.IDs()) || r.Entry > applied || s.space.Live(r.Entry) == command.MaxSlots {
		return false
	}
	subjectLen := len(s.subjects.Name(r.Subject))
	if subjectLen == 0 || !s.space.RestoreMessage(r.Entry, logspace.MessageSize(subjectLen, r.Content)) {
		return false
	}
	size := s.Size(subjectLen, r.Content)
	s.countMessage(seq, r.Subject, size)
	if gone := s.replacementOf(seq, r.Subject); gone != nil {
		s.hide(gone, 1, int64(size))
	}
	return true
}
