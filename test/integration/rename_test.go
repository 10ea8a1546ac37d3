package integration

import (
	"fmt"
	"os/exec"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/tier"
)

// A single node gets another name and cluster name, and then one member of three gets another name.
func TestRenamedNodesKeepTheirData(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	c := newCluster(t, 3)
	all := c.nodes
	c.retired, c.nodes = all, all[:1]
	rename := func(n *node, name string) {
		t.Helper()
		before, program := n.mustStatus(t).Store, n.process.Program()
		n.stop(t)
		n.name = name
		n.configure(t, c)
		if out, err := exec.Command(program, "rename", "--config", n.path("holdfast.toml")).CombinedOutput(); err != nil {
			t.Fatalf("rename: %v\n%s", err, out)
		}
		for _, other := range c.others(n) {
			other.configure(t, c)
			other.reload(t)
		}
		n.start(t)
		c.waitFormed(t)
		check(t, "store of "+name, n.mustStatus(t).Store, before)
	}
	all[0].configure(t, c)
	all[0].start(t)
	c.waitFormed(t)
	client, stored := newClient(t, all[0]), newLedger()
	client.create(jetstream.StreamConfig{})
	for i := range 5 {
		stored.record(fmt.Sprint(i), client.mustPublish(client.subject("a"), fmt.Sprint(i)), nil)
	}
	c.name = "renamed"
	rename(all[0], "first")
	stored.verify(t, all[0], client.stream)

	c.nodes = all
	for _, n := range all {
		if n.configure(t, c); n.running() {
			n.reload(t)
		} else {
			n.start(t)
		}
	}
	c.waitFormed(t)
	rename(all[2], "third")
	stored.verify(t, all[2], client.stream)
}
