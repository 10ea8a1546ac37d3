package sources

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/ram"
	"holdfast/node/machine/internal/validate"
	"holdfast/node/machine/internal/wildcard"
)

// The name of a source has its filters and destinations, so an edit removes one source and adds another. One rule covers
// edits, splits, merges and sources that return:
//
//	A source continues where the removed sources of its origin have left its subjects.
//
// If they have left them at different positions, the source begins at the earliest. It remembers the later ones, and
// passes over the messages that these cover. start.go has the exception for a source that names its start.

// progress says that a source with that filter has passed the origin's messages up to the cursor.
type progress struct {
	filter string
	cursor
}

// concerns reports whether one of the filters shares a subject with the progress.
func (p progress) concerns(filters []string) bool {
	return slices.ContainsFunc(filters, func(filter string) bool { return wildcard.Collide(p.filter, filter) })
}

// predecessor is the progress of one filter of a removed source.
type predecessor struct {
	progress
	of     *position
	edited bool // the current update has removed the source
}

// Edit is Reconfigure from feature.SourceEdits on. It follows the rule above.
func (t *Table) Edit(configured []*server.StreamSource, first uint64, lastTimestamp int64) {
	configured = slices.DeleteFunc(slices.Clone(configured), func(s *server.StreamSource) bool { return s == nil })
	wanted := byName(configured)
	edited := t.unlistAllBut(wanted)
	predecessors := t.predecessors(edited)
	successors := make(map[string]*position)
	budget := maxAhead
	for _, source := range configured {
		name := Name(source)
		own := t.positions[name]
		if own != nil && (own.listed || own.overlapped || overlapsAnother(name, wanted)) {
			continue
		}
		if p := succeed(source, predecessors[originOf(name)]); p != nil {
			p.ahead = p.ahead[:min(len(p.ahead), budget)]
			budget -= len(p.ahead)
			successors[name] = p
		}
	}
	for name, p := range successors { // the order has no effect
		ram.SetIn(&t.positions, name, p)
	}
	t.Mark(configured, first, lastTimestamp)
	for name := range wanted {
		t.positions[name].overlapped = false
		t.positions[name].start = ""
	}
	t.forgetSucceeded(successors)
	t.forgetOldest()
}

// maxAhead bounds the later positions that the sources of one update remember. Beyond it, messages are repeated.
const maxAhead = 4 * validate.MaxSubjects

// unlistAllBut marks the sources that an update removes, and returns their names.
func (t *Table) unlistAllBut(wanted map[string]*server.StreamSource) (removed map[string]bool) {
	listed := maps.Clone(t.positions)
	maps.DeleteFunc(listed, func(_ string, p *position) bool { return !p.listed })
	removed = make(map[string]bool)
	for name, p := range listed { // the order has no effect
		if wanted[name] == nil {
			p.listed, p.overlapped = false, overlapsAnother(name, listed)
			removed[name] = true
		}
	}
	return removed
}

// predecessors returns the progress of the removed sources, by origin.
func (t *Table) predecessors(edited map[string]bool) map[string][]predecessor {
	all := make(map[string][]predecessor)
	for _, name := range slices.Sorted(maps.Keys(t.positions)) {
		p, origin := t.positions[name], originOf(name)
		if p.listed {
			continue
		}
		for filter := range filtersOf(name) {
			all[origin] = append(all[origin], predecessor{progress{filter, p.cursor}, p, edited[name]})
		}
		for _, later := range p.ahead {
			all[origin] = append(all[origin], predecessor{later, p, false})
		}
	}
	return all
}

// succeed returns the position of an added source, or nil if it continues no other source.
func succeed(source *server.StreamSource, predecessors []predecessor) *position {
	filters := slices.Collect(filtersOf(Name(source)))
	if source.Consumer != nil { // the consumer selects the messages, whatever the transforms are
		filters, predecessors = []string{wildcard.AnyTail}, slices.Clone(predecessors)
		for i := range predecessors {
			predecessors[i].filter = wildcard.AnyTail
		}
	}
	if namesStart(source) && !slices.ContainsFunc(predecessors, func(from predecessor) bool { return from.concerns(filters) }) {
		return nil
	}
	var p *position
	for _, filter := range filters {
		for _, from := range unfinished(filter, predecessors) {
			if p == nil {
				p = &position{cursor: from.cursor, notBefore: from.of.notBefore, contact: from.of.contact, daily: from.of.daily}
			}
			p.goBackTo(from)
		}
	}
	if p == nil {
		return nil
	}
	if startsAfter(source, p.cursor) {
		p.cursor = cursor{}
	}
	if p.seq > 0 {
		p.notBefore, p.contact = 0, command.Contact{}
	}
	p.ahead = laterThan(p.cursor, filters, predecessors)
	return p
}

// unfinished returns the predecessors behind which a filter may still have messages to copy. An edited source counts
// even if it had other subjects, because a new filter applies from the position of the old one.
func unfinished(filter string, predecessors []predecessor) (found []predecessor) {
	passed := make(map[string]uint64) // by identity, for all subjects of the filter
	for _, from := range predecessors {
		if from.seq > 0 && !from.of.overlapped && wildcard.Covers(from.filter, filter) {
			passed[from.identity] = max(passed[from.identity], from.seq)
		}
	}
	for _, from := range predecessors {
		superseded := from.seq < passed[from.identity] || (from.seq == 0 && len(passed) > 0)
		if !superseded && (from.edited || wildcard.Collide(from.filter, filter)) {
			found = append(found, from)
		}
	}
	return found
}

// goBackTo moves a position back so far that it skips nothing behind a predecessor.
func (p *position) goBackTo(from predecessor) {
	if from.seq == 0 {
		p.notBefore = min(p.notBefore, from.of.notBefore)
		if contact := from.of.contact; p.contact.Next == 0 || (contact.Next > 0 && contact.Next < p.contact.Next) {
			p.contact = contact
		}
	} else {
		p.notBefore = 0 // the message after that position may be of any age
	}
	switch {
	case p.seq == 0:
	case from.seq == 0, from.identity == p.identity && from.seq < p.seq:
		p.cursor = from.cursor
	case from.identity != p.identity: // given the older identity, the origin tells how much of the sequence still counts
		if from.at < p.at {
			p.identity, p.at = from.identity, from.at
		}
		p.seq, p.date = min(p.seq, from.seq), 0
	}
}

// startsAfter reports whether the definition of a source asks for a later start than the message after a cursor.
func startsAfter(source *server.StreamSource, c cursor) bool {
	if c.seq == 0 {
		return false
	}
	if source.OptStartSeq > 0 {
		return source.OptStartSeq > c.seq+1
	}
	return source.OptStartTime != nil && c.date != 0 && source.OptStartTime.UnixNano() > c.date
}

// laterThan returns the progress that lies beyond a cursor for some subjects of the filters, once for each filter.
func laterThan(c cursor, filters []string, predecessors []predecessor) (later []progress) {
	for _, from := range predecessors {
		beyond := from.seq > c.seq || (from.seq > 0 && from.identity != c.identity)
		if beyond && !from.of.overlapped && from.concerns(filters) {
			later = append(later, from.progress)
		}
	}
	slices.SortStableFunc(later, func(a, b progress) int {
		return cmp.Or(cmp.Compare(a.filter, b.filter), cmp.Compare(a.identity, b.identity), cmp.Compare(b.seq, a.seq))
	})
	return slices.CompactFunc(later, func(a, b progress) bool { return a.filter == b.filter && a.identity == b.identity })
}

// CopiedBefore reports whether a removed source has copied a message that Follows allowed. Header is the value of the
// message's field Nats-Stream-Source, which has its subject at the origin.
func (t *Table) CopiedBefore(next *command.OriginCommand, header []byte) bool {
	ahead := t.positions[string(next.Source)].ahead
	if len(ahead) == 0 {
		return false
	}
	const subjectField = 4
	fields := strings.Split(string(header), " ")
	return len(fields) > subjectField && slices.ContainsFunc(ahead, func(later progress) bool {
		return later.reaches(next) && wildcard.Covers(later.filter, fields[subjectField])
	})
}

// CopiedAhead returns the highest sequence for which CopiedBefore may be true, or 0.
func (t *Table) CopiedAhead(source string) (seq uint64) {
	if p := t.positions[source]; p != nil {
		for _, later := range p.ahead {
			seq = max(seq, later.seq)
		}
	}
	return seq
}

// reaches reports whether a message is at or before the cursor, in the same history of the origin.
func (c cursor) reaches(m *command.OriginCommand) bool {
	return m.Seq <= c.seq && (c.identity == "" || c.identity == string(m.Identity))
}

// forgetSucceeded forgets the removed sources whose subjects a successor has taken over.
func (t *Table) forgetSucceeded(successors map[string]*position) {
	taken := make(map[string][]string) // filters by origin
	for name := range successors {     // the order has no effect
		taken[originOf(name)] = slices.AppendSeq(taken[originOf(name)], filtersOf(name))
	}
	maps.DeleteFunc(t.positions, func(name string, p *position) bool {
		filters := taken[originOf(name)]
		if p.listed || len(filters) == 0 {
			return false
		}
		for filter := range filtersOf(name) {
			if !wildcard.CoversAny(filters, filter) {
				return false
			}
		}
		return true
	})
}

// forgetOldest keeps the removed sources that have copied last, with at most validate.MaxSubjects filters in all.
func (t *Table) forgetOldest() {
	names := slices.Sorted(maps.Keys(t.positions))
	slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(t.positions[b].at, t.positions[a].at) })
	filters := 0
	for _, name := range names {
		if p := t.positions[name]; !p.listed {
			filters += len(slices.Collect(filtersOf(name))) + len(p.ahead)
			if filters > validate.MaxSubjects {
				delete(t.positions, name)
			}
		}
	}
}

// overlapsAnother reports whether another of the named sources may copy a message that this source copies.
func overlapsAnother[V any](name string, sources map[string]V) bool {
	for other := range sources { // the order has no effect
		if other == name || originOf(other) != originOf(name) {
			continue
		}
		for a := range filtersOf(name) {
			for b := range filtersOf(other) {
				if wildcard.Collide(a, b) {
					return true
				}
			}
		}
	}
	return false
}
