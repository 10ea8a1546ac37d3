package node

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"holdfast/node/config"
	"holdfast/test/wait"
)

// TestAStrictConfiguration: requests with fields that are not known are refused unless the
// configuration says otherwise.
func TestAStrictConfiguration(t *testing.T) {
	for text, strict := range map[string]bool{"": true, "jetstream { strict: true }": true, "jetstream { strict: false }": false} {
		n := startIncluded(t, includeFile(t, text))
		nc, err := nats.Connect(n.server.NATS().ClientURL())
		if err != nil {
			t.Fatal(err)
		}
		answer, err := nc.Request("$JS.API.STREAM.CREATE.S", []byte(`{"name":"S","subjects":["s"],"nonsense":1}`), 10*time.Second)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		if strings.Contains(string(answer.Data), `"error"`) != strict {
			t.Errorf("%s: answered %s", text, answer.Data)
		}
		nc.Close()
		n.Kill()
	}
}

// TestWhatTheSystemAccountIsTold: it has no JetStream.
func TestWhatTheSystemAccountIsTold(t *testing.T) {
	n := startIncluded(t, includeFile(t, "accounts { A { jetstream: enabled }, SYS { users [{user: s, password: s}] } }\nsystem_account: SYS"))
	defer n.Kill()
	nc, err := nats.Connect(n.server.NATS().ClientURL(), nats.UserInfo("s", "s"))
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	if answer, err := nc.Request(server.JSApiAccountInfo, nil, 10*time.Second); err != nil || !strings.Contains(string(answer.Data), `"err_code":10039`) {
		t.Errorf("%v, answered %s", err, answer.Data)
	}
	if _, err := nc.Request(server.JSApiStreams, nil, 10*time.Second); !errors.Is(err, nats.ErrNoResponders) {
		t.Errorf("%v, want no responders", err)
	}
}

// startIncluded starts a node that is alone, with an included configuration, and waits
// until it serves.
func startIncluded(t *testing.T, path string) *Node {
	t.Helper()
	return startLogged(t, path, slog.New(slog.DiscardHandler))
}

// awaitServing waits until clients of the node reach JetStream.
func awaitServing(t *testing.T, n *Node) {
	t.Helper()
	wait.Until(t, 10*time.Second, "the node serves", func() bool { return n.Status().Serving })
}

func startLogged(t *testing.T, path string, logger *slog.Logger) *Node {
	t.Helper()
	cfg := config.Default()
	cfg.Store, cfg.NATS.Listen, cfg.NATS.Include, cfg.Monitor.Listen = t.TempDir(), "127.0.0.1:0", path, "127.0.0.1:0"
	n, err := Start(cfg, logger)
	if err != nil {
		t.Fatal(err)
	}
	awaitServing(t, n)
	return n
}

// bcrypted is the hash of the password "p".
const bcrypted = "$2a$04$GTQifQrmxXYzH9kBDb1FxO4cv6A53sQrsCHiNMXqQ9ZB4V2hlJ6Om"

// In every case the server starts, and the node attaches to all accounts, whoever the
// server lets in.
func TestANodeAttachesToItsAccounts(t *testing.T) {
	certificate, key := filepath.Join(t.TempDir(), "c.pem"), filepath.Join(t.TempDir(), "k.pem")
	writeCertificate(t, certificate, key)
	certificateUsers := fmt.Sprintf("\ntls { cert_file: %q, key_file: %q, ca_file: %q, verify_and_map: true }", certificate, key, certificate)
	for _, text := range []string{
		"accounts { A { jetstream: enabled, users [{user: a, password: a}] }, C { users [{user: c, password: c}] } }",
		"accounts { A { jetstream: enabled } }",
		"authorization { user: u, password: p }",
		"authorization { token: t }",
		"authorization { user: u, password: '" + bcrypted + "' }",
		"authorization { token: '" + bcrypted + "' }",
		"authorization { users [{user: u, password: '" + bcrypted + "'}] }",
		"authorization { users [{user: 'CN=u'}] }" + certificateUsers,
		"accounts { A { jetstream: enabled, users [{user: 'CN=a'}] }, B { jetstream: enabled, users [{user: b, password: '" + bcrypted + "'}] } }" + certificateUsers,
		"accounts { A { jetstream: enabled, users [{nkey: UDXU4RCSJNZOIQHZNWXHXORDPRTGNJAHAHFRGZNEEJCPQTT2M7NLCNF4}] }, SYS { users [{user: s, password: s}] } }\nsystem_account: SYS",
		"no_system_account: true",
		"accounts { PW: secret, A { jetstream: enabled, users: [{user: a, password: $PW}] } }",
	} {
		n := startIncluded(t, includeFile(t, text))
		if len(n.links.Settings().Accounts) == 0 {
			t.Errorf("%s: no link", text)
		}
		n.Kill()
	}
}

// From its start to its ordered stop, the log of a node that is well warns of nothing but
// the operator's own passwords, if they are not hashed.
func TestANodeThatIsWellDoesNotWarn(t *testing.T) {
	for password, warnings := range map[string]int{bcrypted: 0, "plain": 1} {
		var log strings.Builder
		n := startLogged(t, includeFile(t, "accounts { A { jetstream: enabled, users [{user: a, password: '"+password+"'}] } }"),
			slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn})))
		if err := n.Stop(t.Context()); err != nil {
			t.Error(err)
		}
		if told := log.String(); strings.Count(told, "\n") != warnings || strings.Count(told, "Plaintext passwords") != warnings {
			t.Errorf("with the password %q the log says:\n%s", password, told)
		}
	}
}

// The node's own links take nothing of what an account may have.
func TestLimitsOfConnectionsAreForOthers(t *testing.T) {
	n := startIncluded(t, includeFile(t, "accounts { A { jetstream: enabled, limits { max_connections: 1, max_leafnodes: 0 }, users [{user: a, password: a}] } }"))
	defer n.Kill()
	for _, want := range []error{nil, nats.ErrMaxAccountConnectionsExceeded} {
		nc, err := nats.Connect(n.server.NATS().ClientURL(), nats.UserInfo("a", "a"))
		if !errors.Is(err, want) {
			t.Errorf("a client got %v, want %v", err, want)
		}
		if err == nil {
			defer nc.Close()
		}
	}
}

// Whoever may ask the servers gets their reports, and who may not gets none.
func TestReportsFollowThePermissionsOfTheirSubjects(t *testing.T) {
	n := startIncluded(t, includeFile(t, `accounts { SYS { users [
		{user: may, password: s, permissions: {publish: ["$SYS.REQ.>"], subscribe: ["_INBOX.>"]}}
		{user: not, password: s, permissions: {publish: {deny: ["$SYS.REQ.SERVER.>"]}}}
	] } }
	system_account: SYS`))
	defer n.Kill()
	for user, answered := range map[string]bool{"may": true, "not": false} {
		nc, err := nats.Connect(n.server.NATS().ClientURL(), nats.UserInfo(user, "s"), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
		if err != nil {
			t.Fatal(err)
		}
		defer nc.Close()
		for _, subject := range []string{"$SYS.REQ.SERVER.PING.JSZ", "$SYS.REQ.SERVER." + n.server.NATS().ID() + ".VARZ"} {
			limit := 10 * time.Second
			if !answered {
				limit = 200 * time.Millisecond
			}
			if answer, err := nc.Request(subject, nil, limit); (err == nil) != answered {
				t.Errorf("%s asks %s: %v %v", user, subject, answer, err)
			}
		}
	}
}

// The API of such a domain could not be told from acks and other subjects of JetStream.
func TestAReservedDomainIsRefused(t *testing.T) {
	cfg := config.Default()
	cfg.Store, cfg.NATS.Include = filepath.Join(t.TempDir(), "store"), filepath.Join(t.TempDir(), "nats.conf")
	cfg.NATS.Listen, cfg.Monitor.Listen = "127.0.0.1:0", "127.0.0.1:0"
	if err := os.WriteFile(cfg.NATS.Include, []byte("jetstream { domain: ACK }"), 0o600); err != nil {
		t.Fatal(err)
	}
	n, err := Start(cfg, slog.New(slog.DiscardHandler))
	if err == nil {
		n.Kill()
	}
	if err == nil || !strings.Contains(err.Error(), `"ACK" is reserved`) {
		t.Errorf("error %v, want one about the domain", err)
	}
}
