package wal

import "errors"

// Scrub reads a store from its beginning to its end to find what was damaged
// since it was written: every entry and every pair of the checkpoint, in small
// steps. It belongs to one goroutine; commits may go on beside it.
type Scrub struct {
	store *Store
	index uint64 // where to go on; above the log: the pairs are next
	pairs pairWalk
}

// Scrub begins at the first entry.
func (s *Store) Scrub() *Scrub {
	return &Scrub{store: s, index: 1, pairs: pairWalk{store: s, loose: true}}
}

// scrubView is about how many bytes one transaction reads: small entries do not take one
// each, and a long transaction would keep pages from being used again.
const scrubView = 64 << 10

// Next checks about maxBytes more, at least one entry, and returns how many bytes
// that were. done: everything has been checked. *DamageError: something is not
// what was written.
func (x *Scrub) Next(maxBytes int) (bytes int, done bool, err error) {
	for last := x.store.Last(); x.index <= last; {
		checked, err := x.entries(last, min(maxBytes-bytes, scrubView))
		if bytes += checked; err != nil || bytes >= maxBytes {
			return bytes, false, err
		}
	}
	pairs, err := x.pairs.next(max(maxBytes-bytes, 1))
	if err == nil {
		err = x.store.openPairs(pairs)
	}
	for i := range pairs {
		bytes += len(pairs[i].Key) + len(pairs[i].Value)
	}
	return bytes, err == nil && len(pairs) == 0, err
}

// entries checks about maxBytes of the entries up to last, at least one, in one transaction.
func (x *Scrub) entries(last uint64, maxBytes int) (bytes int, err error) {
	err = x.store.View(func(r *Reader) error {
		err := x.store.Indices(x.index, last+1, func(index uint64) error {
			size, err := r.verify(index)
			if err != nil && !errors.Is(err, ErrNotPresent) { // deleted meanwhile
				return err
			}
			x.index = index + 1
			if bytes += size; bytes >= maxBytes {
				return errFound
			}
			return nil
		})
		if err == nil {
			x.index = last + 1
		}
		return err
	})
	if errors.Is(err, errFound) {
		err = nil
	}
	return bytes, err
}
