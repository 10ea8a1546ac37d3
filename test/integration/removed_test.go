package integration

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/servers"
	"holdfast/test/tier"
)

// TestStoresRemovedWhileRunning empties the store folders of running nodes, as a script
// that cleans up too much does: of a follower, of the leader, of all at once. Publishing
// goes on, and afterwards every node has all of it on its disk.
func TestStoresRemovedWhileRunning(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	c := startCluster(t, 3)
	leader := c.waitReady(t)
	client := newClient(t, leader)
	client.create(jetstream.StreamConfig{Replicas: 3})
	ledger := newLedger()
	load, ctx := startLoad(t, ledger)
	load.stubbornPublisher(withConnection(t, connectAll(t, c.nodes...)), ctx, client.subject("a"))

	before := make(map[*node]servers.Status)
	for _, n := range c.nodes {
		before[n] = n.mustStatus(t)
	}
	// whole waits until the folders have what the next start needs.
	whole := func(nodes ...*node) {
		t.Helper()
		for _, n := range nodes {
			eventually(t, readyLimit, n.name+" has not written its folder again", func() error {
				if files := n.storeFiles(t, false); len(files) != 1 {
					return fmt.Errorf("the stores in it are %v", files)
				}
				_, lock := os.Stat(filepath.Join(n.store(), "lock"))
				_, current := os.Stat(filepath.Join(n.store(), "current"))
				return errors.Join(lock, current)
			})
			waitVoter(t, c, n)
		}
		c.waitReady(t)
	}
	remove := func(nodes ...*node) {
		t.Helper()
		for _, n := range nodes {
			err := os.RemoveAll(n.store())
			for errors.Is(err, syscall.ENOTEMPTY) { // the node writes already; whoever removes it tries again
				err = os.RemoveAll(n.store())
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		whole(nodes...)
	}
	remove(c.others(leader)[0])
	remove(c.waitReady(t))
	remove(c.nodes...)
	// A removal that met the store's file first comes to these when they are new.
	for _, n := range c.nodes {
		if err := errors.Join(os.Remove(filepath.Join(n.store(), "lock")), os.Remove(filepath.Join(n.store(), "current"))); err != nil {
			t.Fatal(err)
		}
	}
	whole(c.nodes...)
	load.finish()

	ledger.wantNoneRefused(t, "with repetitions")
	for _, n := range c.nodes {
		if now := n.mustStatus(t); now.Store != before[n].Store {
			t.Errorf("%s is store %s, and was %s", n.name, now.Store, before[n].Store)
		}
		if log := n.logSince(t, 0); strings.Count(log, "--- start at") != 1 {
			t.Errorf("%s was restarted", n.name)
		}
	}
	for _, n := range c.nodes {
		n.kill(t)
	}
	for _, n := range c.nodes {
		n.start(t)
	}
	c.waitReady(t)
	for _, n := range c.nodes {
		if now := n.mustStatus(t); now.Store != before[n].Store {
			t.Errorf("after a restart %s is store %s, and was %s", n.name, now.Store, before[n].Store)
		}
		if aside := n.storeFiles(t, true); len(aside) > 0 {
			t.Errorf("%s has set aside %v", n.name, aside)
		}
		ledger.verify(t, n, client.stream)
	}
}
