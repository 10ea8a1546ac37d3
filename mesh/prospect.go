package mesh

import (
	"slices"

	"holdfast/protocol"
)

// prospect is what a founding would be based on if it started now.
type prospect struct {
	names   []string  // this node and its list
	view    []*Status // of every listed member that is not named absent, sorted by name
	missing []string  // members without a connection or a status, and former members
	// differs is true if a member of the view has another list, or if this node's list lacks this node.
	differs bool
	winner  *Status // a store that could win an election, or nil
	// survivor is the best store. Best is the founder: the survivor, or a blank store whose archive is ahead of it.
	survivor, best *Status
	// archive is the best one in the view, and archiver is its member (rule P13).
	archive  Archive
	archiver string
	// lost is true if a store holds a lineage or has replaced a store that did. Otherwise this is the
	// first start of a cluster, perhaps from a backup (rule P12).
	lost bool
	// outlived lists the members that may have served in a later lineage and lost it; see outlivedBy.
	outlived []string
}

// survivors evaluates this node and the members in its list, except for those named absent. It
// knows nothing of earlier attempts and former members, which founder.prospect adds.
func (l *memberList) survivors(without []string) prospect {
	found := prospect{differs: !l.lists(l.self)}
	names := l.list()
	if found.differs {
		names = append([]string{l.self}, names...)
	}
	found.names = names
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
	found.winner, found.best = electable(found.view, *l.off), best(found.view, *l.off)
	l.rankArchives(&found)
	return found
}

// prospect evaluates a founding without the named members.
func (f *founder) prospect(without []string) prospect {
	found := f.members.survivors(without)
	found.outlived = f.outlivedBy(&found)
	found.lost = found.lost && (!isRestore(found.view) || len(found.outlived) > 0)
	found.missing = append(found.missing, f.members.former(found.view, without)...)
	if f.off.everyMember && !found.lost && len(found.view) > len(found.names)/2 {
		found.missing = nil
	}
	return found
}

// outlivedBy looks for a lineage that was founded on the best survivor's, has served, and is gone. A
// survivor's grant is the only sign of it. Such a lineage had a majority of the members, and none of
// those holds the survivor's lineage any more. If that is possible, outlivedBy returns those members.
func (f *founder) outlivedBy(p *prospect) []string {
	granted := slices.ContainsFunc(p.view, func(s *Status) bool {
		return s.Lineage == p.best.Lineage && s.Frozen() && !slices.Contains(f.abandoned, s.Promise)
	})
	if !granted || f.off.spentGrant {
		return nil
	}
	others := slices.DeleteFunc(slices.Clone(p.names), func(name string) bool {
		return slices.ContainsFunc(p.view, func(s *Status) bool { return s.Member == name && s.Lineage == p.best.Lineage })
	})
	if len(others) <= len(p.names)/2 {
		return nil
	}
	return others
}

// reason describes the kind of founding for the log.
func (p *prospect) reason(operator bool) string {
	switch {
	case operator:
		return "requested by an operator"
	case p.fromArchive():
		return "no member could win an election, and this node's archive has the newest state"
	case !p.lost && isRestore(p.view):
		return "first start after a restore"
	case !p.lost:
		return "first start: every store is blank"
	default:
		return "majority lost: no member could win an election"
	}
}

// holds reports whether a voter of the best survivor's lineage is in the view.
func (p *prospect) holds(v protocol.Voter) bool {
	return v.IsBackup() || slices.ContainsFunc(p.view, func(s *Status) bool { return s.Voter() == v && s.Lineage == p.survivor.Lineage })
}
