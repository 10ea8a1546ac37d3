package node_test

import (
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"holdfast/node"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/wait"
)

// TestALeaderThatHangsTakesNothing: the loop of a leader stands still, and its NATS server
// and its links to the other members go on.
func TestALeaderThatHangsTakesNothing(t *testing.T) {
	t.Parallel()
	nodes := inprocess.StartCluster(t, servers.Cluster{}, 3)
	hangs := nodes.Leader()
	others := nodes.Without(hangs)
	if _, err := dial(t, others[0]).AddStream(&nats.StreamConfig{Name: "S", Subjects: []string{"s"}}); err != nil {
		t.Fatal(err)
	}
	goOn := make(chan struct{})
	defer close(goOn)
	hangs.PostToLoop(func(node.Loop) { <-goOn })
	next := others.Leader()
	time.Sleep(4 * time.Second) // the ranks would have fallen again
	js := dial(t, others.Without(next)[0])
	for i := range 50 {
		if _, err := js.Publish("s", nil, nats.RetryAttempts(0), nats.AckWait(servers.Timeout)); err != nil {
			t.Fatalf("publish %d: %v", i, err)
		}
	}
}

// What a life is subscribed to ends before the next one opens its store, which may take long.
func TestSubscriptionsEndWithTheLife(t *testing.T) {
	t.Parallel()
	n := inprocess.Start(t, servers.Cluster{})
	account := accountOf(t, n, server.DEFAULT_GLOBAL_ACCOUNT)
	await := func(interest int) {
		if !wait.Reached(servers.Timeout, func() bool { return account.Interest("marker") == interest }) {
			t.Errorf("the NATS server does not know of %d subscriptions", interest)
		}
	}
	if err := n.OnLoop(func(l node.Loop) {
		link := n.Links().Settings().Accounts[0].Bus
		link.Subscribe("marker", "")
		n.Links().Flush()
		await(1)
		link.Unsubscribe("marker", "")
		l.EndSession()
		await(0)
		if err := l.BeginSession(); err != nil {
			t.Error(err)
		}
	}); err != nil {
		t.Error(err)
	}
}
