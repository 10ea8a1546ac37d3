package replication

const (
	// busyCommits in one tick make a leader busy. A light load and a slow disk stay below that.
	busyCommits = 4
	// gatherBytes of entries are worth a write of their own.
	gatherBytes = 256 << 10
	// readerTimeouts is for how many election timeouts a leader remembers that other members have readers.
	readerTimeouts = 10
)

// gathering spares the voters that no commit waits for. A busy leader sends each entry at once only to the
// peers that were first to store the last one. The others get the entries of a whole tick together, so they
// wake and sync once for many commits.
//
// This only delays appends, which is safe at any time. If one of the first peers stalls, the next tick
// brings the others up to date, and they take its place.
type gathering struct {
	commits int  // since the last tick
	busy    bool // in the last tick
	// offered is the last index when all peers were last fed. Since then, so many bytes were proposed,
	// and ticked says whether a tick has passed.
	offered uint64
	bytes   int
	ticked  bool
	// readUntil is the tick up to which every peer gets each entry at once, because clients read there.
	readUntil uint64
}

func (g *gathering) tick() {
	g.busy, g.commits, g.ticked = g.commits >= busyCommits, 0, true
}

// gathers reports whether new entries may wait for the peers that are not early.
func (c *Core) gathers() bool {
	g := &c.lead.gathering
	if !g.busy || g.ticked || g.bytes >= gatherBytes || c.now < g.readUntil || c.mayPropose() != nil {
		return false
	}
	early := 0
	if c.newest().Configuration.Contains(c.self) {
		early++
	}
	for _, p := range c.lead.peers {
		if p.early && !p.learner && p.mode == modeReplicate {
			early++
		}
	}
	return early >= c.releaseQuorum()
}

// canWait reports whether a peer lacks only the entries that are being gathered, and no commit waits for it.
func (g *gathering) canWait(p *peer) bool {
	return !p.early && !p.learner && p.mode == modeReplicate && p.next > g.offered
}

// noteOrder records whether a peer's acknowledgement has come early enough to be part of a majority.
func (c *Core) noteOrder(p *peer) {
	ahead := 0
	if c.newest().Configuration.Contains(c.self) {
		ahead++ // a leader applies nothing before its own write
	}
	for _, other := range c.lead.peers {
		if other != p && !other.learner && other.match >= p.match {
			ahead++
		}
	}
	p.early = ahead < c.releaseQuorum()
}

// releaseQuorum is the number of voters that must store a batch.
func (c *Core) releaseQuorum() int {
	return max(c.newest().Configuration.Majority(), c.memberMajority())
}
