package node_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"holdfast/internal/host/mounts"
	"holdfast/node"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/testcert"
)

const secret = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGH"

// awaitShown waits until the text of the status has all the texts, and lacks those that begin with "!".
func awaitShown(t *testing.T, f *inprocess.Node, texts ...string) {
	t.Helper()
	awaitProbe(t, func() error {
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
func awaitSample(t *testing.T, f *inprocess.Node, name string, want float64, others ...*inprocess.Node) {
	t.Helper()
	awaitProbe(t, func() (err error) {
		for _, n := range append(others, f) {
			got, ok := scrape(t, n)["holdfast_"+name]
			if ok && got == want {
				return nil
			}
			err = fmt.Errorf("%s is %v (present: %t), want %v", name, got, ok, want)
		}
		return err
	})
}

func reloadWith(t *testing.T, f *inprocess.Node, include string) {
	t.Helper()
	f.Write("nats.conf", include)
	if err := f.Reload(); err != nil {
		t.Fatal(err)
	}
}

func TestMembersShowDifferentAccountsAndRememberTheLastBackup(t *testing.T) {
	t.Parallel()
	const accounts = "accounts { A { jetstream: enabled, users [{user: a, password: %s}, {user: b, password: b}] } }"
	nodes := inprocess.StartCluster(t, servers.Cluster{Secret: secret, Include: fmt.Sprintf(accounts, "first")}, 3)
	reloadWith(t, nodes[1], "PW: first\naccounts: {A: {users: [{password: b, user: b}, {user: a, password: $PW}], jetstream: enabled}}")
	reloadWith(t, nodes[2], fmt.Sprintf(accounts, "second"))
	awaitShown(t, nodes[2], "n1 has other users or accounts", "n2 has other users or accounts", "last backup: none known")
	awaitShown(t, nodes[0], "n3 has other users or accounts", "!n2 has other")
	awaitSample(t, nodes[1], `member_accounts_differ{member="n3"}`, 1)
	awaitSample(t, nodes[1], `member_accounts_differ{member="n1"}`, 0)
	report, _ := nodes[2].Observer().Beacon().Of("n1")
	for _, page := range []string{"/status", "/metrics", "/page/live"} {
		if _, _, body := browse(t, nodes[0].MonitorURL(), page); strings.Contains(body, report.Accounts) {
			t.Errorf("%s shows the digest", page)
		}
	}
	reloadWith(t, nodes[2], fmt.Sprintf(accounts, "first"))
	awaitShown(t, nodes[0], "!WARNING")

	if err := node.BackupTo(t.Context(), io.Discard, nodes[1].MonitorAddr().String(), io.Discard); err != nil {
		t.Fatal(err)
	}
	awaitShown(t, nodes[1], " s ago")
	taken := nodes[1].Status().LastBackup
	awaitProbe(t, func() error {
		text, err := os.ReadFile(filepath.Join(nodes[0].Member.Store, "last-backup"))
		if err == nil && len(text) == 0 {
			return io.EOF
		}
		return err
	})
	for _, f := range nodes {
		f.Kill()
	}
	nodes[0].Start() // alone, and it has not sent the backup
	awaitSample(t, nodes[0], "last_backup_timestamp_seconds", float64(taken.Unix()))
}

func TestStatusShowsADeadUplinkAndAStalledMirror(t *testing.T) {
	t.Parallel()
	address := servers.Address(t)
	hub := inprocess.Start(t, servers.Cluster{Name: "hub", Include: fmt.Sprintf("jetstream { domain: hub }\nleafnodes { listen: %q, authorization { user: u, password: hush } }", address)})
	uplink := fmt.Sprintf("jetstream { domain: north }\nleafnodes { remotes: [{url: 'nats://u:hush@%s'}] }", address)
	site := inprocess.StartCluster(t, servers.Cluster{Name: "north", Secret: secret, Include: uplink}, 2)
	leader := site.Leader()
	follower := site.Without(leader)[0]
	js := dial(t, follower)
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
	awaitShown(t, follower, "1 of 1 connected ("+address+")", "!uplink of", "2 of 2 sources and mirrors cannot copy", `from "ORIGIN": lag 5, stalled: "the stream refuses`)
	awaitSample(t, leader, `source_lag_messages{account="$G",api="",origin="ORIGIN",stream="FULL"}`, 5, follower) // the lead may have moved
	add(dial(t, hub), &nats.StreamConfig{Name: "C"})
	awaitSample(t, leader, `source_stalled{account="$G",api="$JS.hub.API",origin="C",stream="M"}`, 0, follower)

	hub.Kill()
	awaitShown(t, follower, "an uplink of account $G to "+address+" is down", leader.Name()+" has an uplink that is down", "!hush")
	awaitSample(t, follower, `uplinks_connected{account="$G"}`, 0)
	awaitSample(t, follower, `uplinks_configured{account="$G"}`, 1)
}

func TestStatusShowsCertificatesAndTheOutcomeOfAReload(t *testing.T) {
	t.Parallel()
	clients, members := testcert.NewAuthority(t), testcert.NewAuthority(t)
	clients.Issue(1, 5)
	members.Issue(1, 10)
	include := fmt.Sprintf("tls { cert_file: %q, key_file: %q }\n", clients.Files.Cert, clients.Files.Key)
	f := inprocess.New(t, servers.Cluster{Tables: clusterTLS(members), Include: include})
	f.Start()
	awaitShown(t, f, "the certificate of tls expires in 4 days", "the certificate of cluster.tls expires in 9 days")

	clients.Issue(2, 100)
	f.Member.Settings = "scrub_mb_per_s = 64"
	f.Configure()
	reloadWith(t, f, include+"max_pending: 100MB")
	awaitShown(t, f, "!the certificate of tls", "need a restart of this node to take effect: max_pending, scrub_mb_per_s")
	awaitSample(t, f, "restart_needed", 1)

	reloadsBefore := f.Status().Reloads
	f.Write("nats.conf", include+"authorization { hush: hush }")
	if err := f.Reload(); err == nil || !strings.Contains(err.Error(), "hush") {
		t.Fatal(err)
	}
	awaitShown(t, f, "the last reload of the configuration failed", "max_pending")
	awaitSample(t, f, "reload_failed", 1)
	if reloads := f.Status().Reloads; reloads != reloadsBefore+1 {
		t.Errorf("the status counts %d reloads after the failed one, and %d before", reloads, reloadsBefore)
	}
	if shown, _ := json.Marshal(f.Status()); strings.Contains(string(shown), "hush") {
		t.Errorf("the status quotes the file: %s", shown)
	}

	f.Member.Settings = ""
	f.Configure()
	reloadWith(t, f, include)
	awaitShown(t, f, "!reload of", "!need a restart")
}

// Whoever waits until a node serves reads its status at once.
func TestTheFirstStatusThatServesHasTheWarningsOfTheConfiguration(t *testing.T) {
	t.Parallel()
	clients := testcert.NewAuthority(t)
	clients.Issue(1, 5)
	f := inprocess.New(t, servers.Cluster{Include: fmt.Sprintf("tls { cert_file: %q, key_file: %q }\nleafnodes { remotes: [{url: 'nats://%s'}] }",
		clients.Files.Cert, clients.Files.Key, servers.Address(t))})
	f.Start()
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

func TestAMemberOnARAMDiskRemembersItsLastBackupAfterABoot(t *testing.T) {
	t.Parallel()
	n := inprocess.Start(t, servers.Cluster{})
	if !mounts.IsInMemory(n.Member.Store) {
		t.Skip("the temporary directory is not on a RAM disk")
	}
	if err := node.BackupTo(t.Context(), io.Discard, n.MonitorAddr().String(), io.Discard); err != nil {
		t.Fatal(err)
	}
	awaitShown(t, n, " s ago")
	taken := n.Status().LastBackup
	n.Kill()
	if err := os.RemoveAll(n.Member.Store); err != nil {
		t.Fatal(err)
	}
	n.Start()
	if last := n.Status().LastBackup; !last.Equal(taken) {
		t.Errorf("the last backup is of %v, want %v", last, taken)
	}
}

// The node sends this small backup whole, before the command finds that it cannot keep it.
func TestABackupThatWasNotWrittenIsAFailureAndDoesNotCount(t *testing.T) {
	t.Parallel()
	n := inprocess.Start(t, servers.Cluster{})
	full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer full.Close()
	if node.BackupTo(t.Context(), io.Discard, n.MonitorAddr().String(), full) == nil {
		t.Fatal("a full disk has taken the backup")
	}
	var events strings.Builder
	if err := node.PrintEvents(&events, n.MonitorAddr().String(), time.Time{}, false); err != nil {
		t.Fatal(err)
	}
	if got := events.String(); !strings.Contains(got, "WARNING: a backup has failed") || strings.Contains(got, "made a backup") {
		t.Errorf("the events are\n%s", got)
	}
	awaitShown(t, n, "last backup: none known")
}

func TestTheStatusDoubtsABackupWhoseMemberHasLostItsStore(t *testing.T) {
	t.Parallel()
	nodes := inprocess.StartCluster(t, servers.Cluster{Secret: secret}, 3)
	backUp := func(n *inprocess.Node) {
		if err := node.BackupTo(t.Context(), io.Discard, n.MonitorAddr().String(), io.Discard); err != nil {
			t.Fatal(err)
		}
	}
	backUp(nodes[0])
	if note, err := os.ReadFile(filepath.Join(nodes[0].Member.Store, "last-backup")); !strings.Contains(string(note), "n1") {
		t.Fatalf("the backup is done, but a crash would leave its member with the note %q: %v", note, err)
	}
	for _, n := range nodes {
		awaitShown(t, n, " s ago, on n1\n")
	}
	taken := nodes[0].Status().LastBackup
	nodes[0].Kill()
	nodes[0].Start()
	nodes.AwaitWhole()
	awaitShown(t, nodes[0], " s ago, on n1\n", "!WARNING: the last backup")

	nodes[0].Kill()
	besideRecord, _ := filepath.Glob(nodes[0].File + ".record*") // a store on a RAM disk has left the time there
	for _, path := range append(besideRecord, nodes[0].Member.Store) {
		if err := os.RemoveAll(path); err != nil {
			t.Fatal(err)
		}
	}
	nodes[0].Start()
	for _, n := range nodes {
		awaitShown(t, n, "WARNING: the last backup may be gone, because n1 has lost its store since", "ago, on n1; it may be gone")
		awaitSample(t, n, "last_backup_timestamp_seconds", float64(taken.Unix()))
	}
	nodes.AwaitWhole()
	awaitProbe(t, func() error { // the status has whole seconds
		if time.Since(taken) < time.Second {
			return errors.New("the next backup would have the same time")
		}
		return nil
	})
	backUp(nodes[1])
	for _, n := range nodes {
		awaitShown(t, n, " s ago, on n2\n", "!WARNING: the last backup")
	}
}
