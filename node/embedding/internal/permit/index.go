package permit

import (
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"
)

// subjectIndex finds the subjects that overlap a filter. Two subjects can overlap only if the stem of one begins
// with the stem of the other, so it compares only those. The zero value is empty.
type subjectIndex struct {
	entries  []indexEntry
	isSorted bool // by stem
}

type indexEntry struct{ stem, subject string }

func isWildcard(token string) bool { return token == "*" || token == ">" }

// stemOf returns the tokens before the first wildcard, each with a dot after it.
func stemOf(subject string) string {
	length := 0
	for token := range strings.SplitSeq(subject, ".") {
		if isWildcard(token) {
			return subject[:length]
		}
		length += len(token) + 1
	}
	return subject + "."
}

func (x *subjectIndex) add(subject string) {
	x.entries = append(x.entries, indexEntry{stemOf(subject), subject})
	x.isSorted = false
}

// overlapping returns the subjects that overlap any of the filters. They may repeat.
func (x *subjectIndex) overlapping(filters []string) (found []string) {
	if !x.isSorted {
		slices.SortFunc(x.entries, func(a, b indexEntry) int { return strings.Compare(a.stem, b.stem) })
		x.isSorted = true
	}
	for _, filter := range filters {
		stem := stemOf(filter)
		for end := range len(stem) + 1 {
			if end > 0 && stem[end-1] != '.' {
				continue
			}
			// The entries with a shorter stem must equal a part of the filter's, and the others must begin with all of it.
			part := stem[:end]
			first, _ := slices.BinarySearchFunc(x.entries, part, func(e indexEntry, part string) int { return strings.Compare(e.stem, part) })
			for _, e := range x.entries[first:] {
				if e.stem != part && (part != stem || !strings.HasPrefix(e.stem, stem)) {
					break
				}
				if server.SubjectsCollide(filter, e.subject) {
					found = append(found, e.subject)
				}
			}
		}
	}
	return found
}
