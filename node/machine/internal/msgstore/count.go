package msgstore

import (
	"math"
	"slices"

	"holdfast/node/machine/internal/idset"
	"holdfast/node/machine/internal/msgindex"
)

// Pending counts the live messages at or after from that one of the filters covers. No filters, or an
// empty one, cover all. A repeated count inspects only the parts of the index that have changed.
func (s *Store) Pending(from uint64, filters []string) uint64 {
	if from > s.last {
		return 0
	}
	if len(filters) == 0 || slices.ContainsFunc(filters, s.subjects.CoversAll) {
		return s.CountFrom(from, nil)
	}
	found := s.search(filters...)
	defer s.searches.keep(found) // the tally grows
	if found.prefersTally(s.first) {
		return s.index.CountIn(from, found.last, found.ids, &found.tally)
	}
	all, around, after := s.split(found.ids, from)
	found.subjects, found.spent = all.subjects, found.spent+all.subjects
	if around.distance(from) <= msgindex.TallySequences {
		return after + s.countGroup(around, from, nil)
	}
	return s.countGroup(all, from, &found.tally)
}

// prefersTally reports whether a count should leave the subjects aside. A full tally leaves about one span to
// inspect, but filling it takes a look at each message. So the counts must have spent that much on the subjects.
func (found *search) prefersTally(firstSeq uint64) bool {
	first := max(found.first, firstSeq)
	return found.subjects > msgindex.TallySequences && first <= found.last && found.spent > found.last-first
}

// CountFrom counts the live messages at or after from whose subject is in ids. Nil ids count all.
func (s *Store) CountFrom(from uint64, ids *idset.Set) uint64 { return s.CountMatching(from, ids, nil) }

// CountMatching is CountFrom for ids that Matching has just returned for the filters. If the count must inspect many
// messages, it shares that work with the other counts for these filters.
func (s *Store) CountMatching(from uint64, ids *idset.Set, filters []string) uint64 {
	switch {
	case from > s.last:
		return 0
	case ids == nil && from <= s.first:
		return s.count
	case ids == nil:
		return s.index.CountFrom(from)
	}
	_, around, after := s.split(ids, from)
	if filters != nil && around.distance(from) > msgindex.TallySequences {
		return s.Pending(from, filters)
	}
	return after + s.countGroup(around, from, nil)
}

// group is a set of subjects, with the number of their messages and the bounds of their sequences.
type group struct {
	ids                             *idset.Set
	subjects, messages, first, last uint64
}

func (g *group) include(messages, first, last uint64) {
	g.subjects++
	g.messages, g.first, g.last = g.messages+messages, min(g.first, first), max(g.last, last)
}

// distance returns the number of sequences from a sequence within the bounds to the nearer one.
func (g *group) distance(seq uint64) uint64 {
	if g.messages == 0 {
		return 0
	}
	return min(seq-g.first, g.last-seq)
}

// split returns all of the subjects, and those that may have messages both before from and after it. It
// also counts the messages of the subjects that have none before from.
func (s *Store) split(ids *idset.Set, from uint64) (all, around group, after uint64) {
	all, around = group{ids: ids, first: math.MaxUint64}, group{ids: &idset.Set{}, first: math.MaxUint64}
	for id := range ids.All() {
		messages, first, last := uint64(s.subjects.Count(id)), max(s.subjects.First(id), s.first), s.subjects.Last(id)
		if messages == 0 {
			continue
		}
		all.include(messages, first, last)
		if first >= from {
			after += messages
		} else if last >= from {
			around.ids.Add(id)
			around.include(messages, first, last)
		}
	}
	return all, around, after
}

// countGroup counts the messages at or after from, which lies within the group's bounds. It inspects the
// shorter side.
func (s *Store) countGroup(g group, from uint64, tally *msgindex.Tally) uint64 {
	switch {
	case g.messages == 0:
		return 0
	case from-g.first < g.last-from:
		return g.messages - s.index.CountIn(g.first, from-1, g.ids, tally)
	}
	return s.index.CountIn(from, g.last, g.ids, tally)
}
