package msgstore

import (
	"cmp"
	"slices"

	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/idset"
	"holdfast/node/machine/internal/wildcard"
)

// A message is visible unless a rollup has replaced it. Reads and deliveries return only visible
// messages. Counts include the others until they are removed.

// Message finds the visible message with that sequence.
func (s *Store) Message(seq uint64) (command.Stored, bool) {
	r, ok := s.index.Get(seq)
	if !ok || s.IsReplaced(seq, r.Subject) {
		return command.Stored{}, false
	}
	return s.Describe(seq, &r), true
}

// OldestExpiring returns the first message that MaxAge applies to.
func (s *Store) OldestExpiring() (uint64, bool) {
	if !s.index.HasNever() {
		return s.first, s.count > 0
	}
	return s.index.OldestExpiring(s.first, s.last)
}

// NextOf returns the first live sequence of a subject at or after from.
func (s *Store) NextOf(from uint64, id uint32) (uint64, bool) {
	if from > s.subjects.Last(id) {
		return 0, false
	}
	return s.index.NextOf(max(from, s.subjects.First(id)), id)
}

// FirstOfSubject returns the first live sequence of a subject that has messages.
func (s *Store) FirstOfSubject(id uint32) uint64 {
	if !s.subjects.FirstExact(id) {
		first, _ := s.index.NextOf(s.subjects.First(id), id)
		s.subjects.SetFirst(id, first, true)
	}
	return s.subjects.First(id)
}

// FirstNearby returns the first message of a subject, which must be at or after from. It fails if the
// message is reach or more sequences away, unless the store is chained.
func (s *Store) FirstNearby(id uint32, from uint64, reach int) (uint64, bool) {
	if s.subjects.FirstExact(id) || s.chained {
		seq := s.FirstOfSubject(id)
		return seq, s.chained || seq-from < uint64(reach)
	}
	seq, ok := s.index.NextOfBelow(max(from, s.subjects.First(id)), id, from+uint64(reach))
	if ok {
		s.subjects.SetFirst(id, seq, true)
	}
	return seq, ok
}

// LastOfSubject returns the last live sequence of a subject that has messages.
func (s *Store) LastOfSubject(id uint32) uint64 {
	if !s.subjects.LastExact(id) {
		s.subjects.FindLasts(&s.index)
	}
	return s.subjects.Last(id)
}

// LastVisible is LastOfSubject, but returns 0 if that message is replaced or its subject is outdated.
func (s *Store) LastVisible(id uint32) uint64 {
	if seq := s.LastOfSubject(id); s.mayBeLast(seq, id) {
		return seq
	}
	return 0
}

// LastOfLiteral returns the last visible sequence of exactly that subject, or 0.
func (s *Store) LastOfLiteral(subject []byte) uint64 {
	if id, ok := s.subjects.Lookup(subject); ok {
		return s.LastVisible(id)
	}
	return 0
}

// recentMessages is the number of sequences that LastMatching tries before it searches the subjects.
const recentMessages = 16

// LastMatching returns the last visible sequence of a subject or a filter, or 0, and the number of
// subjects that it inspected. If that number exceeds most, the sequence is meaningless.
func (s *Store) LastMatching(subject string, most int) (newest uint64, looked int) {
	if seq, known := s.lastWithoutSearch(subject); known {
		return seq, 0
	}
	looked = s.subjects.EachCovered(subject, most, func(id uint32) { newest = s.newer(newest, id) })
	return newest, looked
}

// Last is LastMatching for a reader, whose work need not be the same at each member.
func (s *Store) Last(subject string) (newest uint64) {
	if seq, known := s.lastWithoutSearch(subject); known {
		return seq
	}
	found := s.search(subject)
	if id, ok := s.index.SubjectOf(found.last); ok && found.ids.Has(id) && s.mayBeLast(found.last, id) {
		return found.last
	}
	for id := range found.ids.All() {
		newest = s.newer(newest, id)
	}
	return newest
}

func (s *Store) lastWithoutSearch(subject string) (seq uint64, known bool) {
	if id, ok := s.subjects.Literal(subject); ok {
		return s.LastVisible(id), true
	}
	if wildcard.IsLiteral(subject) {
		return 0, true
	}
	for seq := s.last; seq > 0 && s.last-seq < recentMessages; seq-- {
		if r, ok := s.index.Get(seq); ok && wildcard.Covers(subject, s.subjects.Name(r.Subject)) && s.mayBeLast(seq, r.Subject) {
			return seq, true
		}
	}
	return 0, false
}

// newer returns the greater of seq and a subject's last visible sequence. The ID may be free.
func (s *Store) newer(seq uint64, id uint32) uint64 {
	if s.subjects.Last(id) > seq {
		return max(seq, s.LastVisible(id))
	}
	return seq
}

// NextMatching returns the first live sequence at or after from that a filter covers. An empty
// filter covers all.
func (s *Store) NextMatching(from uint64, filter string) (uint64, bool) {
	from = max(from, s.first)
	if s.subjects.CoversAll(filter) {
		return s.index.Next(from)
	}
	if id, ok := s.subjects.Literal(filter); ok {
		return s.NextOf(from, id)
	}
	if wildcard.IsLiteral(filter) {
		return 0, false
	}
	return s.next(s.search(filter), from)
}

// NextVisible is NextMatching for visible messages.
func (s *Store) NextVisible(from uint64, filter string) (uint64, bool) {
	seq, ok := s.NextMatching(from, filter)
	if len(s.replaced) == 0 || !ok {
		return seq, ok
	}
	affected := s.replacedSubjects()
	all := s.subjects.CoversAll(filter)
	var ids *idset.Set
	if !all {
		ids = s.search(filter).ids
	}
	return s.index.NextWhere(seq, func(seq uint64, id uint32) bool {
		return (all || ids.Has(id)) && !(affected.Has(id) && s.IsReplaced(seq, id))
	})
}

// LastOf is the last sequence of a subject.
type LastOf struct {
	Seq     uint64
	Subject string
}

// LastOfEach returns, in ascending order, the last visible message at or below upTo of every subject
// that a filter covers. It reports false if there are more than most.
func (s *Store) LastOfEach(filters []string, upTo uint64, most int) ([]LastOf, bool) {
	var found []LastOf
	take := func(seq uint64, id uint32) {
		if s.mayBeLast(seq, id) {
			found = append(found, LastOf{seq, s.subjects.Name(id)})
		}
	}
	around, left := &idset.Set{}, 0 // subjects that may have messages on both sides of upTo
	for id := range s.Matching(filters).All() {
		switch {
		case s.subjects.Last(id) <= upTo:
			take(s.LastOfSubject(id), id)
		case s.subjects.First(id) <= upTo:
			around.Add(id)
			left++
		}
		if len(found) > most {
			return nil, false
		}
	}
	if left > 0 {
		first, _ := s.subjects.Bounds(around)
		s.index.Backward(upTo, first, around, func(seq uint64, id uint32) bool {
			around.Remove(id)
			left--
			take(seq, id)
			return left > 0 && len(found) <= most
		})
	}
	slices.SortFunc(found, func(a, b LastOf) int { return cmp.Compare(a.Seq, b.Seq) })
	return found, len(found) <= most
}

// Seek finds the first visible message at or after from whose subject is wanted. It inspects at most
// most messages. Next is the sequence at which to continue, whether or not it found a message.
func (s *Store) Seek(from uint64, wanted func(subject string) bool, most int) (stored command.Stored, found bool, next uint64) {
	next = max(from, s.first)
	if most <= 0 {
		return command.Stored{}, false, next
	}
	seq, stopped := s.index.NextWhere(next, func(seq uint64, id uint32) bool {
		most--
		found = wanted(s.subjects.Name(id)) && !s.IsReplaced(seq, id)
		return found || most == 0
	})
	if !stopped {
		return command.Stored{}, false, max(next, s.last+1)
	}
	if found {
		stored, _ = s.Message(seq)
	}
	return stored, found, seq + 1
}

// SubjectCount is a subject with the number of its live messages.
type SubjectCount struct {
	Subject  string
	Messages uint64
}

// EachSubject visits at most most of the subjects that a filter covers, from an offset on, and returns their
// total number. An empty filter covers all. The subjects are in the order of their IDs.
func (s *Store) EachSubject(filter string, offset, most int, visit func(SubjectCount)) (total int) {
	for id := range s.Matching([]string{cmp.Or(filter, wildcard.AnyTail)}).All() {
		if total++; total > offset && total-offset <= most {
			visit(SubjectCount{Subject: s.subjects.Name(id), Messages: uint64(s.subjects.Count(id))})
		}
	}
	return total
}
