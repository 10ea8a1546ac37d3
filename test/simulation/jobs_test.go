package simulation

import (
	"strings"
	"testing"

	"holdfast/internal/test/tier"
)

func TestDeadLettersOutliveFaults(t *testing.T) {
	tier.Long(t)
	c := newCampaign(t)
	for _, seed := range []uint64{127, 134, 141, 148} {
		c.run(seed)
	}
	for _, what := range []string{"waited for its target", "was stored after its last delivery", "was stored after a termination"} {
		if c.seen["dead letter "+what] == 0 {
			t.Errorf("no dead letter %s", what)
		}
	}
}

func TestCheckerSeesAJobThatLeavesWithoutACopy(t *testing.T) {
	tier.Long(t)
	const seed = 134
	if r := Run(Options{Seed: seed, Folder: folder(t, seed), Mutation: TermsAcked}); r.Err == nil || !strings.Contains(r.Err.Error(), "no dead letter") {
		t.Errorf("the checkers saw %v", r.Err)
	}
}

// The leader fails after a letter is committed, and before its copy is.
func TestDeadLettersSurviveEveryChangeOfLeader(t *testing.T) {
	tier.Long(t)
	for name, fail := range map[string]func(w *world, leader *host){
		"killed":  func(_ *world, h *host) { h.crash(); h.restart(second) },
		"wiped":   func(_ *world, h *host) { h.crash(); h.wipe(); h.restart(second) },
		"cut off": func(w *world, h *host) { w.blockFor(h, w.waysOf(h), 1500*millisecond, func() {}) },
		"all killed": func(w *world, _ *host) {
			for _, h := range w.hosts {
				h.crash()
				h.restart(second)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := calmWorld(t, 1, func(p *plan) { p.publishers, p.latency, p.jobs = 0, 10*millisecond, true })
			defer reportViolation(t)
			for _, delay := range []int64{0, 3 * millisecond, 8 * millisecond} {
				w.runUntil(w.now+4*second, nil)
				if !w.runUntil(w.now+20*second, w.leaderStoresLetters) {
					t.Fatal("no letter waits")
				}
				w.runUntil(w.now+delay, nil)
				w.checks.disturbed()
				fail(w, w.leader().host)
			}
			w.runUntil(w.now+2*second, nil)
			w.calm()
			if !w.runUntil(w.now+quietTicks*tick, w.settled) {
				t.Fatal(w.missing())
			}
			w.checks.atEnd()
		})
	}
}

// leaderStoresLetters reports whether letters wait without an obstacle.
func (w *world) leaderStoresLetters() bool {
	leader := w.leader()
	if leader == nil {
		return false
	}
	c := leader.member.Machine().Consumer(jobsName, workerName)
	return c != nil && c.DeadLetters().Waiting > 0 && c.DeadLetters().Obstacle == ""
}
