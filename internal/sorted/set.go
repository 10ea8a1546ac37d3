// Package sorted keeps strings in order, so that a page of a long list costs no more than its rows.
package sorted

import (
	"iter"
	"slices"
	"strings"
)

// maxRun bounds the strings that one change moves.
const maxRun = 128

// Set takes about 24 bytes for each string, and shares its text with the caller. The zero Set is empty.
type Set struct {
	runs    [][]string // in order; none is empty
	changes uint64
}

// seek returns the place of a string, or the place that it would take. The set must not be empty.
func (s *Set) seek(key string) (run, at int, found bool) {
	run, _ = slices.BinarySearchFunc(s.runs[:len(s.runs)-1], key, func(run []string, key string) int {
		return strings.Compare(run[len(run)-1], key)
	})
	at, found = slices.BinarySearch(s.runs[run], key)
	return run, at, found
}

// Add does nothing if the set has the string.
func (s *Set) Add(key string) {
	s.changes++
	if len(s.runs) == 0 {
		s.runs = [][]string{{key}}
		return
	}
	run, at, found := s.seek(key)
	if found {
		return
	}
	keys := slices.Insert(s.runs[run], at, key)
	if len(keys) >= maxRun {
		s.runs = slices.Insert(s.runs, run+1, slices.Clone(keys[maxRun/2:]))
		keys = slices.Clone(keys[:maxRun/2])
	}
	s.runs[run] = keys
}

// Remove does nothing if the set lacks the string.
func (s *Set) Remove(key string) {
	if len(s.runs) == 0 {
		return
	}
	run, at, found := s.seek(key)
	if !found {
		return
	}
	s.changes++
	switch keys := slices.Delete(s.runs[run], at, at+1); {
	case len(keys) == 0:
		s.runs = slices.Delete(s.runs, run, run+1)
	case len(keys) <= cap(keys)/4: // a few survivors must not keep the memory of a full run
		s.runs[run] = slices.Clone(keys)
	default:
		s.runs[run] = keys
	}
}

// From yields the strings that are not below first, in order. The set may change between two steps. Each step yields the
// lowest string that is above the previous one at that time.
func (s *Set) From(first string) iter.Seq[string] {
	return func(yield func(string) bool) {
		if len(s.runs) == 0 {
			return
		}
		run, at, _ := s.seek(first)
		for run < len(s.runs) {
			if at == len(s.runs[run]) {
				run, at = run+1, 0
				continue
			}
			key, changes := s.runs[run][at], s.changes
			if !yield(key) || len(s.runs) == 0 {
				return
			}
			remains := true
			if s.changes != changes {
				run, at, remains = s.seek(key)
			}
			if remains {
				at++
			}
		}
	}
}
