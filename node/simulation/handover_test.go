package simulation

import (
	"testing"

	"holdfast/node/jetstream"
)

// A leader that stops while it is cut off from the others waits for what it has
// proposed. When it finds them again, one of them leads, whose log has other
// entries at the same places. What came of those is not the answer to those who
// wait here: the checkers see each acknowledgement.
func TestStrandedLeaderThatStopsAnswersOnlyForItsOwnEntries(t *testing.T) {
	w := calmWorld(t, 1, func(p *plan) { p.publishers, p.window = 1, 1 })
	defer reportViolation(t)
	w.runUntil(3*second, nil)
	stranded := 0
	for w.now < 60*second {
		if leader := w.leader(); leader != nil && leader.member.Serving() {
			w.strandStopping(nil)
			stranded++
		}
		w.runUntil(w.now+5*second, nil)
	}
	if stranded < 9 {
		t.Errorf("only %d leaders were stranded", stranded)
	}
}

// While one leader takes over from another both are subscribed, and each message is
// for one of them.
func TestLeadersShareTheirQueueGroup(t *testing.T) {
	w := calmWorld(t, 1, func(p *plan) { p.publishers, p.window = 1, 1 })
	defer reportViolation(t)
	leaders, groups := map[int]bool{}, map[string]bool{}
	for w.now < 15*second {
		w.runUntil(w.now+5*second, nil)
		if leader := w.leader(); leader != nil && leader.member.Serving() {
			leaders[leader.host.number] = true
			groups[leader.port.subscriptions[jetstream.Presence(false)].queue] = true
			w.strandStopping(nil)
		}
	}
	if len(leaders) < 2 || len(groups) != 1 {
		t.Errorf("leaders %v in the queue groups %v", leaders, groups)
	}
}
