package node

import (
	"bufio"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"holdfast/node/config"
	"holdfast/test/servers"
	"holdfast/test/wait"
)

// streamsShare has two clients, of whom the second gets what the first publishes to
// s.>: each has a stream of that subject, and both streams store all messages. The
// account is that of the first.
func streamsShare(t *testing.T, account *server.Account, from, to nats.JetStreamContext) {
	t.Helper()
	const messages = 100
	for _, js := range []nats.JetStreamContext{to, from} {
		if _, err := js.AddStream(&nats.StreamConfig{Name: "S", Subjects: []string{"s.>"}}); err != nil {
			t.Fatal(err)
		}
	}
	wait.Until(t, 10*time.Second, "both streams are subscribed", func() bool { return account.Interest("s.a") >= 2 })
	for i := range messages {
		if _, err := from.Publish("s.a", nil, nats.RetryAttempts(0), nats.AckWait(10*time.Second)); err != nil {
			t.Fatalf("publish %d: %v", i, err)
		}
	}
	for _, js := range []nats.JetStreamContext{from, to} {
		stored := uint64(0)
		for limit := time.Now().Add(10 * time.Second); stored != messages && time.Now().Before(limit); time.Sleep(10 * time.Millisecond) {
			info, err := js.StreamInfo("S")
			if err != nil {
				t.Fatal(err)
			}
			stored = info.State.Msgs
		}
		if stored != messages {
			t.Errorf("a stream has %d messages, want %d", stored, messages)
		}
	}
}

func accountOf(t *testing.T, n *Node, name string) *server.Account {
	t.Helper()
	account, err := n.server.NATS().LookupAccount(name)
	if err != nil {
		t.Fatal(err)
	}
	return account
}

func dial(t *testing.T, n *Node, options ...nats.Option) nats.JetStreamContext {
	t.Helper()
	nc, err := nats.Connect(n.server.NATS().ClientURL(), options...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	js, err := nc.JetStream()
	if err != nil {
		t.Fatal(err)
	}
	return js
}

func TestStreamsOfTwoAccountsGetTheSameMessages(t *testing.T) {
	n := startIncluded(t, includeFile(t, `accounts {
		A { jetstream: enabled, users [{user: a, password: a}], exports [{stream: "s.>"}] }
		B { jetstream: enabled, users [{user: b, password: b}], imports [{stream: {account: A, subject: "s.>"}}] }
	}`))
	defer n.Kill()
	streamsShare(t, accountOf(t, n, "A"), dial(t, n, nats.UserInfo("a", "a")), dial(t, n, nats.UserInfo("b", "b")))
}

// The members of two clusters may have the same names.
func TestStreamsOfTwoClustersGetTheSameMessages(t *testing.T) {
	address, err := servers.FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	start := func(cluster, include string) *Node {
		cfg := config.Default()
		cfg.Cluster.Name, cfg.Store, cfg.NATS.Include = cluster, t.TempDir(), includeFile(t, include)
		cfg.NATS.Listen, cfg.Monitor.Listen = "127.0.0.1:0", "127.0.0.1:0"
		n, err := Start(cfg, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(n.Kill)
		awaitServing(t, n)
		return n
	}
	hub := start("hub", fmt.Sprintf("leafnodes { listen: %q }", address))
	edge := start("edge", fmt.Sprintf("leafnodes { remotes: [{url: 'nats-leaf://%s'}] }", address))
	streamsShare(t, accountOf(t, hub, server.DEFAULT_GLOBAL_ACCOUNT), dial(t, hub), dial(t, edge))
}

// A client's own header cannot hide from which account it asks.
func TestAnAccountCannotPurgeAnother(t *testing.T) {
	n := startIncluded(t, includeFile(t, `accounts {
		A { jetstream: enabled, users [{user: a, password: a}] }
		B { jetstream: enabled, users [{user: b, password: b}] }
	}`))
	defer n.Kill()
	js := dial(t, n, nats.UserInfo("b", "b"))
	if _, err := js.AddStream(&nats.StreamConfig{Name: "S"}); err != nil {
		t.Fatal(err)
	}
	conn, err := net.Dial("tcp", n.server.NATS().Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	const header = "NATS/1.0\r\nA:bcd"
	fmt.Fprintf(conn, "CONNECT {\"user\":\"a\",\"pass\":\"a\",\"headers\":true,\"verbose\":false}\r\nHPUB $JS.API.ACCOUNT.PURGE.B %d %[1]d\r\n%s\r\nPING\r\n", len(header), header)
	for lines := bufio.NewScanner(conn); lines.Scan() && lines.Text() != "PONG"; {
		if strings.HasPrefix(lines.Text(), "-ERR") {
			t.Fatal(lines.Text())
		}
	}
	for range 20 {
		if _, err := js.StreamInfo("S"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// ownAddress is on a loopback address of its own, and below the ports that the
// kernel gives to outgoing connections.
func ownAddress(t *testing.T) string {
	t.Helper()
	address, err := servers.FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	return address
}
