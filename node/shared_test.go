package node_test

import (
	"bufio"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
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
	wait.Until(t, servers.Timeout, "both streams are subscribed", func() bool { return account.Interest("s.a") >= 2 })
	for i := range messages {
		if _, err := from.Publish("s.a", nil, nats.RetryAttempts(0), nats.AckWait(servers.Timeout)); err != nil {
			t.Fatalf("publish %d: %v", i, err)
		}
	}
	for _, js := range []nats.JetStreamContext{from, to} {
		stored := uint64(0)
		wait.Reached(servers.Timeout, func() bool {
			info, err := js.StreamInfo("S")
			if err != nil {
				t.Fatal(err)
			}
			stored = info.State.Msgs
			return stored == messages
		})
		if stored != messages {
			t.Errorf("a stream has %d messages, want %d", stored, messages)
		}
	}
}

func TestStreamsOfTwoAccountsGetTheSameMessages(t *testing.T) {
	t.Parallel()
	n := inprocess.Start(t, servers.Cluster{Include: `accounts {
		A { jetstream: enabled, users [{user: a, password: a}], exports [{stream: "s.>"}] }
		B { jetstream: enabled, users [{user: b, password: b}], imports [{stream: {account: A, subject: "s.>"}}] }
	}`})
	streamsShare(t, accountOf(t, n, "A"), dial(t, n, nats.UserInfo("a", "a")), dial(t, n, nats.UserInfo("b", "b")))
}

// The members of two clusters may have the same names.
func TestStreamsOfTwoClustersGetTheSameMessages(t *testing.T) {
	t.Parallel()
	address := servers.Address(t)
	hub := inprocess.Start(t, servers.Cluster{Name: "hub", Include: fmt.Sprintf("leafnodes { listen: %q }", address)})
	edge := inprocess.Start(t, servers.Cluster{Name: "edge", Include: fmt.Sprintf("leafnodes { remotes: [{url: 'nats-leaf://%s'}] }", address)})
	streamsShare(t, accountOf(t, hub, server.DEFAULT_GLOBAL_ACCOUNT), dial(t, hub), dial(t, edge))
}

// A client's own header cannot hide from which account it asks.
func TestAnAccountCannotPurgeAnother(t *testing.T) {
	t.Parallel()
	n := inprocess.Start(t, servers.Cluster{Include: `accounts {
		A { jetstream: enabled, users [{user: a, password: a}] }
		B { jetstream: enabled, users [{user: b, password: b}] }
		SYS { users [{user: s, password: s}] }
	}
	system_account: SYS`})
	js := dial(t, n, nats.UserInfo("b", "b"))
	if _, err := js.AddStream(&nats.StreamConfig{Name: "S"}); err != nil {
		t.Fatal(err)
	}
	conn, err := net.Dial("tcp", n.NATS().Addr().String())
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
	// This marker follows the purge through the system account's link and through the log.
	system := connect(t, n.ClientURL(), nats.UserInfo("s", "s"))
	if response, err := system.Request("$JS.API.ACCOUNT.PURGE.A", nil, servers.Timeout); err != nil || !strings.Contains(string(response.Data), `"initiated":true`) {
		t.Fatal(response, err)
	}
	if _, err := js.StreamInfo("S"); err != nil {
		t.Fatal(err)
	}
}
