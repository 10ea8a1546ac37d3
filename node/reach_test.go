package node_test

import (
	"testing"

	"github.com/nats-io/nats-server/v2/server"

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
