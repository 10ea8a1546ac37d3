package integration

import (
	"testing"

	"holdfast/test/tier"
)

// startAtLevel8 founds an empty cluster whose upgrade from 0.8 is not finalized. It returns the leader.
func (c *cluster) startAtLevel8(t *testing.T) *node {
	t.Helper()
	requireHoldfast(t)
	c.nodes[0].restore(t, "testdata/mqtt/release-0.8-empty.backup", nil)
	return c.startFormed(t)
}

// A linked cluster may run any release since 0.8. To try that one, pass its commit to the flag -previous.
func TestABrokerOfAnEarlierReleaseAndThisOneReachEachOtherOverALink(t *testing.T) {
	tier.Long(t)
	start := func(c *cluster, t *testing.T) *node {
		c.nodes[0].program = previousRelease(t)
		return c.startAtLevel8(t)
	}
	linkEnds(t, holdfastEnd(1, start), brokerEnd)
}

func TestBothReleasesKeepTheQueuesOfLevel8(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	c := newCluster(t, 3)
	addresses := c.listenForMQTT(t, "")
	upgraded, old := c.nodes[0], c.nodes[1]
	old.program = previousRelease(t)
	fillMQTT(t, newClient(t, c.startAtLevel8(t)), addresses[upgraded])
	wantText(t, upgraded.run(t, 0, "upgrade"), ": level 8")
	c.handTo(t, old, "METERS")
	verifyMQTT(t, newClient(t, old), addresses[upgraded])
	awaitKeptRetained(t, addresses[old])
}
