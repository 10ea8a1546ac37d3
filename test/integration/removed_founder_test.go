package integration

import (
	"testing"

	"holdfast/test/tier"
)

// n3 is removed, and the files still mark it as leaving. Its owner then founds a lineage there.
func TestClusterServesBesideARemovedFounder(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	for name, previous := range map[string][]int{"this release": nil, "previous founder": {2}, "previous cluster": {0, 1}} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 3)
			for _, i := range previous {
				c.nodes[i].program = previousRelease(t)
			}
			for _, n := range c.nodes {
				n.start(t)
			}
			c.waitFormed(t)
			n1, n3 := c.nodes[0], c.nodes[2]
			client, stored := fiveMessages(t, n1)
			for _, n := range c.nodes {
				n.markLeaving(t, c, n3)
				n.reload(t)
			}
			n1.wantStatusText(t, "the change is complete; stop n3", true)

			n3.stop(t)
			alone := *c
			alone.nodes = []*node{n3}
			n3.configure(t, &alone)
			n3.start(t)
			n3.wantUnwell(t, "this node is not a member")
			n3.orders(t, 0, "found", "--without", "n1,n2")
			if n1.program == "" {
				n1.wantStatusText(t, "n3 is no longer a member, and runs another cluster", true)
			}
			if n3.program == "" {
				n3.wantStatusText(t, "this node runs a second cluster", true)
			}
			stored.record("beside n3", client.mustPublish(client.subject("a"), "beside n3"), nil)
			n3.stop(t)
			stored.record("after n3", client.mustPublish(client.subject("a"), "after n3"), nil)
			stored.verify(t, c.nodes[1], client.stream)
		})
	}
}
