package keyorder

import (
	"holdfast/node/machine/internal/idset"
	"holdfast/node/machine/internal/msgstore"
)

// Searching returns the number of free keys with waiting messages of which the first is not found yet.
func (ks *Keys) Searching() int { return len(ks.searching) }

// Search looks for the first waiting message of each key, if any key is Searching. It inspects at most limit
// messages, and returns their number. matches has the subjects that the consumer wants, or is nil for all.
//
// A key's messages may be as far apart as there are keys. So one pass serves all keys, including those that
// are still held: each joins when the pass reaches its position.
func (ks *Keys) Search(messages *msgstore.Store, matches *idset.Set, limit int) (inspected int) {
	if ks.Searching() == 0 {
		return 0
	}
	s := search{keys: ks, messages: messages, matches: matches, left: limit}
	for s.left > 0 && ks.firstUnfound() != nil {
		s.pass()
	}
	return limit - s.left
}

// firstUnfound returns the queued key with the lowest position among those that need a search, or nil.
func (ks *Keys) firstUnfound() (first *key) {
	for _, q := range [...]queue{ks.searching, ks.deferred} {
		if len(q) > 0 && (first == nil || q[0].Before(first)) {
			first = q[0]
		}
	}
	return first
}

// search is the progress of one call of Search.
type search struct {
	keys     *Keys
	messages *msgstore.Store
	matches  *idset.Set
	left     int // messages that it may still inspect

	upcoming *key   // joins next
	joined   []*key // they are in no queue until the pass ends
	open     int    // joined keys that are not found
}

// pass inspects consecutive messages until all keys that have joined are found, or no work is left.
func (s *search) pass() {
	s.upcoming, s.joined, s.open = s.keys.firstUnfound(), s.joined[:0], 0
	from := s.upcoming.next
	s.join(from)
	last, stopped := s.messages.Index().NextWhere(from, s.inspect)
	for _, k := range s.joined {
		switch {
		case k.found:
		case stopped:
			k.next = last + 1
		default: // only a corrupt checkpoint counts messages that do not exist
			s.keys.waiting -= k.waiting
			k.waiting = 0
		}
		s.keys.update(k)
	}
}

// join adds the keys whose first waiting message may have that sequence.
func (s *search) join(seq uint64) {
	for ; s.upcoming != nil && s.upcoming.next <= seq; s.upcoming = s.keys.firstUnfound() {
		s.joined = append(s.joined, s.upcoming.queue.Pop())
		s.open++
	}
}

// inspect looks at one message, and reports whether the pass is over.
func (s *search) inspect(seq uint64, subject uint32) bool {
	if s.join(seq); s.matches == nil || s.matches.Has(subject) {
		if k := s.keys.find(s.messages.Subjects().Name(subject)); k.waits(seq) && !k.found {
			k.next, k.found = seq, true
			s.open--
		}
	}
	s.left--
	return s.open == 0 || s.left == 0
}

// Pass makes the wanted messages from a sequence on wait, as long as their keys are Busy. It passes at most
// limit messages, which must be at least 1, and returns their number and the sequence after the last one.
func (ks *Keys) Pass(messages *msgstore.Store, matches *idset.Set, from uint64, limit int) (passed int, end uint64) {
	messages.Index().NextWhere(from, func(seq uint64, id uint32) (stop bool) {
		if matches != nil && !matches.Has(id) {
			return false
		}
		subject := messages.Subjects().Name(id)
		k := ks.find(subject)
		if k == nil {
			return true
		}
		if k.waiting++; k.waiting == 1 {
			k.next, k.found = seq, true
			ks.update(k)
		}
		ks.passed, ks.passedSubject = k, subject
		passed, end = passed+1, seq+1
		return passed == limit
	})
	ks.waiting += uint64(passed)
	return passed, end
}
