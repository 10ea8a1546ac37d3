package simulation

import (
	"testing"
	"time"

	"holdfast/test/tier"
)

// formedWorld returns a calm world in which every member votes.
func formedWorld(t *testing.T, seed uint64, change func(*plan)) *world {
	w := calmWorld(t, seed, func(p *plan) {
		p.publishers, p.window, p.delay = 1, 1, 30*millisecond // a slow network keeps the load small
		p.checkpointBytes, p.checkpointInterval = 1<<20, time.Minute
		if change != nil {
			change(p)
		}
	})
	w.await(t, 20*second, "all members vote", w.whole)
	return w
}

// whole reports whether every host is a voter and serves.
func (w *world) whole() bool {
	for _, h := range w.hosts {
		if !w.voter(h) || !h.process.member.Serving() {
			return false
		}
	}
	return true
}

// await runs the world until a condition holds.
func (w *world) await(t *testing.T, limit int64, what string, holds func() bool) {
	t.Helper()
	if !w.runUntil(w.now+limit, holds) {
		t.Fatalf("not within %d ms: %s\n%s", limit/millisecond, what, w.standing())
	}
}

// ledBy returns the condition that one of the hosts serves as the leader.
func (w *world) ledBy(hosts ...*host) func() bool {
	return func() bool {
		leader := w.leader()
		for _, h := range hosts {
			if leader != nil && leader.host == h && leader.member.Serving() {
				return true
			}
		}
		return false
	}
}

// wantNoElection runs the world for a time in which no member may become the leader.
func (w *world) wantNoElection(t *testing.T, length int64) {
	t.Helper()
	before := len(w.checks.leaders)
	if w.runUntil(w.now+length, func() bool { return len(w.checks.leaders) > before }) {
		t.Fatalf("the leader changes again\n%s", w.standing())
	}
}

// besides returns the other hosts.
func (w *world) besides(h *host) (others []*host) {
	for _, other := range w.hosts {
		if other != h {
			others = append(others, other)
		}
	}
	return others
}

// sever puts a firewall between two hosts.
func (w *world) sever(a, b *host) {
	w.network.block(a.number, b.number)
	w.network.block(b.number, a.number)
}

// killProcess is a crash of which the host survives, so that all connections break at once.
func (w *world) killProcess(h *host) {
	for _, other := range w.besides(h) {
		w.network.lose(w.network.links[key(h.number, other.number)], "connection reset")
	}
	h.crash()
}

// finish ends the faults, and checks that everything comes back and nothing is lost.
func (w *world) finish(t *testing.T) {
	t.Helper()
	w.calm()
	w.await(t, quietTicks*tick, "everything is live", w.settled)
	w.checks.atEnd()
}

// A firewall between the leader and one follower strands that follower, even a wiped one, only until the
// member that reaches both leads.
func TestMemberThatReachesBothTakesTheLead(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for name, wiped := range map[string]bool{"with its store": false, "wiped": true} {
		t.Run(name, func(t *testing.T) {
			defer reportViolation(t)
			w := formedWorld(t, 1, nil)
			first := w.leader().host
			stranded, middle := w.besides(first)[0], w.besides(first)[1]
			w.sever(first, stranded)
			if wiped {
				stranded.crash()
				stranded.wipe()
				stranded.restart(0)
			}
			w.await(t, 10*second, middle.name+" leads", w.ledBy(middle))
			w.await(t, 10*second, "the stranded member serves", w.whole)
			w.wantNoElection(t, 15*second)
			w.finish(t)
		})
	}
}

// lead makes a host the leader, by restarting the others until it wins.
func (w *world) lead(t *testing.T, h *host) {
	t.Helper()
	for range 20 {
		if w.ledBy(h)() {
			return
		}
		leader := w.leader().host
		leader.crash()
		w.await(t, 5*second, "another member leads", w.ledBy(w.besides(leader)...))
		leader.restart(0)
		w.await(t, 5*second, "all members serve", w.whole)
	}
	t.Fatalf("%s never wins an election", h.name)
}

// The member that avoids leading takes over when it alone has all the data, serves, and hands over as
// soon as another member has caught up.
func TestAvoiderLeadsOnlyWhileNobodyElseCan(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for name, fault := range map[string]func(w *world, leader, other *host){
		"crash": func(w *world, leader, other *host) {
			other.crash()
			w.runUntil(w.now+second, nil)
			leader.crash()
			other.restart(0)
		},
		"partition": func(w *world, leader, other *host) {
			little := w.hosts[0]
			w.sever(other, leader)
			w.runUntil(w.now+second, nil)
			w.sever(little, leader)
		},
		"wipe": func(w *world, leader, other *host) { // two RAM disks lose their power
			w.runUntil(w.now+second, nil)
			leader.crash()
			other.crash()
			for _, h := range []*host{leader, other} {
				h.wipe()
				h.restart(0)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			defer reportViolation(t)
			w := formedWorld(t, 1, func(p *plan) { p.avoiders, p.disaster = 0b001, name == "wipe" })
			little, real := w.hosts[0], w.hosts[1:]
			w.await(t, 3*second, "the founder gives way", w.ledBy(real...))
			leader := w.leader().host
			other := real[2-leader.number]
			w.runUntil(w.now+10*second, nil) // the pause between two handoffs of one member
			fault(w, leader, other)
			w.await(t, 10*second, "the avoider serves", w.ledBy(little))
			acked := w.checks.acked
			w.await(t, 3*second, "the avoider gives way", w.ledBy(real...))
			if w.checks.acked == acked {
				t.Error("nothing was acknowledged while the avoider led")
			}
			w.finish(t)
			w.wantNoElection(t, 12*second)
			if w.checks.lost > 0 {
				t.Errorf("%d messages are lost", w.checks.lost)
			}
		})
	}
}

// A leader that stops passes the avoider over. After a crash under load, the avoider often has more of
// the log than the other follower, and must not make the clients wait for its longer timeout.
func TestAvoiderDelaysNoChangeOfLeader(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	defer reportViolation(t)
	w := formedWorld(t, 2, func(p *plan) { p.avoiders, p.delay = 0b100, 5*millisecond })
	little, real := w.hosts[2], w.hosts[:2]
	for round := range 12 {
		w.await(t, 12*second, "a real machine leads", func() bool { return w.whole() && w.ledBy(real...)() })
		w.runUntil(w.now+second+w.between(0, second), nil)
		leader := w.leader().host
		if round%3 == 0 {
			leader.stop()
			w.await(t, second, "the stopping leader has a successor", w.ledBy(w.besides(leader)...))
			if w.ledBy(little)() {
				t.Fatalf("%s hands over to the avoider", leader.name)
			}
			w.await(t, second, "it ends", func() bool { return leader.process == nil })
			continue
		}
		w.killProcess(leader)
		w.await(t, 200*millisecond, "the dead leader has a successor", w.ledBy(w.besides(leader)...))
		leader.restart(0)
	}
}

func TestClusterOfAvoidersKeepsItsLeader(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	defer reportViolation(t)
	w := formedWorld(t, 1, func(p *plan) { p.avoiders = 0b111 })
	w.wantNoElection(t, 12*second)
	leader := w.leader().host
	w.sever(leader, w.besides(leader)[0])
	w.sever(leader, w.besides(leader)[1])
	w.await(t, 3*second, "another member leads", w.ledBy(w.besides(leader)...))
	w.finish(t)
	w.wantNoElection(t, 12*second)
}

// Whatever handicaps the members have, the lead moves at most twice and then stays. Each of the reasons
// alone would move it to another member.
func TestCompetingReasonsDoNotBounceTheLead(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	unroute := func(a, b *host) { a.unrouted, b.unrouted = append(a.unrouted, b.name), append(b.unrouted, a.name) }
	for name, test := range map[string]struct {
		old    bool // n2 runs the old release
		impair func(w *world, n1, n2, little *host)
		leader string
	}{
		"space outranks the preference":  {impair: func(_ *world, n1, n2, _ *host) { n1.tight, n2.tight = true, true }, leader: "n3"},
		"uplinks outrank the preference": {impair: func(_ *world, _, _, little *host) { little.uplinks = 1 }, leader: "n3"},
		"links outrank uplinks":          {impair: func(w *world, n1, n2, _ *host) { w.sever(n1, n2); n1.uplinks = 1 }, leader: "n3"},
		"routes outrank uplinks":         {impair: func(_ *world, n1, n2, little *host) { unroute(n1, little); little.uplinks = 1 }, leader: "n2"},
		"space outranks routes":          {impair: func(_ *world, n1, n2, little *host) { unroute(n1, little); n2.tight = true }, leader: "n1"},
		"space outranks links": {impair: func(w *world, n1, n2, little *host) {
			w.sever(n1, n2)
			n1.tight, little.tight = true, true
			n1.uplinks = 1
		}, leader: "n2"},
		"an old member with more uplinks": {old: true, impair: func(_ *world, _, n2, _ *host) { n2.uplinks = 1 }, leader: "n2"},
		"space outranks uplinks beside an old member": {old: true, impair: func(w *world, n1, _, little *host) {
			little.tight = true
			w.runUntil(w.now+second, nil)
			n1.tight, n1.uplinks = true, 1
		}, leader: "n2"},
	} {
		t.Run(name, func(t *testing.T) {
			defer reportViolation(t)
			w := calmWorld(t, 1, func(p *plan) { p.avoiders, p.kinds = 0b100, nil })
			w.hosts[1].old = test.old
			w.await(t, 20*second, "all members vote", w.whole)
			w.lead(t, w.hosts[0])
			before := len(w.checks.leaders)
			test.impair(w, w.hosts[0], w.hosts[1], w.hosts[2])
			w.runUntil(w.now+25*second, nil)
			w.wantNoElection(t, 25*second)
			if changes := len(w.checks.leaders) - before; changes > 2 || w.leader().host.name != test.leader {
				t.Errorf("%s leads after %d changes, want %s", w.leader().host.name, changes, test.leader)
			}
		})
	}
}

// A stranded member drops its links for a moment when it installs a snapshot from the member that took the
// lead for it. That must not let a lesser reason move the lead back.
func TestBriefLossOfALinkUndoesNoHandoff(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	defer reportViolation(t)
	w := formedWorld(t, 1, func(p *plan) { p.avoiders, p.kinds = 0b100, nil })
	n1, n2, little := w.hosts[0], w.hosts[1], w.hosts[2]
	w.sever(n1, n2)
	w.await(t, 10*second, "the member that reaches both leads", w.ledBy(little))
	w.runUntil(w.now+2*second, nil)
	n2.crash()
	n2.restart(2 * second)
	w.wantNoElection(t, 15*second)
}

// A real machine whose disk stalls again and again does not get the lead back between the stalls.
func TestStallsOutrankThePreference(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	defer reportViolation(t)
	w := formedWorld(t, 1, func(p *plan) { p.avoiders = 0b110 })
	w.await(t, 3*second, "n1 leads", w.ledBy(w.hosts[0]))
	before := len(w.checks.leaders)
	for range 2 {
		w.hosts[0].slowness = 20_000
		w.await(t, 20*second, "the disk of n1 stalls", func() bool { return w.hosts[0].process.member.Local().Hindrance != "" })
		w.hosts[0].slowness = 1
		w.await(t, 45*second, "it recovers", func() bool { return w.hosts[0].process.member.Local().Hindrance == "" })
		w.runUntil(w.now+12*second, nil)
	}
	if changes := len(w.checks.leaders) - before; changes != 1 {
		t.Errorf("the leader has changed %d times", changes)
	}
	w.await(t, 20*second, "n1 leads again", w.ledBy(w.hosts[0]))
}

// In this run every host is to avoid leading, and some keep the old release, which cannot.
func TestTheLeadSettlesBesideTheOldRelease(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	newCampaign(t).run(537126316012)
}

func TestAFollowerThatRestartsCostsNoElection(t *testing.T) {
	tier.Long(t)
	defer reportViolation(t)
	w := calmWorld(t, 1, func(p *plan) { p.publishers = 1 })
	w.awaitWhole(t)
	for _, end := range []func(*host){(*host).stop, func(h *host) { w.kill(h) }} {
		h := w.follower()
		before := h.process
		end(h)
		w.wantNoElection(t, 20*second)
		if h.process == before || !w.whole() {
			t.Fatalf("%s has not come back\n%s", h.name, w.standing())
		}
	}
}
