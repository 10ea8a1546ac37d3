package msgstore

import (
	"maps"
	"slices"

	"holdfast/node/machine/internal/idset"
	"holdfast/node/machine/internal/ram"
)

// replaced counts the messages of one subject that a rollup has replaced and that are still live.
type replaced struct {
	end         uint64 // their sequences are below end
	msgs, bytes int64  // their number and size
}

// Replace hides all messages of a subject except the last keep, which is 0 or 1. If it is 1, that
// message must be the stream's last. The caller must remove the hidden messages later. Replace
// returns the sequence below which they lie.
func (s *Store) Replace(subject string, id uint32, keep uint64) (end uint64) {
	gone := s.replaced[subject]
	if gone == nil {
		gone = &replaced{}
		ram.SetIn(&s.replaced, subject, gone)
	}
	gone.end = s.last + 1 - keep
	kept := int64(0)
	if keep > 0 {
		last, _ := s.index.Get(s.last)
		kept = int64(s.Size(len(subject), last.Content))
	}
	s.hide(gone, int64(s.subjects.Count(id))-int64(keep)-gone.msgs, int64(s.subjects.Bytes(id))-kept-gone.bytes)
	return gone.end
}

// hide adds to the counts of a subject's replaced messages. Negative numbers subtract.
func (s *Store) hide(gone *replaced, msgs, bytes int64) {
	for _, r := range [2]*replaced{gone, &s.hidden} {
		r.msgs, r.bytes = r.msgs+msgs, r.bytes+bytes
	}
}

// Visible returns the number and the size of the live messages that are not replaced.
func (s *Store) Visible() (msgs, bytes int64) {
	return int64(s.count) - s.hidden.msgs, int64(s.bytes) - s.hidden.bytes
}

// ReplacedSubjects returns the number of subjects with an unfinished rollup.
func (s *Store) ReplacedSubjects() int { return len(s.replaced) }

// ReplacedBelow returns the end of a subject's unfinished rollup, or 0 if it has none.
func (s *Store) ReplacedBelow(subject string) uint64 {
	if gone := s.replaced[subject]; gone != nil {
		return gone.end
	}
	return 0
}

// IsReplaced reports whether a rollup has replaced the message, so that it only awaits removal.
func (s *Store) IsReplaced(seq uint64, subject uint32) bool {
	return s.replacementOf(seq, subject) != nil
}

// replacementOf returns the rollup that has replaced a message, or nil.
func (s *Store) replacementOf(seq uint64, subject uint32) *replaced {
	if len(s.replaced) == 0 {
		return nil
	}
	if gone := s.replaced[s.subjects.Name(subject)]; gone != nil && seq < gone.end {
		return gone
	}
	return nil
}

// FinishRollups forgets the rollups whose replaced messages are all removed, and calls finished for
// their subjects in sorted order.
func (s *Store) FinishRollups(finished func(subject string)) {
	for _, subject := range slices.Sorted(maps.Keys(s.replaced)) {
		if s.replaced[subject].msgs == 0 {
			delete(s.replaced, subject)
			finished(subject)
		}
	}
}

// replacedSubjects returns the IDs of the subjects with an unfinished rollup.
func (s *Store) replacedSubjects() *idset.Set {
	ids := &idset.Set{}
	for subject := range s.replaced {
		if id, ok := s.subjects.ID(subject); ok {
			ids.Add(id)
		}
	}
	return ids
}
