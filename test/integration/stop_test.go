package integration

import (
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/tier"
)

// TestStopWithoutASuccessor: a leader that gets SIGTERM stops cleanly when the other members are
// stopping or dead. The cluster starts again with every acknowledged message. The simulation shows
// that the leader does not wait (TestStoppingLeaderWaitsForNoAbsentSuccessor).
func TestStopWithoutASuccessor(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	for _, way := range []struct {
		name            string
		killed, stopped int // followers
	}{
		{"all at once", 0, 2},
		{"two of three at once", 0, 1},
		{"the others are dead", 2, 0},
		{"one is dead and one stops", 1, 1},
	} {
		t.Run(way.name, func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, 3)
			leader := c.waitFormed(t)
			client := newClient(t, leader)
			client.create(jetstream.StreamConfig{Replicas: 3})
			ledger := newLedger()
			load, ctx := startLoad(t, ledger)
			load.publishers(t, ctx, leader.connect(t), 2, client.subject("a"), time.Second)
			ledger.awaitProgress(t)

			followers := c.others(leader)
			for _, n := range followers[:way.killed] {
				n.kill(t)
			}
			stopping := slices.Concat(followers[way.killed:][:way.stopped], []*node{leader})
			for _, n := range stopping {
				n.process.told = true
				n.signal(t, syscall.SIGTERM)
			}
			for _, n := range stopping {
				n.waitExit(t, 30*time.Second)
			}
			load.finish()
			for _, n := range stopping {
				wantCleanStop(t, n)
			}

			for _, n := range c.nodes {
				if !n.running() {
					n.start(t)
				}
			}
			ledger.verify(t, c.waitReady(t), client.stream)
		})
	}
}

// BenchmarkStopWithoutASuccessor measures the stop of a leader whose followers are dead. Run it with
// -benchtime 3x.
func BenchmarkStopWithoutASuccessor(b *testing.B) {
	for b.Loop() {
		b.StopTimer()
		c := startCluster(b, 3)
		leader := c.waitFormed(b)
		for _, n := range c.others(leader) {
			n.kill(b)
		}
		b.StartTimer()
		leader.stop(b)
	}
}

// wantCleanStop checks the exit code and the log of a node that got SIGTERM.
func wantCleanStop(t *testing.T, n *node) {
	t.Helper()
	if code := n.process.exitCode(); code != 0 {
		t.Errorf("%s: exit code %d after SIGTERM, want 0", n.name, code)
	}
	text, err := os.ReadFile(n.log())
	if err != nil {
		t.Fatal(err)
	}
	if _, after, _ := strings.Cut(string(text), "msg=stopping "); !strings.Contains(after, "msg=stopped ") {
		t.Errorf("the log of %s does not say that it is stopping and then that it has stopped:\n%s", n.name, n.lastLines(5))
	}
}

// A single node with a mesh address listens for two seconds before its first start is complete. Its
// monitor responds meanwhile.
func TestASignalDuringTheStartStopsInOrder(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	c := newCluster(t, 2)
	c.nodes = c.nodes[:1]
	n := c.nodes[0]
	n.configure(t, c)
	n.start(t)
	eventually(t, readyLimit, "the monitor does not respond", func() error {
		_, _, err := get(n.monitorURL("/healthz"))
		return err
	})
	n.stop(t)
	wantWords(t, n.lastLines(20), "msg=stopped")
}
