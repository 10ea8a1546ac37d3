package mesh

import (
	"slices"

	"holdfast/protocol"
)

// prospect is what a founding would be based on if it started now.
type prospect struct {
	view    []*Status // of every listed member that is not named absent, sorted by name
	missing []string  // members without a connection or a status, and former members
	// differs is true if a member of the view has another list, or if this node's list lacks this node.
	differs bool
	winner  *Status // a store that could win an election, or nil
	best    *Status // the best survivor
	// lost is true if a store holds a lineage or has replaced a store that did. Otherwise this is the
	// first start of a cluster, perhaps from a backup (rule P12).
	lost bool
}

// prospect evaluates this node and the members in its list, except for those named absent.
func (l *memberList) prospect(without []string) prospect {
	found := prospect{differs: !l.lists(l.self)}
	names := l.list()
	if found.differs {
		names = append([]string{l.self}, names...)
	}
	for _, name := range names {
		if slices.Contains(without, name) {
			continue
		}
		status := &l.local.Status
		if p := l.peer(name); p != nil {
			if !p.connected || !p.seen {
				found.missing = append(found.missing, name)
				continue
			}
			status = &p.status
			found.differs = found.differs || !slices.Equal(l.listOf(p), l.list()) && !l.off.sameList
		}
		found.view = append(found.view, status)
		found.lost = found.lost || !status.Blank() || !status.Replaced.Blank()
	}
	found.lost = found.lost && !isRestore(found.view)
	found.winner, found.best = electable(found.view, *l.off), best(found.view, *l.off)
	found.missing = append(found.missing, l.former(found.view, without)...)
	if l.off.everyMember && !found.lost && len(found.view) > len(names)/2 {
		found.missing = nil
	}
	return found
}

// reason describes the kind of founding for the log.
func (p *prospect) reason(operator bool) string {
	switch {
	case operator:
		return "requested by an operator"
	case isRestore(p.view):
		return "first start after a restore"
	case !p.lost:
		return "first start: every store is blank"
	default:
		return "majority lost: no member could win an election"
	}
}

// holds reports whether a voter of the best survivor's lineage is in the view.
func (p *prospect) holds(v protocol.Voter) bool {
	return v.IsBackup() || slices.ContainsFunc(p.view, func(s *Status) bool { return s.Voter() == v && s.Lineage == p.best.Lineage })
}
