package sources

import (
	"fmt"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/ram"
)

// FollowStarts lets the sources of an update begin at the starts that the operator has newly stated. It comes before
// Edit. First is the stream's first sequence. A restore and a migration state nothing anew, so they do not call it.
func (t *Table) FollowStarts(former, configured []*server.StreamSource, first uint64) {
	before, wanted := byName(former), byName(configured)
	removed := make(map[string]bool)
	for name, source := range before { // the order has no effect, here and below
		if p := t.positions[name]; p != nil && wanted[name] == nil {
			p.start = startOf(source)
			removed[name] = true
		}
	}
	var fresh []string
	for name, source := range wanted {
		switch old := before[name]; {
		case !namesStart(source):
		case old == nil && !t.continues(source, removed, first):
			fresh = append(fresh, name)
		case old != nil && startOf(old) != startOf(source):
			t.positions[name].notBefore = 0 // it matters only if the source has copied nothing
		}
	}
	for _, name := range fresh {
		p := &position{listed: true}
		if old := t.positions[name]; old != nil {
			p.daily = old.daily
		}
		ram.SetIn(&t.positions, name, p)
	}
}

// continues reports whether an added source goes on behind another one, although it names a start. That holds for an edit,
// in which one update has removed the other source. It also holds for a source that returns with the start that it had,
// while the stream has its messages. A definition keeps its start for years, and that must not store them twice.
func (t *Table) continues(source *server.StreamSource, removed map[string]bool, first uint64) bool {
	name := Name(source)
	filters := slices.Collect(filtersOf(name))
	for other, p := range t.positions { // the order has no effect
		if originOf(other) != originOf(name) {
			continue
		}
		sameStart := p.start == "" || p.start == startOf(source)
		returns := !p.listed && sameStart && p.at >= first
		if !removed[other] && !returns {
			continue
		}
		for filter := range filtersOf(other) {
			if source.Consumer != nil || (progress{filter: filter}).concerns(filters) {
				return true
			}
		}
	}
	return false
}

func namesStart(source *server.StreamSource) bool {
	return source.OptStartSeq > 0 || source.OptStartTime != nil
}

// startOf describes the start that a source names, or that it names none. The result is never empty.
func startOf(source *server.StreamSource) string {
	if at := source.OptStartTime; at != nil {
		return fmt.Sprintf("%d %d", source.OptStartSeq, at.UnixNano())
	}
	return fmt.Sprint(source.OptStartSeq)
}

func byName(sources []*server.StreamSource) map[string]*server.StreamSource {
	named := make(map[string]*server.StreamSource, len(sources))
	for _, source := range sources {
		if source != nil {
			named[Name(source)] = source
		}
	}
	return named
}
