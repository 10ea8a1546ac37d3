package replication

import (
	"math/rand/v2"
	"testing"
)

// busyCluster has a leader a, whose last tick had many commits. Its follower b responds before c.
type busyCluster struct {
	*cluster
	t       *testing.T
	a, b, c *node
	frames  map[string]int // sent to each follower, and by it
	stalled *node          // gets no message
}

func newBusyCluster(t *testing.T) *busyCluster {
	names, roomy := []string{"a", "b", "c"}, smallLimits
	roomy.maxAppend, roomy.inflight, roomy.memory = 1<<20, 4<<20, 8<<20
	cl := &busyCluster{cluster: newCluster(rand.New(rand.NewPCG(1, 2)), roomy, 0, names, names), t: t, frames: map[string]int{}}
	cl.a, cl.b, cl.c = cl.nodes[0], cl.nodes[1], cl.nodes[2]
	cl.a.core.campaignAsking()
	cl.run()
	cl.commit(busyCommits, 1)
	cl.tickAll()
	clear(cl.frames)
	return cl
}

// run is like settle, and counts the messages.
func (cl *busyCluster) run() {
	for busy := true; busy; {
		busy = false
		for _, n := range cl.nodes {
			for cl.drain(n); len(n.writes) > 0; busy = true {
				cl.persist(n)
			}
		}
		sent := cl.network
		cl.network = nil
		for _, m := range sent {
			cl.frames[m.To.Name]++
			cl.frames[m.From.Name]++
			busy = true
			if cl.node(m.To.Name) != cl.stalled {
				cl.deliver(m)
			}
		}
	}
	if cl.check.err != nil {
		cl.t.Fatal(cl.check.err)
	}
}

func (cl *busyCluster) commit(entries, bytes int) {
	for range entries {
		if _, err := cl.a.core.Propose(make([]byte, bytes)); err != nil {
			cl.t.Fatal(err)
		}
		cl.run()
	}
}

func (cl *busyCluster) tickAll() {
	for _, n := range cl.nodes {
		cl.tick(n)
	}
	cl.run()
}

func (cl *busyCluster) lag(n *node) uint64 { return cl.a.disk.Last() - n.disk.Last() }

func (cl *busyCluster) uncommitted() uint64 { return cl.a.disk.Last() - cl.a.core.state.Release }

func TestABusyLeaderNeedsTwoFramesForACommit(t *testing.T) {
	cl := newBusyCluster(t)
	cl.commit(20, 1)
	if cl.frames["b"] != 40 || cl.frames["c"] != 0 || cl.uncommitted() != 0 {
		t.Errorf("20 entries took the frames %v, and %d are not committed", cl.frames, cl.uncommitted())
	}
	cl.tickAll()
	if cl.frames["c"] != 2 || cl.c.core.applied != cl.a.core.applied {
		t.Errorf("after a tick, c has applied %d of %d with %d frames", cl.c.core.applied, cl.a.core.applied, cl.frames["c"])
	}
}

func TestEntriesAreGatheredOnlyWhileNobodyWaitsForThem(t *testing.T) {
	for name, change := range map[string]func(*busyCluster){
		"few commits":          func(cl *busyCluster) { cl.tickAll() },
		"many bytes":           func(cl *busyCluster) { cl.commit(1, gatherBytes-1) },
		"a reader":             func(cl *busyCluster) { cl.a.core.SpreadRelease() },
		"the early one is out": func(cl *busyCluster) { cl.a.core.PeerDown(cl.b.voter()) },
	} {
		cl := newBusyCluster(t)
		change(cl)
		cl.commit(1, 1)
		if cl.lag(cl.c) != 0 || cl.uncommitted() != 0 {
			t.Errorf("%s: c lacks %d entries, and %d are not committed", name, cl.lag(cl.c), cl.uncommitted())
		}
	}
}

func TestAStalledFollowerIsReplacedAtTheNextTick(t *testing.T) {
	cl := newBusyCluster(t)
	cl.commit(busyCommits, 1)
	cl.stalled = cl.b
	cl.commit(1, 1)
	cl.tickAll()
	cl.commit(3, 1)
	if cl.uncommitted() != 0 {
		t.Errorf("%d entries wait for the stalled follower", cl.uncommitted())
	}
}

func TestATransferDoesNotWaitForGatheredEntries(t *testing.T) {
	cl := newBusyCluster(t)
	cl.commit(3, 1)
	if err := cl.a.core.Transfer(cl.c.voter()); err != nil {
		t.Fatal(err)
	}
	cl.run()
	if cl.leader() != cl.c {
		t.Error("c does not lead")
	}
}

func TestAFollowerThatIsBehindDoesNotDelayAnElection(t *testing.T) {
	for name, loseLeader := range map[string]func(*Core){
		"broken link": func(c *Core) { c.leader.Name, c.leader.Store, c.quiet, c.timeout = "", 0, 0, hurryTicks },
		"silence":     func(c *Core) { c.quiet, c.timeout = c.options.ElectionTicks, 2*c.options.ElectionTicks },
	} {
		cl := newBusyCluster(t)
		cl.commit(3, 1)
		cl.crash(cl.a, 0)
		loseLeader(cl.b.core)
		cl.c.core.campaignAsking()
		cl.run()
		if cl.leader() != cl.b {
			t.Errorf("%s: b waits for its own timeout", name)
		}
	}
}
