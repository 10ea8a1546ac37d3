package msgstore

import (
	"math"
	"slices"
	"strings"

	"holdfast/node/machine/internal/idset"
	"holdfast/node/machine/internal/msgindex"
	"holdfast/node/machine/internal/ram"
	"holdfast/node/machine/internal/subjecttable"
	"holdfast/node/machine/internal/wildcard"
)

// search has the subjects that some filters cover. Readers repeat their filters, and finding the subjects
// again could mean a look at each subject of the stream.
//
// A publish does not update a search. Its next use inspects the messages that have come since. That
// suffices, because an ID that has changed its subject since then has only such messages.
type search struct {
	key     searchKey
	filters []string

	at          uint64     // the store's last sequence at the last use
	ids         *idset.Set // may include released IDs
	first, last uint64     // all messages of the subjects lie between these
	cost        int        // the subjects that were inspected to find ids
	tally       msgindex.Tally
	// The subjects that Pending has inspected, when it last did so and in all.
	subjects, spent uint64

	charged int64 // its share of Searches.bytes
}

type searchKey struct {
	serial  uint64 // see Store.serial
	filters string
}

// Searches caches the searches of all stores of a machine. No result depends on its content. The zero
// value is empty.
type Searches struct {
	// When recent is full, it replaces older. So a search stays for as long as it is used.
	recent, older map[searchKey]*search
	bytes         int64 // the RAM of recent
	serial        uint64
}

const (
	// MaxSearchBytes bounds the RAM of Searches, apart from the last search of each half.
	MaxSearchBytes = 4 << 20
	// searchBytes is the RAM of an empty search, with its place in a map.
	searchBytes = 320
)

func (c *Searches) nextSerial() uint64 {
	c.serial++
	return c.serial
}

// keep marks a search as used, and measures it again.
func (c *Searches) keep(found *search) {
	if c.recent[found.key] != found {
		delete(c.older, found.key)
		ram.SetIn(&c.recent, found.key, found)
		found.charged = 0
	}
	size := int64(searchBytes+2*len(found.key.filters)+16*len(found.filters)) + found.ids.Memory() + found.tally.Memory()
	c.bytes += size - found.charged
	found.charged = size
	if c.bytes > MaxSearchBytes/2 {
		c.older, c.recent, c.bytes = c.recent, nil, 0
	}
}

// ForgetSearches drops the store's searches. The next ones have tight bounds.
func (s *Store) ForgetSearches() { s.serial = s.searches.nextSerial() }

// cached returns the search for the filters, which may be behind the store, or nil.
func (s *Store) cached(filters []string) *search {
	key := searchKey{s.serial, strings.Join(filters, " ")}
	for _, half := range [2]map[searchKey]*search{s.searches.recent, s.searches.older} {
		if found := half[key]; found != nil && slices.Equal(found.filters, filters) { // a filter may contain a blank
			return found
		}
	}
	return nil
}

// search returns the current search for the filters.
func (s *Store) search(filters ...string) *search {
	found := s.cached(filters)
	switch {
	case found == nil:
		found = s.newSearch(filters)
		s.fill(found, s.subjects.Search(found.filters))
	case s.last-found.at > uint64(found.cost/max(len(filters), 1)):
		s.fill(found, s.subjects.Search(found.filters))
	case s.last > found.at:
		s.catchUp(found)
	}
	s.searches.keep(found)
	return found
}

func (s *Store) newSearch(filters []string) *search {
	return &search{key: searchKey{s.serial, strings.Join(filters, " ")}, filters: slices.Clone(filters)}
}

func (s *Store) fill(found *search, matches subjecttable.Matches) {
	found.at, found.ids, found.cost = s.last, matches.IDs, matches.Looked
	found.first, found.last = s.subjects.Bounds(found.ids)
}

func (s *Store) catchUp(found *search) {
	s.index.NextWhere(found.at+1, func(seq uint64, id uint32) bool {
		if wildcard.CoversAny(found.filters, s.subjects.Name(id)) {
			found.ids.Add(id)
			found.first, found.last = min(found.first, seq), seq
		} else {
			found.ids.Remove(id)
		}
		return false
	})
	found.at = s.last
}

// next returns the search's first live sequence at or after from. It tightens the bounds, which removals
// have left too wide.
func (s *Store) next(found *search, from uint64) (uint64, bool) {
	if from = max(from, s.first, found.first); from > found.last {
		return 0, false
	}
	seq, ok := s.index.NextIn(from, found.ids)
	switch fromStart := from == max(s.first, found.first); {
	case ok && fromStart:
		found.first = seq
	case fromStart:
		found.first, found.last = math.MaxUint64, 0
	case !ok:
		found.last = from - 1
	}
	return seq, ok
}

// Matching returns the IDs of the subjects with messages that one of the filters covers. The caller
// owns the set.
func (s *Store) Matching(filters []string) *idset.Set {
	// A cheap search is not worth a place in the cache, and a copy must not cost more than the search.
	worthwhile := max(subjecttable.ScannedSubjects, s.subjects.IDs()-s.subjects.Len())
	if found := s.cached(filters); found != nil && found.cost >= worthwhile {
		return s.subjects.InUse(s.search(filters...).ids)
	}
	matches := s.subjects.Search(filters)
	if matches.Looked < worthwhile {
		return matches.IDs
	}
	found := s.newSearch(filters)
	s.fill(found, matches)
	s.searches.keep(found)
	return matches.IDs.Clone()
}
