package node_test

import (
	"os"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"holdfast/node"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/wait"
)

func TestMain(m *testing.M) {
	node.Version = "v1.2.3"
	os.Exit(servers.RunTests(m))
}

// connect returns a connection that ends with the test.
func connect(t testing.TB, url string, options ...nats.Option) *nats.Conn {
	t.Helper()
	nc, err := nats.Connect(url, append(options, nats.Timeout(servers.Timeout))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	return nc
}

func dial(t *testing.T, n *inprocess.Node, options ...nats.Option) nats.JetStreamContext {
	t.Helper()
	js, err := connect(t, n.ClientURL(), options...).JetStream(nats.MaxWait(servers.Timeout))
	if err != nil {
		t.Fatal(err)
	}
	return js
}

func accountOf(t *testing.T, n *inprocess.Node, name string) *server.Account {
	t.Helper()
	account, err := n.NATS().LookupAccount(name)
	if err != nil {
		t.Fatal(err)
	}
	return account
}

// awaitProbe waits until probe returns nil.
func awaitProbe(t testing.TB, probe func() error) {
	t.Helper()
	wait.For(t, servers.Timeout, "the probe fails", probe)
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
