package node

const (
	// restingStatusTicks is below a second, so that the history gets a point in each.
	restingStatusTicks = 40
	// A node is loaded once it has had loadedCommits in each of loadedTicks in a row.
	loadedCommits, loadedTicks = 4, 25
	loadedStatusTicks          = 5
)

// statusPace decides on which ticks the status is built anew. That costs as much as the tick itself. So a resting
// node, whose status hardly changes, and a loaded one, whose status is out of date at once, skip most ticks.
type statusPace struct {
	last   *Status
	ticks  int    // since last
	commit uint64 // at the last tick
	loaded int    // ticks in a row with many commits
}

// due counts ticks, and reports whether they need a new status although the node's part in the cluster is the same.
func (p *statusPace) due(ticks int, resting bool, commit uint64) bool {
	changed, many := commit != p.commit, commit >= p.commit+loadedCommits
	p.ticks, p.commit = p.ticks+ticks, commit
	if many {
		p.loaded = min(p.loaded+ticks, loadedTicks)
	} else {
		p.loaded = 0
	}
	switch {
	case p.loaded == loadedTicks:
		return p.ticks >= loadedStatusTicks
	case resting && !changed:
		return p.ticks >= restingStatusTicks
	}
	return true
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
