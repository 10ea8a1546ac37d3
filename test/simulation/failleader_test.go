package simulation

import (
	"testing"

	"holdfast/node/machine"
)

// failLeaderWhen fails the leader in several ways, at moments when its state meets a condition. The cluster
// must then finish its work.
func failLeaderWhen(t *testing.T, load func(*plan), condition func(*machine.Machine) bool) {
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
			w := calmWorld(t, 1, func(p *plan) { p.publishers, p.latency = 0, 10*millisecond; load(p) })
			defer reportViolation(t)
			for _, delay := range []int64{0, 3 * millisecond, 8 * millisecond} {
				w.runUntil(w.now+4*second, nil)
				if !w.runUntil(w.now+20*second, func() bool { return w.leader() != nil && condition(w.leader().member.Machine()) }) {
					t.Fatal("the leader never meets the condition")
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
