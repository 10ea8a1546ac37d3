package node_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"holdfast/node"
	"holdfast/node/config"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
)

func TestAnEmbeddedNodeNeedsNoLoggerAndNamesItsPorts(t *testing.T) {
	t.Parallel()
	n := inprocess.FromFile(t, "")
	n.Overrides, n.Logger = config.Overrides{Store: t.TempDir(), Listen: "127.0.0.1:0", Monitor: "127.0.0.1:0"}, nil
	n.Start()
	if err := n.WaitServing(t.Context()); err != nil {
		t.Fatal(err)
	}
	connection, err := nats.Connect(n.ClientURL())
	if err != nil {
		t.Fatal(err)
	}
	defer connection.Close()
	if connection.ConnectedAddr() != n.ClientAddr().String() {
		t.Errorf("connected to %s, and the node names %s", connection.ConnectedAddr(), n.ClientAddr())
	}
	if err := node.CheckHealth(n.MonitorAddr().String()); err != nil {
		t.Error(err)
	}
	if err := n.Stop(t.Context()); err != nil {
		t.Error(err)
	}
	if err := n.WaitServing(t.Context()); err == nil {
		t.Error("a node that has stopped counts as serving")
	}
}

func TestWaitServingSaysWhatTheNodeWaitsFor(t *testing.T) {
	t.Parallel()
	n := inprocess.NewCluster(t, servers.Cluster{}, 2)[0]
	n.Overrides.Listen = "127.0.0.1:0"
	n.Start()
	if n.ClientAddr().(*net.TCPAddr).Port == 0 {
		t.Error("a node that waits names no client port")
	}
	for deadline := time.Now().Add(time.Minute); ; {
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		err := n.WaitServing(ctx)
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) || time.Now().After(deadline) {
			t.Fatalf("got %v, want the context's error and the name of the absent member", err)
		}
		if strings.Contains(err.Error(), "n2") {
			return
		}
	}
}
