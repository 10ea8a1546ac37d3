package node_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"holdfast/internal/health"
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

// A node whose loop waits for its disk can respond to no request, but its console must still say what is wrong.
func TestTheOverviewShowsTheProblemsOfANodeWhoseDiskHangs(t *testing.T) {
	t.Parallel()
	n := inprocess.Start(t, servers.Cluster{Settings: "store_limit_mb = 1073741824\nhttp.listen = '127.0.0.1:0'\n"})
	hangs, goOn := make(chan struct{}), make(chan struct{})
	defer close(goOn)
	n.PostToLoop(func(node.Loop) {
		close(hangs)
		<-goOn
	})
	<-hangs
	var overview struct {
		Verdict  health.Verdict
		Waiting  string
		Problems []health.Problem
		Unlisted int
	}
	awaitProbe(t, func() error {
		response, err := (&http.Client{Timeout: servers.Timeout}).Get(fmt.Sprint("http://", n.HTTPAddr(), "/v1/overview"))
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		err = json.NewDecoder(response.Body).Decode(&overview)
		// An administrator sees this kind only if the node has no other account.
		if err != nil || len(overview.Problems) != 1 || overview.Problems[0].Kind != health.StoreSize || overview.Unlisted > 0 {
			t.Fatalf("%s, %v: %+v", response.Status, err, overview)
		}
		if overview.Verdict.State != health.NotServing {
			return fmt.Errorf("the verdict is %q", overview.Verdict.Title)
		}
		return nil
	})
	if !strings.Contains(overview.Waiting, "its event loop is handling an operator's request") {
		t.Errorf("the node waits for %q", overview.Waiting)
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
