package integration

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// TestSixteen restarts a cluster that is larger than anybody should need, so
// that whatever grows with the square of the members is seen:
//
//  1. Sixteen members form for the first time.
//  2. All are killed at once.
//  3. Each starts again at a random moment within 7 s.
//  4. The cluster forms. It goes on with step 2, twice; the shortest time from the last
//     start until the cluster is whole is at most 5 s. What grows with the members slows
//     every round, a busy machine only some.
func TestSixteen(t *testing.T) {
	requireHoldfast(t)
	const members, rounds, window, limit = 16, 3, 7 * time.Second, 5 * time.Second
	s := tale{t: t}
	c := newCluster(t, members)
	s.step(1, "%d members start", members)
	began := time.Now()
	for _, n := range c.nodes {
		n.start(t)
	}
	c.waitFormed(t)
	t.Logf("formed %v after the first start", time.Since(began).Round(time.Millisecond))

	seed := chosenSeed(t)
	random := rand.New(rand.NewPCG(seed, 0))
	var took durations
	for range rounds {
		s.steps = 1
		s.step(2, "all are killed")
		for _, n := range c.nodes {
			n.kill(t)
		}
		s.step(3, "each starts at a random moment within %v", window)
		moments := make([]time.Duration, members)
		for i := range moments {
			moments[i] = time.Duration(random.Int64N(int64(window)))
		}
		slices.Sort(moments)
		began = time.Now()
		for i, at := range random.Perm(members) {
			time.Sleep(time.Until(began.Add(moments[i])))
			c.nodes[at].start(t)
		}
		last := time.Now()
		s.step(4, "the cluster forms")
		c.waitFormed(t)
		took = append(took, time.Since(last))
	}
	t.Logf("formed after the last start: %v", took)
	if shortest, limit := slices.Min(took), speedLimit(limit); shortest > limit {
		t.Errorf("no formation takes less than %v from the last start, want at most %v", shortest, limit)
	}
}
