package integration

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/tier"
)

// wantAdvertised waits until a new client of the node learns exactly the addresses of the others.
func (n *node) wantAdvertised(t *testing.T, others ...*node) {
	t.Helper()
	var want []string
	for _, other := range others {
		want = append(want, other.clientURL())
	}
	slices.Sort(want)
	eventually(t, readyLimit, "the clients of "+n.name+" learn other addresses", func() error {
		nc, err := nats.Connect(n.clientURL())
		if err != nil {
			return err
		}
		defer nc.Close()
		if learned := slices.Sorted(slices.Values(nc.DiscoveredServers())); !slices.Equal(learned, want) {
			return fmt.Errorf("%v, want %v", learned, want)
		}
		return nil
	})
}

// TestLittleThird runs a member with cluster.avoid_leading beside two real machines, of this release and of
// the previous one. It founds the cluster, and later is the only member with all messages. Both times it
// leads and hands over, and no message is lost.
func TestLittleThird(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	t.Run("one release", func(t *testing.T) { littleThird(t, "") })
	t.Run("beside the previous release", func(t *testing.T) { littleThird(t, previousRelease(t)) })
}

func littleThird(t *testing.T, program string) {
	c := newCluster(t, 3)
	little := c.nodes[0]
	little.avoidsLeading = true
	little.configure(t, c)
	for _, n := range c.nodes {
		if n != little {
			n.program = program
		}
		n.start(t)
	}
	realLeader := func() (leader, other *node) {
		t.Helper()
		eventually(t, readyLimit, "the little member keeps the lead", c.notLed(t, little))
		leader = c.waitReady(t)
		return leader, c.others(little, leader)[0]
	}
	c.waitFormed(t)
	leader, other := realLeader()
	leader.wantAdvertised(t, other)
	little.wantStatusText(t, "avoids leading", true)
	other.wantStatusText(t, "avoids leading", true)

	client := newClient(t, little)
	client.create(jetstream.StreamConfig{})
	stored := newLedger()
	load, ctx := startLoad(t, stored)
	load.stubbornPublisher(client, ctx, client.subject("a"))
	other.kill(t)
	stored.awaitProgress(t)
	before := len(little.logSince(t, 0))
	leader.kill(t)
	other.start(t)
	eventually(t, readyLimit, "the little member does not lead and hand over", func() error {
		if log := little.logSince(t, 0)[before:]; !contains(log, "this member avoids leading; transferring leadership") {
			return errors.New(log)
		}
		return nil
	})
	leader.start(t)
	c.waitFormed(t)
	realLeader()
	stored.awaitProgress(t)
	load.finish()
	stored.wantNoneRefused(t, "with repetitions")
	for _, n := range c.nodes {
		stored.verify(t, n, client.stream)
	}
	for _, n := range c.nodes {
		if log := n.logSince(t, 0); strings.Contains(log, "frame dropped") {
			t.Errorf("%s has got a frame that it does not understand:\n%s", n.name, log)
		}
	}
}
