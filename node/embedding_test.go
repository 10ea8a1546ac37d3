package node_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"holdfast/node"
	"holdfast/node/config"
	"holdfast/test/servers"
)

// startEmbedded starts a node without a logger, on free ports.
func startEmbedded(t *testing.T, file string) *node.Node {
	t.Helper()
	cfg, err := config.Load(file, config.Overrides{Store: t.TempDir(), Listen: "127.0.0.1:0", Monitor: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	n, err := node.Start(cfg, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(n.Kill)
	return n
}

func TestAnEmbeddedNodeNeedsNoLoggerAndNamesItsPorts(t *testing.T) {
	n := startEmbedded(t, "")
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
	text := "name = \"n1\"\ncluster.name = \"embedded\"\n"
	for _, name := range []string{"n1", "n2"} {
		mesh, err1 := servers.FreeAddress()
		routes, err2 := servers.FreeAddress()
		if err := errors.Join(err1, err2); err != nil {
			t.Fatal(err)
		}
		text += fmt.Sprintf("[[cluster.member]]\nname = %q\nmesh = %q\nroutes = %q\n", name, mesh, routes)
	}
	file := filepath.Join(t.TempDir(), "holdfast.toml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	n := startEmbedded(t, file)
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
