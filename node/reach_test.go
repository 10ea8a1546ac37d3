package node_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"holdfast/node"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/wait"
)

// A member that is alone is not ready, although its NATS server has interest in the API:
// it imports that from the system account, and a client subscribes to everything.
func TestAnImportOfTheAPIIsNotTheAPI(t *testing.T) {
	t.Parallel()
	n := inprocess.NewCluster(t, servers.Cluster{}, 3)[0]
	n.Start()
	global := accountOf(t, n, server.DEFAULT_GLOBAL_ACCOUNT)
	if global.Interest(server.JSApiAccountInfo) == 0 {
		t.Error("the NATS server has no interest in the API: interest in it would do")
	}
	nc := connect(t, n.ClientURL())
	if _, err := nc.SubscribeSync(">"); err != nil {
		t.Fatal(err)
	}
	if err := nc.Flush(); err != nil {
		t.Fatal(err)
	}
	var err error
	reaches := true
	wait.Reached(servers.Timeout, func() bool { // until it has heard of the client
		err = n.OnLoop(func(l node.Loop) { reaches = l.Member().ReachesAPI() })
		return err != nil || !reaches
	})
	if err != nil || reaches {
		t.Errorf("a member that is alone says that it reaches the API: %v, error %v", reaches, err)
	}
}

// Between a hub and leaf nodes, all requests enter the cluster at the leader. It must take them once it says that it serves.
func TestALeaderBetweenAHubAndLeafNodesRespondsOnceItServes(t *testing.T) {
	t.Parallel()
	include := servers.SiteInclude(servers.Address(t), `listen: "127.0.0.1:-1"`)
	c := inprocess.StartCluster(t, servers.Cluster{Include: include}, 3)
	for _, n := range c { // after a restart, a leader serves in the tick of its election
		n.Kill()
	}
	var clients []*nats.Conn
	for _, n := range c {
		n.Start()
		clients = append(clients, connect(t, n.ClientURL()))
	}
	leader := -1
	leads := func(n *inprocess.Node) bool {
		s := n.Status()
		return s.Serving && s.Leader == s.Name
	}
	err := servers.Await(t.Context(), servers.Timeout, time.Millisecond, func() error {
		if leader = slices.IndexFunc(c, leads); leader < 0 {
			return errors.New("no leader serves")
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := clients[leader].Request(server.JSApiAccountInfo, nil, servers.Timeout); err != nil {
		t.Errorf("the leader serves, but its client gets: %v", err)
	}
}
