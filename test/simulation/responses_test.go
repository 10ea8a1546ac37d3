package simulation

import (
	"flag"
	"fmt"
	"slices"
	"testing"

	"holdfast/test/tier"
)

var responseRuns = flag.Uint64("responses", 0, "how many further runs TestEveryPublishAndCommitGetsOneResponse makes")

// The faults follow each other closely and aim at the leader, while the clients of all members publish and commit batches.
func TestEveryPublishAndCommitGetsOneResponse(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	seeds := []uint64{5, 8} // the leader dies after the end of a fast-ingest batch
	for further := range *responseRuns {
		seeds = append(seeds, 101+further)
	}
	for _, seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			defer reportViolation(t)
			w := calmWorld(t, seed, func(p *plan) {
				p.hosts, p.kinds, p.publishers, p.senders, p.lastMessages = 5, []topicKind{batches}, 0, true, 1
				p.latency, p.delay, p.holdBytes = 10*millisecond, 5*millisecond, 2_000 // absences end with snapshots
			})
			batchers := w.clients.topics[0]
			for range 6 {
				batchers.batchers = append(batchers.batchers, newBatcher(batchers))
			}
			all := names("n1 n2 n3 n4 n5")
			w.runUntil(3*second, nil)
			for range 16 {
				w.disturbResponses(all)
				w.runUntil(w.now+w.between(200*millisecond, 2*second), nil)
			}
			w.calm()
			w.relist(all)
			if !w.runUntil(w.now+quietTicks*tick, w.settled) {
				t.Fatalf("not live: %s", w.missing())
			}
			w.checks.atEnd()
			t.Logf("%d acknowledged; the slowest response took %d ms", w.checks.acked, w.checks.responses.slowest/millisecond)
		})
	}
}

// disturbResponses makes one fault, mostly at the leader.
func (w *world) disturbResponses(all []string) {
	h, other := w.hosts[w.random.IntN(len(w.hosts))], w.hosts[w.random.IntN(len(w.hosts))]
	if leader := w.leader(); leader != nil && w.chance(0.8) {
		h = leader.host
	}
	oneWay := func(from, to *host) {
		if from != to {
			w.blockFor(h, [][2]int{{from.number, to.number}}, w.often(100*millisecond, 5*second), func() {})
		}
	}
	switch w.random.IntN(8) {
	case 0:
		w.kill(h)
	case 1: // its last reports are lost
		oneWay(h, other)
		w.after(w.between(0, 300*millisecond), func() { w.kill(h) })
	case 2:
		w.hold(h)
	case 3:
		oneWay(h, other)
	case 4:
		oneWay(other, h)
	case 5:
		h.stop()
	case 6:
		w.relist(all[:3+w.random.IntN(3)])
	case 7:
		w.breakLinks(h)
	}
}

// relist gives a list of members to the running processes that it names.
func (w *world) relist(list []string) {
	for _, h := range w.hosts {
		if p := h.process; p != nil && slices.Contains(list, h.name) {
			p.put(mailCall, func() { p.member.Relist(list) })
		}
	}
}
