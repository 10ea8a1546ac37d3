package simulation

import (
	"strings"
	"testing"
	"time"

	"holdfast/test/tier"
)

// A leader whose disk does not finish a write any more answers no publish, and the
// others could: it leaves the lead to one of them. When the disk answers again, it
// follows.
func TestLeaderWithHangingDiskLeavesTheLead(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	w := calmWorld(t, 1, nil)
	defer reportViolation(t)
	w.runUntil(20*second, func() bool { f := w.follower(); return w.now > 3*second && f != nil && w.voter(f) })
	hung := w.leader()
	hung.host.slowness = 1e6
	w.runUntil(w.now+second, nil) // what was on its way
	before := w.checks.acked
	w.runUntil(w.now+9*second, nil)
	if w.leader() == hung || w.checks.acked < before+100 {
		t.Fatalf("%d publishes were acknowledged\n%s", w.checks.acked-before, w.standing())
	}
	hung.host.slowness = 1
	for _, l := range hung.era.lanes() {
		hung.era.finishWriting(l)
	}
	w.runUntil(w.now+5*second, nil)
	if last := w.leader().member.Store().Last(); hung.member.Store().Last()+100 < last || !w.voter(hung.host) {
		t.Errorf("%s does not follow\n%s", hung.host.name, w.standing())
	}
}

// So does one whose disk hangs from its election on, before it could serve.
func TestLeaderWhoseDiskHangsBeforeItServes(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	w := calmWorld(t, 1, nil)
	defer reportViolation(t)
	whole := func() bool { return w.voter(w.hosts[0]) && w.voter(w.hosts[1]) && w.voter(w.hosts[2]) }
	w.runUntil(20*second, whole)
	var stands, elected *host
	w.listen = func(h *host, line string) {
		switch {
		case strings.Contains(line, "starting election"):
			stands = h
		case strings.Contains(line, "elected leader"):
			elected = h
		}
	}
	first := w.leader().host
	first.crash()
	first.restart(second)
	w.runUntil(w.now+5*second, func() bool { return stands != nil && stands.process.era.writing == nil }) // its vote is written
	hung := stands
	hung.slowness = 1e6
	w.runUntil(w.now+5*second, nil)
	before := w.checks.acked
	w.runUntil(w.now+10*second, nil)
	if elected == nil || elected == hung || w.checks.acked < before+100 {
		t.Fatalf("%d publishes were acknowledged\n%s", w.checks.acked-before, w.standing())
	}
}

// A leader that has nobody to leave the lead to does not say that it serves.
func TestHangingDiskDoesNotServe(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	w := calmWorld(t, 1, func(p *plan) { p.hosts = 1 })
	defer reportViolation(t)
	w.runUntil(3*second, nil)
	alone := w.leader()
	if !alone.member.Serving() {
		t.Fatalf("it does not serve\n%s", w.standing())
	}
	alone.host.slowness = 1e6
	w.runUntil(w.now+3*second, nil)
	if alone.member.Serving() {
		t.Errorf("it serves\n%s", w.standing())
	}
}

// A follower whose disk hangs is not kept for without end: the leader lets go of its log,
// and the follower takes a copy when its disk answers again.
func TestHangingFollowerIsNotKeptFor(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	w := calmWorld(t, 1, func(p *plan) { p.kinds, p.consumers = []topicKind{queue}, 2 }) // live messages would cost nothing
	defer reportViolation(t)
	w.runUntil(20*second, func() bool { f := w.follower(); return w.now > 3*second && f != nil && w.voter(f) })
	hung := w.follower()
	hung.slowness = 1e6
	w.runUntil(w.now+13*second, nil)
	last := hung.process.member.Store().Last()
	if first := w.leader().member.Store().First(); first <= last+1 {
		t.Errorf("the log begins with entry %d, and the follower has entries up to %d\n%s", first, last, w.standing())
	}
	hung.slowness = 1
	for _, l := range hung.process.era.lanes() {
		hung.process.era.finishWriting(l)
	}
	follows := func() bool {
		return w.voter(hung) && hung.process.member.Store().Last()+100 > w.leader().member.Store().Last()
	}
	if w.runUntil(w.now+30*second, follows); !follows() {
		t.Errorf("%s does not follow\n%s", hung.name, w.standing())
	}
}

// A long tail of the log, as after a crash during a copy, is applied in steps: the loop
// gets to do something else between them.
func TestLongTailIsAppliedInSteps(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	w := calmWorld(t, 1, func(p *plan) {
		p.hosts, p.largest, p.window, p.checkpointBytes, p.checkpointInterval = 1, 1_000_000, 32, 1<<30, time.Hour
	})
	defer reportViolation(t)
	w.runUntil(5*second, nil)
	alone := w.hosts[0]
	last, size := alone.process.member.Machine().Applied(), alone.process.member.Store().Size()
	alone.crash()
	alone.restart(0)
	steps, applied := 0, uint64(0)
	w.runUntil(w.now+20*second, func() bool {
		if alone.process == nil {
			return false
		}
		if now := alone.process.member.Machine().Applied(); now != applied {
			steps, applied = steps+1, now
		}
		return applied >= last
	})
	if applied < last || steps < 4 {
		t.Errorf("a log of %d bytes was applied up to %d of %d in %d steps", size, applied, last, steps)
	}
}

// Disks that take 30 to 60 ms for a write form a cluster all the same, of one and of three.
func TestSlowDisksFormACluster(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for _, hosts := range []int{1, 3} {
		w := calmWorld(t, uint64(hosts), func(p *plan) { p.hosts, p.latency, p.publishers, p.window = hosts, 100*microsecond, 1, 1 })
		defer reportViolation(t)
		for _, h := range w.hosts {
			h.slowness = 600
		}
		serves := func() bool { l := w.leader(); return l != nil && l.member.Serving() }
		if w.runUntil(10*second, serves); !serves() {
			t.Errorf("%d members: nobody serves after 10 s", hosts)
		}
	}
}
