package simulation

import (
	"fmt"
	"testing"

	"holdfast/test/tier"
)

// The clients of the other members notice no failure of the leader: each of their messages is
// acknowledged soon, and the checkers see that it is stored once and in order.
func TestClientsOfOtherMembersDoNotNoticeAChangeOfLeader(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for _, fault := range []struct {
		name   string
		within int64
		make   func(w *world, leader *host)
	}{
		{"killed", 500 * millisecond, func(w *world, h *host) { w.killProcess(h); h.restart(second) }},
		{"vanished", 1500 * millisecond, func(w *world, h *host) {
			for _, other := range w.besides(h) { // nothing tells the others at once
				w.network.cut(w.network.links[key(h.number, other.number)], 2*second, "silent")
			}
			h.crash()
			h.restart(3 * second)
		}},
		{"frozen", 1500 * millisecond, func(w *world, h *host) { h.pausedUntil = w.now + 2*second }},
		{"cut off", 1500 * millisecond, func(w *world, h *host) { w.blockFor(h, w.waysOf(h), 2*second, func() {}) }},
		{"stopped", 500 * millisecond, func(w *world, h *host) { h.stop() }},
		{"links broken", 1500 * millisecond, func(w *world, h *host) { w.breakLinks(h) }},
	} {
		t.Run(fault.name, func(t *testing.T) {
			w := calmWorld(t, 1, func(p *plan) { p.publishers, p.senders, p.latency = 0, true, 10*millisecond })
			defer reportViolation(t)
			w.runUntil(8*second, nil) // what was sent before the first leader has timed out
			for range 2 {
				leader := w.leader().host
				senders := w.clients.topics[0].senders
				for _, s := range senders {
					s.acknowledged, s.failed, s.slowest = 0, 0, 0
					s.send()
				}
				w.runUntil(w.now+w.between(millisecond, 15*millisecond), nil) // some are applied, some not
				fault.make(w, leader)
				// The leader's own clients fail until they have reconnected, and their timeouts must not count in the next round.
				w.runUntil(w.now+8500*millisecond, nil)
				for _, s := range senders {
					if s.client.home != leader && (s.failed > 0 || s.acknowledged == 0 || s.slowest > fault.within) {
						t.Errorf("at %s: %d failed, %d acknowledged, the slowest after %d ms", s.client.home.name, s.failed, s.acknowledged, s.slowest/millisecond)
					}
				}
			}
		})
	}
}

// A member without a leader does not let its clients wait for their timeout.
func TestClientsOfAMemberWithoutALeaderGetAResponse(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	w := calmWorld(t, 1, func(p *plan) { p.publishers, p.senders = 0, true })
	defer reportViolation(t)
	w.runUntil(4*second, nil)
	alone := w.hosts[(w.leader().host.number+1)%len(w.hosts)]
	c := w.clients.topics[0].senders[alone.number].client
	w.blockFor(alone, w.waysOf(alone), 20*second, func() {})
	for _, within := range []int64{3100 * millisecond, 10 * millisecond} {
		answered := false
		c.ask(&request{subject: "T0.alone", answer: func(m *outgoing) bool { answered = m != nil; return true }}, within)
		if w.runUntil(w.now+within, nil); !answered {
			t.Errorf("no response within %d ms", within/millisecond)
		}
	}
}

// A follower whose disk takes no entries passes the direct reads of its clients on. They still see every
// acknowledged message.
func TestALaggingFollowerPassesDirectReadsOn(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	w := calmWorld(t, 1, func(p *plan) { p.publishers = 1 })
	defer reportViolation(t)
	w.runUntil(4*second, nil)
	slow := w.hosts[(w.leader().host.number+1)%len(w.hosts)]
	c := w.newClient(slow)
	slow.slowness = 8000 // 16 s for a write
	w.runUntil(w.now+second, nil)
	for range 10 {
		last := w.leader().member.Machine().Stream("T0").State().LastSeq
		if lags := slow.process.member.Machine().Stream("T0").State().LastSeq < last; !lags {
			t.Fatal("the follower keeps up")
		}
		found := false
		read := &request{subject: "$JS.API.DIRECT.GET.T0", payload: fmt.Appendf(nil, `{"seq":%d}`, last)}
		read.answer = func(m *outgoing) bool { found = m != nil && m.status() == ""; return true }
		c.ask(read, 200*millisecond)
		if w.runUntil(w.now+300*millisecond, nil); !found {
			t.Errorf("message %d was not returned in time", last)
		}
	}
}
