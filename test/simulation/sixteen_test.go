package simulation

import (
	"slices"
	"testing"
	"time"

	"holdfast/test/tier"
)

// Sixteen members are killed at once, and each starts again at a random moment within 7 s. The rules must
// not make a large cluster wait much longer than a small one. BenchmarkSixteen in test/integration adds
// the processor time that real nodes need for their connections.
func TestSixteenMembersReturnSoon(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	const rounds, window, limit = 3, 7 * second, 5 * second
	w := calmWorld(t, 1, func(p *plan) { p.hosts, p.publishers, p.window = 16, 1, 1 })
	defer reportViolation(t)
	whole := func() bool {
		return w.leader() != nil && !slices.ContainsFunc(w.hosts, func(h *host) bool { return h.process == nil || !h.process.member.Serving() })
	}
	w.await(t, quietTicks*tick, "the cluster forms", whole)
	for range rounds {
		last := w.now
		for _, h := range w.hosts {
			delay := w.between(0, window)
			h.crash()
			h.restart(delay)
			last = max(last, w.now+delay)
		}
		w.await(t, last-w.now+limit, "all members serve again", whole)
		t.Logf("all serve %v after the last start", time.Duration(w.now-last))
	}
	w.calm()
	w.await(t, quietTicks*tick, "everything is live", w.settled)
	w.checks.atEnd()
}
