package simulation

import (
	"slices"
	"strings"
	"testing"

	"holdfast/test/tier"
)

// Messages that take longer than an election timeout on the links between the members do
// not cost the leader its lead: what arrives is a sign of life on both sides.
func TestLargeMessagesOnSlowLinksKeepTheLeader(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	w := calmWorld(t, 1, func(p *plan) { p.publishers, p.window, p.largest = 2, 1, 1_000_000 })
	defer reportViolation(t)
	whole := func() bool { return w.voter(w.hosts[0]) && w.voter(w.hosts[1]) && w.voter(w.hosts[2]) }
	w.runUntil(20*second, whole)
	w.network.pace = 1000 // 8 Mbit/s
	w.listen = func(h *host, line string) {
		if strings.Contains(line, "no longer serving as leader") {
			t.Errorf("after %d ms %s: %s", w.now/millisecond, h.name, line)
		}
	}
	leader, before := w.leader(), w.checks.acked
	w.runUntil(w.now+60*second, nil)
	if w.leader() != leader || w.checks.acked < before+50 {
		t.Errorf("%d publishes were acknowledged\n%s", w.checks.acked-before, w.standing())
	}
	leader.host.crash() // which is noticed all the same
	w.runUntil(w.now+5*second, func() bool { return w.leader() != nil })
	if w.leader() == nil {
		t.Errorf("nobody leads after the leader died\n%s", w.standing())
	}
}

// Members with a long way between them keep up, and say so; and when the leader dies,
// another leads and stays.
func TestFarMembersFormACluster(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	w := calmWorld(t, 1, func(p *plan) { p.publishers, p.window = 1, 1 })
	defer reportViolation(t)
	w.network.distance = 200 * millisecond
	whole := func() bool {
		return w.leader() != nil && !slices.ContainsFunc(w.hosts, func(h *host) bool { return !w.voter(h) || !h.process.member.KeepsUp() })
	}
	if w.runUntil(60*second, whole); !whole() {
		t.Fatalf("not every member keeps up\n%s", w.standing())
	}
	w.network.distance, w.plan.latency = 225*millisecond, 50*microsecond
	for _, h := range w.hosts {
		h.slowness = 2000 // 100 ms
	}
	w.leader().host.crash()
	serves := func() bool { l := w.leader(); return l != nil && l.member.Serving() }
	w.runUntil(w.now+10*second, serves)
	leader := w.leader()
	w.runUntil(w.now+10*second, nil)
	if leader == nil || w.leader() != leader {
		t.Errorf("no leader stays\n%s", w.standing())
	}
}
