package subjecttable

import (
	"math"
	"strings"

	"holdfast/node/machine/internal/idset"
	"holdfast/node/machine/internal/wildcard"
)

// Matches is the result of a search.
type Matches struct {
	IDs *idset.Set
	// Looked is the number of subjects that were inspected. It may differ between members.
	Looked int
}

// Matching returns the IDs of the subjects with messages that one of the filters covers.
func (t *Table) Matching(filters []string) *idset.Set { return t.Search(filters).IDs }

// Search is Matching with its cost.
func (t *Table) Search(filters []string) Matches {
	found := Matches{IDs: &idset.Set{}}
	var scanned []string
	indexes := len(t.prefixes)
	for _, filter := range filters {
		prefix := wildcard.LiteralPrefix(filter)
		building := (len(t.prefixes) - indexes) * 2 * len(t.list) // the cost of the new prefix indexes
		switch {
		case prefix == filter:
			if id, ok := t.ids[filter]; ok {
				found.IDs.Add(id)
			}
		case t.CoversAll(filter):
			return Matches{IDs: t.AllIDs()}
		case found.Looked+building <= len(t.list) && t.usesPrefixIndex(prefix):
			found.Looked += t.EachCovered(filter, math.MaxInt, found.IDs.Add)
		default:
			scanned = append(scanned, filter)
		}
	}
	if len(scanned) == 0 {
		return found
	}
	covered, _ := wildcard.Covering(scanned)
	for id := range t.list {
		if sub := &t.list[id]; sub.count > 0 && covered(sub.name) {
			found.IDs.Add(uint32(id))
		}
	}
	found.Looked += len(t.list)
	return found
}

// EachCovered calls visit for the subjects that a filter with wildcards covers. It returns the number
// of subjects that it inspected: those with the filter's literal prefix. That number depends only on
// the log. EachCovered stops when the number exceeds most.
func (t *Table) EachCovered(filter string, most int, visit func(id uint32)) (looked int) {
	prefix := wildcard.LiteralPrefix(filter)
	if strings.Count(prefix, ".") > MaxPrefixTokens {
		prefix = prefixOf(prefix, MaxPrefixTokens)
	}
	all := filter[len(prefix):] == wildcard.AnyTail
	covers := wildcard.Matcher(filter)
	look := func(id uint32) bool {
		if looked++; looked > most {
			return false
		}
		if sub := &t.list[id]; sub.count > 0 && (all || covers(sub.name)) {
			visit(id)
		}
		return true
	}
	if t.usesPrefixIndex(prefix) {
		t.WithPrefix(prefix)(look)
		return looked
	}
	for id := range t.list { // without a prefix, free IDs count too
		if strings.HasPrefix(t.list[id].name, prefix) && !look(uint32(id)) {
			break
		}
	}
	return looked
}
