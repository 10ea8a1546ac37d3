package integration

import (
	"crypto/rand"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/tier"
)

// mustPipe runs the binary, and returns its standard output and then its standard error.
func mustPipe(t *testing.T, args ...string) string {
	t.Helper()
	out, report, err := piped(nil, args...)
	if err != nil {
		t.Fatalf("holdfast %s: %v\n%s", strings.Join(args, " "), err, report)
	}
	t.Logf("holdfast %s\n%s%s", strings.Join(args, " "), out, report)
	return string(out) + report
}

func (n *node) backUpTo(t *testing.T, dir string, flags ...string) string {
	t.Helper()
	return mustPipe(t, append([]string{"backup", "--monitor", n.monitorAddress(), "--dir", dir}, flags...)...)
}

// Each member adds an encrypted backup. Then the cluster is restored from the second, and goes on.
func TestBackupDirectoryAcrossMembersAndARestore(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	const messages, size = 8, 100 << 10
	//lint:ignore SA1019 sites have such keys
	identity, err := age.GenerateX25519Identity()
	must(t, err)
	dir, key, recipient := filepath.Join(t.TempDir(), "backups"), filepath.Join(t.TempDir(), "key"), "--recipient="+identity.Recipient().String()
	must(t, os.WriteFile(key, []byte(identity.String()), 0o600))
	names := func() (all []string) {
		for _, line := range strings.Split(strings.TrimSpace(mustPipe(t, "restore", "--dir", dir, "--list")), "\n")[1:] {
			all = append(all, strings.Fields(line)[0])
		}
		return all
	}

	old := newCluster(t, 3)
	client := newClient(t, old.startFormed(t))
	_, err = client.js.CreateStream(client.ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}})
	must(t, err)
	published := make(map[uint64]string)
	for _, n := range old.nodes {
		for range messages {
			noise := make([]byte, size)
			rand.Read(noise)
			published[client.mustPublish("s", string(noise)).Sequence] = string(noise)
		}
		check(t, "only the new messages are written", strings.Contains(n.backUpTo(t, dir, recipient), "0.8 MiB are new"), true)
	}
	mustPipe(t, "restore", "--dir", dir, "--check")
	mustPipe(t, "restore", "--dir", dir, "--check", "--identity", key)
	for _, n := range old.nodes {
		n.kill(t)
	}

	c, before := newCluster(t, 1), names()
	c.name = old.name
	n := c.configureAll(t, "", "").nodes[0]
	restore := []string{"restore", "--dir", dir, "-c", n.path("holdfast.toml"), "--backup", before[1]}
	wantFailure(t, "--identity", nil, restore...)
	mustPipe(t, append(restore, "--identity", key)...)
	client = newClient(t, c.startFormed(t))
	s, err := client.js.Stream(client.ctx, "S")
	must(t, err)
	stored := client.readAll(s)
	check(t, "restored messages", len(stored), 2*messages)
	for sequence, payload := range stored {
		check(t, "a restored message is right", payload == published[sequence], true)
	}
	for range 2 * messages {
		client.mustPublish("s", "another history")
	}
	report := n.backUpTo(t, dir, recipient, "--keep", "1")
	check(t, "a new chain shares the files before the restore", strings.Contains(report, "new chain") && strings.Contains(report, "0.0 MiB are new"), true)
	after := names()
	check(t, "the last backup of each chain is kept", len(after) == 2 && after[0] == before[2], true)
	for _, name := range after {
		mustPipe(t, "restore", "--dir", dir, "--check", "--identity", key, "--backup", name)
	}
}

// The disk has space for two backups. Each has other recipients, so they share no files.
func TestBackupDirectoryOnAFullDisk(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	requireNamespaces(t)
	t.Parallel()
	n := newCluster(t, 1).startFormed(t)
	client := newClient(t, n)
	client.create(jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}})
	noise := make([]byte, 800<<10)
	rand.Read(noise)
	client.mustPublish("s", string(noise))
	const script = `mount -t tmpfs -o size=2m none "$DIR"
		add() { "$0" backup --monitor "$MONITOR" --dir "$DIR" "$@"; }
		add
		add --recipient "$1"
		before=$(ls -R "$DIR")
		add --recipient "$2" && exit 1
		test "$before" = "$(ls -R "$DIR")"
		add --recipient "$2" --keep 14
		"$0" restore --dir "$DIR" --check
		ls "$DIR/manifests" | cut -c 1-6 | xargs | grep -x '000002 000003'
		"$0" events --monitor "$MONITOR" | grep 'deleted backup 000001-.* no space for the new backup'`
	command := exec.CommandContext(t.Context(), "unshare", "-r", "-m", "sh", "-exc", script, program)
	command.Env = append(os.Environ(), "DIR="+t.TempDir(), "MONITOR="+n.monitorAddress())
	for range 2 {
		//lint:ignore SA1019 sites have such keys
		identity, err := age.GenerateX25519Identity()
		must(t, err)
		command.Args = append(command.Args, identity.Recipient().String())
	}
	if out, err := command.CombinedOutput(); err != nil || strings.Count(string(out), "add --keep to") != 1 {
		t.Errorf("got %v, want one run that names the remedy:\n%s", err, out)
	}
}
