package simulation

import (
	"testing"

	"holdfast/test/tier"
)

// A leader whose NATS server does not reach that of another member leaves the lead to the
// one that reaches both, and to nobody if there is none.
func TestLeaderWithoutARouteLeavesTheLead(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	w := calmWorld(t, 1, nil)
	defer reportViolation(t)
	whole := func() bool { return w.voter(w.hosts[0]) && w.voter(w.hosts[1]) && w.voter(w.hosts[2]) }
	w.runUntil(20*second, whole)
	first := w.leader().host
	var others []*host
	for _, h := range w.hosts {
		if h != first {
			others = append(others, h)
		}
	}
	cut := func(a, b *host) {
		a.unrouted, b.unrouted = append(a.unrouted, b.name), append(b.unrouted, a.name)
	}
	cut(first, others[0])
	w.runUntil(w.now+9*second, nil)
	if w.leader().host != first {
		t.Errorf("it leaves while the NATS servers may still start\n%s", w.standing())
	}
	w.runUntil(w.now+5*second, nil)
	if w.leader().host != others[1] {
		t.Fatalf("%s has all routes\n%s", others[1].name, w.standing())
	}
	cut(others[0], others[1])
	w.runUntil(w.now+30*second, nil)
	if w.leader().host != others[1] {
		t.Errorf("it leaves although no other has all routes\n%s", w.standing())
	}
}
