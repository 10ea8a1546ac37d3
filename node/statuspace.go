package node

import "slices"

const (
	// restingStatusTicks is below a second, so that the history gets a point in each.
	restingStatusTicks = 40
	// A node is loaded once it has had loadedCommits in each of loadedTicks in a row.
	loadedCommits, loadedTicks = 4, 25
	// awakeStatusTicks bounds the age of the status while the node does not rest.
	awakeStatusTicks = 5
)

// statusPace decides on which ticks the status is built anew. That costs as much as the tick itself. So only a
// commit, a call or a change of links gets a new status at once. A loaded node skips even those, because its status is never current.
type statusPace struct {
	last   *Status
	ticks  int    // since last
	commit uint64 // at the last tick
	loaded int    // ticks in a row with many commits
	stale  bool   // a call or a change of links has come since the last tick
}

// note takes the mail of a turn.
func (p *statusPace) note(m *mail) {
	p.stale = p.stale || len(m.calls) > 0 || slices.ContainsFunc(m.frames, func(f frame) bool { return f.link != nil })
}

// due counts ticks, and reports whether they need a new status although the node's part in the cluster is the same.
func (p *statusPace) due(ticks int, resting bool, commit uint64) bool {
	changed, many := p.stale || commit != p.commit, commit >= p.commit+loadedCommits
	p.ticks, p.commit = p.ticks+ticks, commit
	p.stale = false
	if many {
		p.loaded = min(p.loaded+ticks, loadedTicks)
	} else {
		p.loaded = 0
	}
	switch {
	case p.loaded == loadedTicks:
		return p.ticks >= awakeStatusTicks
	case changed:
		return true
	case resting:
		return p.ticks >= restingStatusTicks
	}
	return p.ticks >= awakeStatusTicks
}

// status returns the node's status after some ticks, and publishes it if it is a new one.
func (l *loop) status(ticks int) *Status {
	n, p := l.node, &l.statusPace
	raft, _ := n.member.Raft()
	due := p.due(ticks, l.pace.resting(), raft.Commit)
	if due || p.last == nil || !p.last.Serving || raft.Term != p.last.Term || raft.Leader.Name != p.last.Leader ||
		!n.member.Serving() || !n.member.ReachesAPI() {
		p.last, p.ticks = n.publishStatus(p.ticks), 0
	}
	return p.last
}
