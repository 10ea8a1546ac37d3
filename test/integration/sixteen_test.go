package integration

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"holdfast/test/tier"
)

// TestSixteen restarts a cluster that is larger than anybody should need:
//
//  1. Sixteen members form for the first time.
//  2. All are killed at once, and each starts again at a random moment within 7 s.
//  3. The cluster forms. The test repeats step 2 twice.
//
// The time that this takes depends on the processor, because each pair of members makes several TLS
// handshakes. So the simulation bounds it (TestSixteenMembersReturnSoon), and BenchmarkSixteen measures it.
func TestSixteen(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	const members, rounds = 16, 3
	s := tale{t: t}
	s.step(1, "%d members start", members)
	c := startCluster(t, members)
	c.waitFormed(t)
	random := rand.New(rand.NewPCG(chosenSeed(t), 0))
	for range rounds {
		s.steps = 1
		s.step(2, "all are killed, and start again at random moments")
		c.restartStaggered(t, random)
		s.step(3, "the cluster forms")
		c.waitFormed(t)
	}
}

// BenchmarkSixteen reports the time from the last start until a restarted cluster is whole, for three and
// for sixteen members, and their ratio. It shows work that grows with the square of the members. Run it
// with -benchtime 3x.
func BenchmarkSixteen(b *testing.B) {
	random := rand.New(rand.NewPCG(1, 0))
	formation := func(members int) float64 {
		c := startCluster(b, members)
		c.waitFormed(b)
		c.restartStaggered(b, random)
		last := time.Now()
		c.waitFormed(b)
		took := time.Since(last)
		for _, n := range c.nodes {
			n.kill(b)
		}
		return took.Seconds()
	}
	var three, sixteen float64
	for b.Loop() {
		three, sixteen = three+formation(3), sixteen+formation(16)
	}
	b.ReportMetric(three/float64(b.N), "s/three")
	b.ReportMetric(sixteen/float64(b.N), "s/sixteen")
	b.ReportMetric(sixteen/three, "sixteen/three")
}

// restartStaggered kills all nodes, and starts each at a random moment within 7 s.
func (c *cluster) restartStaggered(t testing.TB, random *rand.Rand) {
	const window = 7 * time.Second
	moments := make([]time.Duration, len(c.nodes))
	for i, n := range c.nodes {
		n.kill(t)
		moments[i] = time.Duration(random.Int64N(int64(window)))
	}
	slices.Sort(moments)
	began := time.Now()
	for i, at := range random.Perm(len(c.nodes)) {
		time.Sleep(time.Until(began.Add(moments[i])))
		c.nodes[at].start(t)
	}
}
