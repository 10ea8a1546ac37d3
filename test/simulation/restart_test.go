package simulation

import (
	"slices"
	"testing"
	"time"

	"holdfast/test/tier"
)

// Three members are killed again and again, also during each other's start. The cluster is whole
// within 2 s of the last start. TestStorm in test/integration does the same to real processes.
func TestThreeMembersReturnSoonAfterAStorm(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	defer reportViolation(t)
	w := formedWorld(t, 1, nil)
	for range 5 {
		for range 10 {
			w.runUntil(w.now+w.between(0, 200*millisecond), nil)
			for _, h := range w.hosts {
				if h.process != nil && w.between(0, 100) < 60 {
					w.killProcess(h)
					h.restart(w.between(0, 200*millisecond))
				}
			}
		}
		w.await(t, second, "all members run", func() bool {
			return !slices.ContainsFunc(w.hosts, func(h *host) bool { return h.process == nil })
		})
		last := w.now
		w.await(t, 2*second, "all members serve again", w.whole)
		t.Logf("all serve %v after the last start", time.Duration(w.now-last))
	}
	w.finish(t)
}

// A leader that stops does not wait out its handover's 3 s when the other members are stopping or dead.
func TestStoppingLeaderWaitsForNoAbsentSuccessor(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for _, way := range []struct {
		name            string
		killed, stopped int // followers
	}{
		{"all at once", 0, 2},
		{"two of three at once", 0, 1},
		{"the others are dead", 2, 0},
		{"one is dead and one stops", 1, 1},
	} {
		t.Run(way.name, func(t *testing.T) {
			defer reportViolation(t)
			w := formedWorld(t, 1, nil)
			w.runUntil(w.now+2*second, nil)
			leader := w.leader().host
			followers := w.besides(leader)
			for _, h := range followers[:way.killed] {
				w.killProcess(h)
			}
			for _, h := range followers[way.killed:][:way.stopped] {
				h.stop()
			}
			began := w.now
			leader.stop()
			w.await(t, second, "the leader ends", func() bool { return leader.process == nil })
			t.Logf("the stop took %v", time.Duration(w.now-began))
		})
	}
}
