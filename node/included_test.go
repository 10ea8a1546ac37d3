package node_test

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
)

// TestAStrictConfiguration: requests with fields that are not known are refused unless the
// configuration says otherwise.
func TestAStrictConfiguration(t *testing.T) {
	t.Parallel()
	for text, strict := range map[string]bool{"# nothing": true, "jetstream { strict: true }": true, "jetstream { strict: false }": false} {
		n := inprocess.Start(t, servers.Cluster{Include: text})
		nc, err := nats.Connect(n.ClientURL())
		if err != nil {
			t.Fatal(err)
		}
		answer, err := nc.Request("$JS.API.STREAM.CREATE.S", []byte(`{"name":"S","subjects":["s"],"nonsense":1}`), servers.Timeout)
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
	t.Parallel()
	n := inprocess.Start(t, servers.Cluster{Include: "accounts { A { jetstream: enabled }, SYS { users [{user: s, password: s}] } }\nsystem_account: SYS"})
	nc := connect(t, n.ClientURL(), nats.UserInfo("s", "s"))
	if answer, err := nc.Request(server.JSApiAccountInfo, nil, servers.Timeout); err != nil || !strings.Contains(string(answer.Data), `"err_code":10039`) {
		t.Errorf("%v, answered %s", err, answer.Data)
	}
	if _, err := nc.Request(server.JSApiStreams, nil, servers.Timeout); !errors.Is(err, nats.ErrNoResponders) {
		t.Errorf("%v, want no responders", err)
	}
}

// bcrypted is the hash of the password "p".
const bcrypted = "$2a$04$GTQifQrmxXYzH9kBDb1FxO4cv6A53sQrsCHiNMXqQ9ZB4V2hlJ6Om"

// In every case the server starts, and the node attaches to all accounts, whoever the
// server lets in.
func TestANodeAttachesToItsAccounts(t *testing.T) {
	t.Parallel()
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
		n := inprocess.Start(t, servers.Cluster{Include: text})
		if len(n.Links().Settings().Accounts) == 0 {
			t.Errorf("%s: no link", text)
		}
		n.Kill()
	}
}

// From its start to its ordered stop, the log of a node that is well warns of nothing but
// the operator's own passwords, if they are not hashed.
func TestANodeThatIsWellDoesNotWarn(t *testing.T) {
	t.Parallel()
	for password, warnings := range map[string]int{bcrypted: 0, "plain": 1} {
		n := inprocess.Start(t, servers.Cluster{Include: "accounts { A { jetstream: enabled, users [{user: a, password: '" + password + "'}] } }"})
		n.Shutdown()
		if n.Log.Count("level=WARN")+n.Log.Count("level=ERROR") != warnings || n.Log.Count("Plaintext passwords") != warnings {
			t.Errorf("with the password %q the log says:\n%s", password, n.Log)
		}
	}
}

// The node's own links take nothing of what an account may have.
func TestLimitsOfConnectionsAreForOthers(t *testing.T) {
	t.Parallel()
	n := inprocess.Start(t, servers.Cluster{Include: "accounts { A { jetstream: enabled, limits { max_connections: 1, max_leafnodes: 0 }, users [{user: a, password: a}] } }"})
	for _, want := range []error{nil, nats.ErrMaxAccountConnectionsExceeded} {
		nc, err := nats.Connect(n.ClientURL(), nats.UserInfo("a", "a"))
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
	t.Parallel()
	n := inprocess.Start(t, servers.Cluster{Include: `accounts { SYS { users [
		{user: may, password: s, permissions: {publish: ["$SYS.REQ.>"], subscribe: ["_INBOX.>"]}}
		{user: not, password: s, permissions: {publish: {deny: ["$SYS.REQ.SERVER.>"]}}}
	] } }
	system_account: SYS`})
	may := connect(t, n.ClientURL(), nats.UserInfo("may", "s"))
	mayNot := connect(t, n.ClientURL(), nats.UserInfo("not", "s"), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
	inbox, err := mayNot.SubscribeSync(nats.NewInbox())
	if err != nil {
		t.Fatal(err)
	}
	for _, subject := range []string{"$SYS.REQ.SERVER.PING.JSZ", "$SYS.REQ.SERVER." + n.NATS().ID() + ".VARZ"} {
		err := errors.Join(mayNot.PublishRequest(subject, inbox.Subject, nil), mayNot.FlushTimeout(servers.Timeout), mayNot.LastError())
		if !errors.Is(err, nats.ErrPermissionViolation) || !strings.Contains(err.Error(), subject) {
			t.Errorf("a request to %s without the permission: %v", subject, err)
		}
		if _, err := may.Request(subject, nil, servers.Timeout); err != nil {
			t.Errorf("a request to %s: %v", subject, err)
		}
	}
	// A response to a refused request would have come before that to the later request, and so before this marker.
	if err := mayNot.Publish(inbox.Subject, []byte("marker")); err != nil {
		t.Fatal(err)
	}
	if first, err := inbox.NextMsg(servers.Timeout); err != nil || string(first.Data) != "marker" {
		t.Errorf("the user without the permission gets %v, %v", first, err)
	}
}

// The API of such a domain could not be told from acks and other subjects of JetStream.
func TestAReservedDomainIsRefused(t *testing.T) {
	t.Parallel()
	err := inprocess.New(t, servers.Cluster{Include: "jetstream { domain: ACK }"}).TryStart()
	if err == nil || !strings.Contains(err.Error(), `"ACK" is reserved`) {
		t.Errorf("error %v, want one about the domain", err)
	}
}
