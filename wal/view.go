package wal

import (
	"errors"
	"fmt"
	"sync/atomic"

	bolt "go.etcd.io/bbolt"

	"holdfast/wal/internal/fsys"
	"holdfast/wal/internal/indexdb"
	"holdfast/wal/internal/layout"
	"holdfast/wal/internal/pagecheck"
)

// errUnmatched cannot happen: commits take far longer than a reader's start.
var errUnmatched = errors.New("no transaction of a known state")

// view is a read transaction with the state that it sees.
type view struct {
	db      *indexdb.DB
	tx      *bolt.Tx
	st      *state
	counted *atomic.Int64
}

func (v *view) end() {
	v.db.End(v.tx)
	v.counted.Add(-1)
}

// begin starts a read transaction. The caller ends it.
func (s *Store) begin() (view, error) {
	if damage := s.damage.Load(); damage != nil {
		return view{}, damage
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.closed {
		return view{}, fmt.Errorf("read store %s: %w", s.path, ErrClosed)
	}
	counted := s.reading.enter()
	err := errUnmatched
	for try := 0; try < 1000 && err == errUnmatched; try++ {
		tx, failed := s.db.Begin()
		if failed != nil {
			err = failed
		} else if st := s.states.Load().of(uint64(tx.ID())); st != nil {
			return view{s.db, tx, st, counted}, nil
		} else {
			s.db.End(tx)
		}
	}
	counted.Add(-1)
	return view{}, s.fail("begin to read", err)
}

// cursor searches a bucket. It panics on a corrupt page.
type cursor interface {
	Seek(from []byte) (key, value []byte)
	Next() (key, value []byte)
}

// cursor returns a cursor, or nil if there is no such bucket. It reads the memory map, or the device
// unless that is nil. A bucket without a page of its own is always read from the map.
func (v *view) cursor(name string, device *indexDevice) cursor {
	bucket := v.tx.Bucket([]byte(name))
	switch {
	case bucket == nil:
		return nil
	case device == nil || bucket.Root() == 0:
		return bucket.Cursor()
	}
	c := &device.other
	if name == layout.PacksBucket {
		c = &device.packs
	}
	c.Reset(device, uint64(bucket.Root()), uint64(v.tx.Size()/layout.PageSize))
	return c
}

// indexDevice reads the index past the page cache. It has a cursor for the packs, and one for any
// other bucket.
type indexDevice struct {
	fsys.Device
	packs, other pagecheck.Cursor
}

// View calls fn with a reader of what the store has now, as of one Commit. The
// reader is valid inside fn only. fn must not call Commit, View or Close, and
// should be done in milliseconds.
func (s *Store) View(fn func(*Reader) error) error {
	r := s.idleReader.Swap(nil)
	if r == nil {
		r = s.newReader()
	}
	defer s.idleReader.Store(r)
	return r.view(fn)
}

func (s *Store) newReader() *Reader { return &Reader{store: s, source: &s.file.Source} }

// view is View with a given reader. Work in the background has its own, so that the store's reader
// keeps the pack that a consumer reads.
func (r *Reader) view(fn func(*Reader) error) error {
	now, err := r.store.begin()
	if err != nil {
		return err
	}
	r.now, r.st = now, now.st
	r.index, r.opened.index, r.found = 0, 0, r.found[:0]
	defer func() {
		r.now.end()
		r.now, r.st, r.cursor, r.packs.cursor, r.whole, r.data = view{}, nil, nil, nil, nil, nil
	}()
	return fn(r)
}
