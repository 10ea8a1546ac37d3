package simulation

import (
	"strings"
	"testing"

	"holdfast/test/tier"
)

// joining is a member whose disk was emptied, and what it says of the copies that it gets.
type joining struct {
	*host
	asked    int // copies begun
	received bool
	arrived  func() // called once, when all of a copy is here
}

// rejoin lets a follower come back without its store, into a world that change made worse.
func rejoin(w *world, change func(j *joining)) *joining {
	w.runUntil(30*second, func() bool { f := w.follower(); return w.now > 10*second && f != nil && w.voter(f) })
	j := &joining{host: w.follower()}
	w.listen = func(h *host, line string) {
		switch {
		case h != j.host:
		case strings.Contains(line, "requesting snapshot"):
			j.asked++
		case strings.Contains(line, "snapshot received"):
			j.received = true
		case strings.Contains(line, "percent=100") && j.arrived != nil:
			j.arrived()
			j.arrived = nil
		}
	}
	change(j)
	j.crash()
	j.wipe()
	j.restart(0)
	return j
}

// A piece of a copy may take longer than anybody is silent for otherwise.
func TestCopyOverASlowLine(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	w := calmWorld(t, 1, func(p *plan) { p.largest, p.publishers, p.window = 256<<10, 1, 1 })
	defer reportViolation(t)
	j := rejoin(w, func(*joining) {
		w.plan.largest, w.network.pace, w.network.distance = 100, 25_000, 200*millisecond // 40 KB/s
	})
	w.runUntil(w.now+900*second, func() bool { return j.received && w.voter(j.host) })
	if !w.voter(j.host) || j.asked != 1 {
		t.Errorf("%s began %d copies\n%s", j.name, j.asked, w.standing())
	}
}

// So may a write of it.
func TestCopyToASlowDisk(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	w := calmWorld(t, 1, func(p *plan) { p.largest = 20_000 })
	defer reportViolation(t)
	j := rejoin(w, func(j *joining) { w.network.distance, j.slowness = 100*millisecond, 8000 }) // 16 s
	w.runUntil(w.now+600*second, func() bool { return j.received })
	if !j.received || j.asked != 1 {
		t.Errorf("%s began %d copies\n%s", j.name, j.asked, w.standing())
	}
}

// A link that breaks and is there again before the sender's loop hears of either does not
// begin the copy anew.
func TestBrokenConnectionsBesideABusyLoop(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for seed := range uint64(3) {
		w := calmWorld(t, seed+1, func(p *plan) { p.largest, p.window = 20_000, 32 })
		defer reportViolation(t)
		j := rejoin(w, func(*joining) { w.leader().host.busy, w.plan.breaks = 30*millisecond, 0.05 })
		w.runUntil(w.now+60*second, func() bool { return j.received && w.voter(j.host) })
		if !w.voter(j.host) || j.asked != 1 {
			t.Errorf("seed %d: %s began %d copies\n%s", seed+1, j.name, j.asked, w.standing())
		}
	}
}

// A copy that has arrived needs its sender no more, however long it takes to be written.
func TestSenderDiesWhenTheCopyIsThere(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	w := calmWorld(t, 1, func(p *plan) { p.largest, p.window = 20_000, 32 })
	defer reportViolation(t)
	j := rejoin(w, func(j *joining) {
		j.arrived = func() {
			j.slowness = 15_000 // 30 s
			w.after(9*second, func() { j.slowness = 1 })
			w.after(millisecond, func() {
				sender := w.leader().host
				sender.crash()
				sender.restart(20 * second)
			})
		}
	})
	w.runUntil(w.now+60*second, func() bool { return j.received })
	if !j.received || j.asked != 1 {
		t.Errorf("%s began %d copies\n%s", j.name, j.asked, w.standing())
	}
}
