package simulation

import (
	"slices"
	"testing"
)

// Five members become three and then five again, under load, and the leader is killed after each step.
// A process starts with the list of five, so each restart during the first change edits a file back.
func TestMemberListChangesWhileLeadersDie(t *testing.T) {
	w := calmWorld(t, 1, func(p *plan) { p.hosts, p.publishers, p.window = 5, 1, 1 })
	defer reportViolation(t)
	w.runUntil(3*second, nil)
	kills, members := 0, 5
	for _, list := range [][]string{{"n1", "n2", "n3"}, {"n1", "n2", "n3", "n4", "n5"}} {
		for deadline := w.now + 60*second; members != len(list); w.runUntil(w.now+second/2, nil) {
			if w.now > deadline {
				t.Fatalf("the members do not become %v\n%s", list, w.standing())
			}
			for _, h := range w.hosts {
				if p := h.process; p != nil && slices.Contains(list, h.name) {
					p.put(mailCall, func() { p.member.Relist(list) })
				}
			}
			leader := w.leader()
			if leader != nil && len(leader.member.Members()) != members {
				members = len(leader.member.Members())
				leader.host.crash()
				leader.host.restart(0)
				kills++
			}
		}
	}
	w.calm()
	if !w.runUntil(w.now+quietTicks*tick, w.settled) {
		t.Fatalf("not live: %s", w.missing())
	}
	w.checks.atEnd()
	if kills < 2 || w.checks.acked == 0 {
		t.Errorf("%d leaders were killed, %d messages acknowledged", kills, w.checks.acked)
	}
}
