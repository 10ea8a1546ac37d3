package wal

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"holdfast/wal/internal/fsys"
	"holdfast/wal/internal/layout"
	"holdfast/wal/internal/pack"
	"holdfast/wal/internal/seal"
)

// Hole is a part of an entry's data that the store cannot read. The entry is at or below the
// checkpoint, so it is committed, is the same on every member, and is never applied again. The offsets
// are those of Reader.Read.
type Hole struct {
	Index    uint64
	From, To uint32
}

// HoleError says that a read has met a hole. The store stays usable; see Store.Repair.
type HoleError struct {
	Hole
	Err error // the cause
}

// Error names the entry, the bytes and the cause.
func (e *HoleError) Error() string {
	return fmt.Sprintf("entry %d is corrupt from byte %d to %d: %v", e.Index, e.From, e.To, e.Err)
}

// Unwrap returns the cause.
func (e *HoleError) Unwrap() error { return e.Err }

// isRot reports whether a read failed only for the bytes that it wanted. A short file, for example,
// has lost more.
func isRot(err error) bool {
	return errors.Is(err, layout.ErrChecksum) || errors.Is(err, seal.ErrAuthentication) || errors.Is(err, pack.ErrNoSection) || fsys.IsMediumError(err)
}

// Holes returns, in ascending order, the holes that reads have met since the store was opened and those
// that it was written with. A hole ends when it is repaired or its entry is dropped.
func (s *Store) Holes() []Hole {
	st := s.states.Load().durable // a reader of an older one may have met a hole in an entry that is gone
	return slices.DeleteFunc(s.holes.list(), func(h Hole) bool { return !s.has(st, h.Index) })
}

// HadReadError reports whether an error of the disk has caused a hole since the store was opened. Unlike
// a wrong checksum, such an error may pass.
func (s *Store) HadReadError() bool { return s.holes.readError.Load() }

// holeSet remembers the known holes of a store. Any goroutine may use it.
type holeSet struct {
	// suspectPages: a hole was found in a page of the index since all pages were last checked.
	suspectPages atomic.Bool
	checking     sync.Mutex // is held during that check

	readError atomic.Bool // see Store.HadReadError

	mu     sync.Mutex
	spans  map[uint64][]layout.Span
	sorted []Hole // nil after a change
	// changed is the last transaction that ended a hole. What a reader of an earlier
	// transaction finds may be gone already.
	changed uint64
}

// found notes a hole that a reader of a state has met, and returns its error.
func (h *holeSet) found(st *state, index uint64, span layout.Span, cause error) *HoleError {
	if fsys.IsMediumError(cause) {
		h.readError.Store(true)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if st.head.Transaction >= h.changed && len(span.Without(h.spans[index])) > 0 {
		h.spans[index], h.sorted = layout.AddSpan(h.spans[index], span), nil
	}
	return &HoleError{Hole{index, span.From, span.To}, cause}
}

// forget removes the holes of the entries that the transaction of a state has dropped or relocated.
func (h *holeSet) forget(st *state, indices ...uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, index := range indices {
		if h.spans[index] != nil {
			delete(h.spans, index)
			h.sorted, h.changed = nil, st.head.Transaction
		}
	}
}

// narrow keeps only those bytes of an entry's holes that are in a set. It reports whether there were others.
func (h *holeSet) narrow(index uint64, set []layout.Span) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	var left []layout.Span
	for _, known := range h.spans[index] {
		left = append(left, known.Without(known.Without(set))...)
	}
	if len(left) == 0 || slices.Equal(left, h.spans[index]) {
		return false
	}
	h.spans[index], h.sorted = left, nil
	return true
}

// of returns the set of an entry's holes, which must not be changed.
func (h *holeSet) of(index uint64) []layout.Span {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.spans[index]
}

func (h *holeSet) has(index uint64) bool { return h.of(index) != nil }

func (h *holeSet) list() []Hole {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.sorted == nil && len(h.spans) > 0 {
		for _, index := range slices.Sorted(maps.Keys(h.spans)) {
			for _, span := range h.spans[index] {
				h.sorted = append(h.sorted, Hole{index, span.From, span.To})
			}
		}
	}
	return slices.Clone(h.sorted)
}
