package node

import (
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"holdfast/node/config"
	"holdfast/test/wait"
)

// startThree starts a cluster in this process and waits until all its members serve.
func startThree(t *testing.T) []*Node {
	t.Helper()
	var members []config.Member
	for i := range 3 {
		members = append(members, config.Member{Name: fmt.Sprint("n", i+1), Mesh: ownAddress(t), Routes: ownAddress(t)})
	}
	var nodes []*Node
	for _, m := range members {
		cfg := config.Default()
		cfg.Name, cfg.Store, cfg.Cluster.Members = m.Name, t.TempDir(), members
		cfg.NATS.Listen, cfg.NATS.Routes, cfg.Cluster.Listen, cfg.Monitor.Listen = "127.0.0.1:0", m.Routes, m.Mesh, "127.0.0.1:0"
		n, err := Start(cfg, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(n.Kill)
		nodes = append(nodes, n)
	}
	for _, n := range nodes {
		awaitServing(t, n)
	}
	return nodes
}

// TestALeaderThatHangsTakesNothing: the loop of a leader stands still, and its NATS server
// and its links to the other members go on.
func TestALeaderThatHangsTakesNothing(t *testing.T) {
	nodes := startThree(t)
	first := nodes[0].Status().Leader
	at := slices.IndexFunc(nodes, func(n *Node) bool { return n.config.Name == first })
	hangs, others := nodes[at], slices.Delete(slices.Clone(nodes), at, at+1)
	if _, err := dial(t, others[0]).AddStream(&nats.StreamConfig{Name: "S", Subjects: []string{"s"}}); err != nil {
		t.Fatal(err)
	}
	goOn := make(chan struct{})
	defer close(goOn)
	hangs.mail.call(func() { <-goOn })
	next := first
	wait.Until(t, 10*time.Second, "another member leads", func() bool {
		next = others[0].Status().Leader
		return next != first && next != ""
	})
	time.Sleep(4 * time.Second) // the ranks would have fallen again
	follower := others[slices.IndexFunc(others, func(n *Node) bool { return n.config.Name != next })]
	js := dial(t, follower)
	for i := range 50 {
		if _, err := js.Publish("s", nil, nats.RetryAttempts(0), nats.AckWait(10*time.Second)); err != nil {
			t.Fatalf("publish %d: %v", i, err)
		}
	}
}

// What a life is subscribed to ends before the next one opens its store, which may take long.
func TestSubscriptionsEndWithTheLife(t *testing.T) {
	n := startIncluded(t, "")
	defer n.Kill()
	account := accountOf(t, n, server.DEFAULT_GLOBAL_ACCOUNT)
	await := func(interest int) {
		for limit := time.Now().Add(10 * time.Second); account.Interest("marker") != interest; time.Sleep(time.Millisecond) {
			if time.Now().After(limit) {
				t.Errorf("the NATS server does not know of %d subscriptions", interest)
				return
			}
		}
	}
	if err := n.call(func() {
		link := n.links.Settings().Accounts[0].Bus
		link.Subscribe("marker", "")
		n.links.Flush()
		await(1)
		link.Unsubscribe("marker", "")
		n.environment.End()
		await(0)
		if err := n.environment.Begin(n.member.Store(), n.member.Local().Status); err != nil {
			t.Error(err)
		}
	}); err != nil {
		t.Error(err)
	}
}
