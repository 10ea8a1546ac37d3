package node

import (
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"holdfast/node/config"
	"holdfast/test/testcert"
)

// filedNode is a node with configuration files, which a test can change and reload.
type filedNode struct {
	*Node
	t   *testing.T
	dir string
}

func (f *filedNode) write(name, text string) {
	f.t.Helper()
	if err := os.WriteFile(filepath.Join(f.dir, name), []byte(text), 0o600); err != nil {
		f.t.Fatal(err)
	}
}

func (f *filedNode) start() {
	f.t.Helper()
	cfg, err := config.Load(filepath.Join(f.dir, "holdfast.toml"), config.Overrides{Listen: "127.0.0.1:0", Monitor: "127.0.0.1:0"}, Check)
	if err == nil {
		f.Node, err = Start(cfg, slog.New(slog.DiscardHandler))
	}
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(f.Node.Kill)
}

const filedKeys = "store = 'data'\nnats.include = 'nats.conf'\n"

// startFiled starts a cluster of so many members with a secret. keys are further keys of the TOML file.
func startFiled(t *testing.T, cluster string, size int, keys, include string) (nodes []*filedNode) {
	t.Helper()
	list := ""
	for i := range size {
		list += fmt.Sprintf("{name = 'n%d', mesh = %q, routes = %q},", i+1, ownAddress(t), ownAddress(t))
	}
	for i := range size {
		f := &filedNode{t: t, dir: t.TempDir()}
		f.write("secret", "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGH")
		f.write("nats.conf", include)
		f.write("holdfast.toml", fmt.Sprintf("name = 'n%d'\n%s%s\ncluster.name = %q\ncluster.secret_file = 'secret'\ncluster.member = [%s]\n", i+1, filedKeys, keys, cluster, list))
		f.start()
		nodes = append(nodes, f)
	}
	for _, f := range nodes {
		awaitServing(t, f.Node)
	}
	return nodes
}

// awaitShown waits until the text of the status has all the texts, and lacks those that begin with "!".
func (f *filedNode) awaitShown(texts ...string) {
	f.t.Helper()
	awaitProbe(f.t, func() error {
		shown := f.Status().String()
		for _, text := range texts {
			if text, absent := strings.CutPrefix(text, "!"); strings.Contains(shown, text) == absent {
				return fmt.Errorf("%q should be absent: %t, in:\n%s", text, absent, shown)
			}
		}
		return nil
	})
}

// awaitSample waits until this node, or one of the others, has a metric with that value.
func (f *filedNode) awaitSample(name string, want float64, others ...*filedNode) {
	f.t.Helper()
	awaitProbe(f.t, func() (err error) {
		for _, n := range append(others, f) {
			got, ok := scrape(f.t, n.Node)["holdfast_"+name]
			if ok && got == want {
				return nil
			}
			err = fmt.Errorf("%s is %v (present: %t), want %v", name, got, ok, want)
		}
		return err
	})
}

func (f *filedNode) reload(include string) {
	f.t.Helper()
	f.write("nats.conf", include)
	if err := f.Reload(); err != nil {
		f.t.Fatal(err)
	}
}

func TestMembersShowDifferentAccountsAndRememberTheLastBackup(t *testing.T) {
	t.Parallel()
	const accounts = "accounts { A { jetstream: enabled, users [{user: a, password: %s}, {user: b, password: b}] } }"
	nodes := startFiled(t, "c", 3, "", fmt.Sprintf(accounts, "first"))
	nodes[1].reload("PW: first\naccounts: {A: {users: [{password: b, user: b}, {user: a, password: $PW}], jetstream: enabled}}")
	nodes[2].reload(fmt.Sprintf(accounts, "second"))
	nodes[2].awaitShown("n1 has other users or accounts", "n2 has other users or accounts", "last backup: none known")
	nodes[0].awaitShown("n3 has other users or accounts", "!n2 has other")
	nodes[1].awaitSample(`member_accounts_differ{member="n3"}`, 1)
	nodes[1].awaitSample(`member_accounts_differ{member="n1"}`, 0)
	report, _ := nodes[2].observer.Beacon().Of("n1")
	for _, page := range []string{"/status", "/metrics", "/page/live"} {
		if _, _, body := browse(t, monitorURL(nodes[0].Node), page); strings.Contains(body, report.Accounts) {
			t.Errorf("%s shows the digest", page)
		}
	}
	nodes[2].reload(fmt.Sprintf(accounts, "first"))
	nodes[0].awaitShown("!WARNING")

	if err := BackupTo(t.Context(), io.Discard, nodes[1].monitor.Addr().String(), io.Discard); err != nil {
		t.Fatal(err)
	}
	nodes[1].awaitShown(" s ago")
	taken := nodes[1].Status().LastBackup
	awaitProbe(t, func() error {
		text, err := os.ReadFile(filepath.Join(nodes[0].dir, "data", "last-backup"))
		if err == nil && len(text) == 0 {
			return io.EOF
		}
		return err
	})
	for _, f := range nodes {
		f.Kill()
	}
	nodes[0].start() // alone, and it has not sent the backup
	nodes[0].awaitSample("last_backup_timestamp_seconds", float64(taken.Unix()))
}

func TestStatusShowsADeadUplinkAndAStalledMirror(t *testing.T) {
	t.Parallel()
	address := ownAddress(t)
	hub := startFiled(t, "hub", 1, "", fmt.Sprintf("jetstream { domain: hub }\nleafnodes { listen: %q, authorization { user: u, password: hush } }", address))[0]
	site := startFiled(t, "north", 2, "", fmt.Sprintf("jetstream { domain: north }\nleafnodes { remotes: [{url: 'nats://u:hush@%s'}] }", address))
	leader, follower := site[0], site[1]
	if leader.Status().Role != "leader" {
		leader, follower = follower, leader
	}
	js := dial(t, follower.Node)
	add := func(js nats.JetStreamContext, stream *nats.StreamConfig) {
		if _, err := js.AddStream(stream); err != nil {
			t.Fatal(err)
		}
	}
	add(js, &nats.StreamConfig{Name: "M", Mirror: &nats.StreamSource{Name: "C", External: &nats.ExternalStream{APIPrefix: "$JS.hub.API"}}})
	add(js, &nats.StreamConfig{Name: "ORIGIN"})
	add(js, &nats.StreamConfig{Name: "FULL", MaxMsgs: 2, Discard: nats.DiscardNew, Sources: []*nats.StreamSource{{Name: "ORIGIN"}}})
	for range 7 {
		if _, err := js.Publish("ORIGIN", nil); err != nil {
			t.Fatal(err)
		}
	}
	follower.awaitShown("1 of 1 connected ("+address+")", "!uplink of", "2 of 2 sources and mirrors cannot copy", `from "ORIGIN": lag 5, stalled: "the stream refuses`)
	leader.awaitSample(`source_lag_messages{account="$G",api="",origin="ORIGIN",stream="FULL"}`, 5, follower) // the lead may have moved
	add(dial(t, hub.Node), &nats.StreamConfig{Name: "C"})
	leader.awaitSample(`source_stalled{account="$G",api="$JS.hub.API",origin="C",stream="M"}`, 0, follower)

	hub.Kill()
	follower.awaitShown("an uplink of account $G to "+address+" is down", leader.config.Name+" has an uplink that is down", "!hush")
	follower.awaitSample(`uplinks_connected{account="$G"}`, 0)
	follower.awaitSample(`uplinks_configured{account="$G"}`, 1)
}

func TestStatusShowsCertificatesAndTheOutcomeOfAReload(t *testing.T) {
	t.Parallel()
	clients, members := testcert.NewAuthority(t), testcert.NewAuthority(t)
	clients.Issue(1, 5)
	members.Issue(1, 10)
	include := fmt.Sprintf("tls { cert_file: %q, key_file: %q }\n", clients.Files.Cert, clients.Files.Key)
	f := &filedNode{t: t, dir: t.TempDir()}
	keys := fmt.Sprintf("%scluster.tls = {cert = %q, key = %q, ca = %q}\n", filedKeys, members.Files.Cert, members.Files.Key, members.Files.CA)
	f.write("holdfast.toml", keys)
	f.write("nats.conf", include)
	f.start()
	f.awaitShown("the certificate of tls expires in 4 days", "the certificate of cluster.tls expires in 9 days")

	clients.Issue(2, 100)
	f.write("holdfast.toml", keys+"store_limit_mb = 64\n")
	f.reload(include + "max_pending: 100MB")
	f.awaitShown("!the certificate of tls", "need a restart of this node to take effect: max_pending, store_limit_mb")
	f.awaitSample("restart_needed", 1)

	reloadsBefore := f.Status().Reloads
	f.write("nats.conf", include+"authorization { hush: hush }")
	if err := f.Reload(); err == nil || !strings.Contains(err.Error(), "hush") {
		t.Fatal(err)
	}
	f.awaitShown("the last reload of the configuration failed", "max_pending")
	f.awaitSample("reload_failed", 1)
	if reloads := f.Status().Reloads; reloads != reloadsBefore+1 {
		t.Errorf("the status counts %d reloads after the failed one, and %d before", reloads, reloadsBefore)
	}
	if shown, _ := json.Marshal(f.Status()); strings.Contains(string(shown), "hush") {
		t.Errorf("the status quotes the file: %s", shown)
	}

	f.write("holdfast.toml", keys)
	f.reload(include)
	f.awaitShown("!reload of", "!need a restart")
}

// Whoever waits until a node serves reads its status at once.
func TestTheFirstStatusThatServesHasTheWarningsOfTheConfiguration(t *testing.T) {
	t.Parallel()
	clients := testcert.NewAuthority(t)
	clients.Issue(1, 5)
	f := &filedNode{t: t, dir: t.TempDir()}
	f.write("holdfast.toml", filedKeys)
	f.write("nats.conf", fmt.Sprintf("tls { cert_file: %q, key_file: %q }\nleafnodes { remotes: [{url: 'nats://%s'}] }",
		clients.Files.Cert, clients.Files.Key, ownAddress(t)))
	f.start()
	first := f.Status()
	for deadline := time.Now().Add(time.Minute); !first.Serving && time.Now().Before(deadline); first = f.Status() {
		time.Sleep(time.Millisecond) // much shorter than a tick, so that no status is missed
	}
	for _, warning := range []string{"the certificate of tls expires in 4 days", "an uplink of account $G"} {
		if shown := first.String(); !first.Serving || !strings.Contains(shown, warning) {
			t.Errorf("the status does not serve, or lacks %q:\n%s", warning, shown)
		}
	}
}
