package subjecttable

import (
	"math"
	"strings"

	"holdfast/node/machine/internal/idset"
	"holdfast/node/machine/internal/wildcard"
)

// Matching returns the IDs of the subjects with messages that one of the filters covers.
func (t *Table) Matching(filters []string) *idset.Set {
	set := &idset.Set{}
	var scanned []string
	looked := 0 // subjects inspected through prefix indexes, plus the cost of building those
	for _, filter := range filters {
		prefix := wildcard.LiteralPrefix(filter)
		switch {
		case prefix == filter:
			if id, ok := t.ids[filter]; ok {
				set.Add(id)
			}
		case t.CoversAll(filter):
			return t.AllIDs()
		case looked <= len(t.list) && t.usesPrefixIndex(prefix):
			tables := len(t.prefixes)
			looked += t.EachCovered(filter, math.MaxInt, set.Add)
			looked += (len(t.prefixes) - tables) * 2 * len(t.list)
		default:
			scanned = append(scanned, filter)
		}
	}
	if len(scanned) == 0 {
		return set
	}
	covered, _ := wildcard.Covering(scanned)
	for id := range t.list {
		if sub := &t.list[id]; sub.count > 0 && covered(sub.name) {
			set.Add(uint32(id))
		}
	}
	return set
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
	look := func(id uint32) bool {
		if looked++; looked > most {
			return false
		}
		if sub := &t.list[id]; sub.count > 0 && (all || wildcard.Covers(filter, sub.name)) {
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
