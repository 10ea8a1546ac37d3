package integration

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"filippo.io/age"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/internal/health"
	"holdfast/node/offline"
	"holdfast/test/tier"
)

// secretOf is the content of the key file with that name.
func secretOf(name string) string { return name + strings.Repeat("-secret", 6) }

// useKeys configures the node's store key and previous key by their names. An empty name means none.
func (n *node) useKeys(t *testing.T, c *cluster, current, previous string) {
	t.Helper()
	n.settings = ""
	for setting, name := range map[string]string{"store_key_file": current, "previous_store_key_file": previous} {
		if name != "" {
			do(t, os.WriteFile(n.path(name), []byte(secretOf(name)+"\n"), 0o600))
			n.settings += fmt.Sprintf("%s = %q\n", setting, name)
		}
	}
	n.configure(t, c)
}

// keyID is the ID of the key that the running node's store has.
func (n *node) keyID(t *testing.T) string { return n.mustStatus(t).StoreKey }

// command runs an offline command with the node's configuration, and expects an exit code.
func (n *node) command(t *testing.T, code int, words ...string) string {
	t.Helper()
	e := runToEnd(t, nil, append(words, "--config", n.path("holdfast.toml"))...)
	if e.code != code {
		t.Fatalf("holdfast %q on %s: exit code %d, want %d:\n%s", words, n.name, e.code, code, e.output)
	}
	return e.output
}

// markers stand for each kind of thing that an encrypted store must hide.
var markers = []string{"MARKED_PAYLOAD", "MARKED_LARGE", "MARKED_SUBJECT", "Marked-Header", "MARKED_VALUE", "MARKED_ID",
	"MARKED_STREAM", "MARKED_DESCRIPTION", "MARKED_CONSUMER", "MARKED_BUCKET", "MARKED_KEY"}

// storeMarkers stores every marker once more.
func storeMarkers(c *client) {
	c.t.Helper()
	s, err := c.js.CreateOrUpdateStream(c.ctx, jetstream.StreamConfig{Name: "MARKED_STREAM", Subjects: []string{"m.>"}, Description: "MARKED_DESCRIPTION"})
	do(c.t, err)
	_, err = s.CreateOrUpdateConsumer(c.ctx, jetstream.ConsumerConfig{Durable: "MARKED_CONSUMER"})
	do(c.t, err)
	for _, payload := range []string{"MARKED_PAYLOAD", strings.Repeat("MARKED_LARGE", 5000)} {
		m := &nats.Msg{Subject: "m.MARKED_SUBJECT", Header: nats.Header{"Marked-Header": {"MARKED_VALUE"}}, Data: []byte(payload)}
		_, err = c.js.PublishMsg(c.ctx, m, jetstream.WithMsgID("MARKED_ID"+randomWord()))
		do(c.t, err)
	}
	kv, err := c.js.CreateOrUpdateKeyValue(c.ctx, jetstream.KeyValueConfig{Bucket: "MARKED_BUCKET"})
	do(c.t, err)
	_, err = kv.PutString(c.ctx, "MARKED_KEY", "value")
	do(c.t, err)
}

// wantMarkers expects the messages of so many calls of storeMarkers.
func wantMarkers(c *client, calls int) {
	c.t.Helper()
	s, err := c.js.Stream(c.ctx, "MARKED_STREAM")
	do(c.t, err)
	stored := c.readAll(s)
	check(c.t, "messages", len(stored), 2*calls)
	for seq, payload := range stored {
		check(c.t, fmt.Sprint("message ", seq, " is right"), payload == []string{strings.Repeat("MARKED_LARGE", 5000), "MARKED_PAYLOAD"}[seq%2], true)
	}
}

// contentBelow returns the names and the bytes of all files below a directory.
func contentBelow(t *testing.T, directory string) (all []byte) {
	t.Helper()
	do(t, filepath.WalkDir(directory, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		all = append(append(all, path...), content...)
		return err
	}))
	return all
}

func readableMarkers(content []byte) []string {
	return slices.DeleteFunc(slices.Clone(markers), func(marker string) bool { return !bytes.Contains(content, []byte(marker)) })
}

func (n *node) wantReadable(t *testing.T, readable bool) {
	t.Helper()
	if found := readableMarkers(contentBelow(t, n.store())); readable && len(found) != len(markers) || !readable && len(found) > 0 {
		t.Fatalf("the store of %s shows %q, and readable is %v", n.name, found, readable)
	}
}

// Encryption is turned on, rotated and turned off on one node after the other, while clients of the
// other nodes see no error.
func TestEncryptionIsChangedByRollingRestarts(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	r := &twoReleases{cluster: newCluster(t, 3), t: t, stored: map[string]uint64{}}
	storeMarkers(newClient(t, r.startFormed(t)))
	calls := 1
	for _, step := range []struct{ current, previous, says string }{
		{"first", "", "encrypted with the key"}, {"second", "first", "in place of"}, {"", "second", "decrypted"},
	} {
		keys := map[string]bool{}
		r.underLoad(r.nodes[:1], func() {
			for _, n := range r.nodes[1:] {
				own := func(name string) string { return strings.Repeat(name+n.name, min(len(name), 1)) }
				n.useKeys(t, r.cluster, own(step.current), own(step.previous))
				wantWords(t, n.command(t, 0, "check"), "at the next start", step.says)
				n.stop(t)
				said := n.logSize(t)
				n.start(t)
				r.waitFormed(t)
				wantWords(t, n.logSince(t, said), "the store is being ", "percent=0", step.says, "took=")
				keys[n.keyID(t)] = true
			}
		})
		check(t, fmt.Sprint("each node has its own key: ", keys), len(keys) == 2, step.current != "")
		storeMarkers(newClient(t, r.nodes[0]))
		calls++
		r.wantEverything(r.nodes[1])
		wantMarkers(newClient(t, r.nodes[1]), calls)
		r.nodes[0].wantReadable(t, true)
		r.nodes[1].wantReadable(t, step.current == "")
	}
	for _, n := range r.nodes {
		check(t, "quarantined stores of "+n.name, len(n.storeFiles(t, true)), 0)
	}
}

func TestWrongKeyOnAllNodesChangesNothing(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	c := newCluster(t, 3)
	for _, n := range c.nodes {
		n.useKeys(t, c, "key-"+n.name, "")
	}
	storeMarkers(newClient(t, c.startFormed(t)))
	ids, before := map[*node]string{}, map[*node][]byte{}
	for _, n := range c.nodes {
		ids[n] = n.keyID(t)
	}
	for _, n := range c.nodes {
		n.kill(t)
		before[n] = contentBelow(t, n.store())
	}
	for says, misconfigure := range map[string]func(n *node){
		"you gave the key": func(n *node) { n.useKeys(t, c, "wrong", "") },
		"no key was given": func(n *node) { n.useKeys(t, c, "", "") },
		"no such file":     func(n *node) { n.useKeys(t, c, "gone", ""); do(t, os.Remove(n.path("gone"))) },
		"UNSET_DIRECTORY":  func(n *node) { n.settings = "store_key_file = \"$UNSET_DIRECTORY/key\"\n"; n.configure(t, c) },
		"UNSET_KEY":        func(n *node) { c.include = "jetstream { key: $UNSET_KEY }"; n.useKeys(t, c, "", ""); c.include = "" },
		"at least 16":      func(n *node) { n.useKeys(t, c, "short", ""); do(t, os.Truncate(n.path("short"), 5)) },
	} {
		for _, n := range c.nodes {
			misconfigure(n)
			n.start(t)
		}
		for _, n := range c.nodes {
			n.waitExit(t, readyLimit)
			check(t, says+": exit code", n.process.exitCode(), exitRefused)
			wantWords(t, n.lastLines(1), says, "encrypted with the key "+ids[n])
		}
		n := c.nodes[0]
		wantWords(t, n.command(t, exitFailed, "check"), says, ids[n])
		wantWords(t, n.command(t, exitRefused, "verify"), says, ids[n])
	}
	for _, n := range c.nodes {
		check(t, "the store of "+n.name+" is unchanged", bytes.Equal(contentBelow(t, n.store()), before[n]), true)
		n.useKeys(t, c, "key-"+n.name, "")
	}
	wantMarkers(newClient(t, c.startFormed(t)), 1)
}

// Snapshots go from the previous release to an encrypted node, to one with another key, and back.
func TestEncryptedNodesExchangeSnapshotsWithThePreviousRelease(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	r := startPreviousRelease(t)
	old, first, second := r.nodes[0], r.nodes[1], r.nodes[2]
	storeMarkers(newClient(t, old))
	r.stored["MARKED_STREAM"] = 2
	first.useKeys(t, r.cluster, "first", "")
	second.useKeys(t, r.cluster, "second", "")
	for _, step := range []struct {
		from, to *node
		binary   string
	}{{old, first, ""}, {first, second, ""}, {second, old, r.previous}} {
		// After an election another member sends the snapshot. That transfer is checked too, but covers another pair.
		eventually(t, readyLimit, step.to.name+" gets no snapshot from "+step.from.name, func() error {
			r.lead(step.from)
			step.to.stop(t)
			step.to.wipe(t)
			step.to.program = step.binary
			logged := step.to.logSize(t)
			step.to.start(t)
			r.waitFormed(t)
			step.to.wantReadable(t, step.to == old)
			r.wantEverything(step.to)
			wantMarkers(newClient(t, step.to), 1)
			if !strings.Contains(step.to.logSince(t, logged), `msg="snapshot received" from=`+step.from.name) {
				return errors.New("its log names another sender, or none")
			}
			return nil
		})
	}

	// The previous release refuses an encrypted store, and opens it once it is decrypted.
	first.stop(t)
	before := contentBelow(t, first.store())
	first.useKeys(t, r.cluster, "", "")
	first.program = r.previous
	first.start(t)
	first.waitExit(t, readyLimit)
	check(t, "exit code", first.process.exitCode(), exitRefused)
	check(t, "the store is unchanged", bytes.Equal(contentBelow(t, first.store()), before), true)
	for _, step := range [][2]string{{"", "first"}, {r.previous, ""}} {
		first.program = step[0]
		first.useKeys(t, r.cluster, "", step[1])
		first.start(t)
		r.wantEverything(first)
		first.stop(t)
	}
	check(t, "quarantined stores", len(first.storeFiles(t, true)), 0)
}

// systemd passes a credential as a read-only file, and names its directory only to the service.
func TestStoreKeyAsASystemdCredential(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	c := newCluster(t, 1)
	n, credentials := c.nodes[0], t.TempDir()
	do(t, os.WriteFile(filepath.Join(credentials, "store-key"), []byte(secretOf("key")), 0o440))
	n.settings, n.wrapper = "store_key_file = \"$CREDENTIALS_DIRECTORY/store-key\"\n", []string{"env", "CREDENTIALS_DIRECTORY=" + credentials}
	n.configure(t, c)
	storeMarkers(newClient(t, c.startFormed(t)))
	id := n.keyID(t)
	n.stop(t)
	n.wantReadable(t, false)
	for _, command := range []string{"check", "verify"} {
		out, report, err := piped([]byte(secretOf("key")+"\n"), command, "-c", n.path("holdfast.toml"), "--key-file", "/dev/stdin")
		if err != nil || !strings.Contains(string(out), "encrypted with the key "+id) {
			t.Errorf("%s with the key in a pipe: %v\n%s%s", command, err, out, report)
		}
	}
}

func TestJetStreamKeysEncryptTheStore(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	c := newCluster(t, 1).configureAll(t, "jetstream { key: s3cretA, cipher: aes }", "")
	n := c.startFormed(t)
	storeMarkers(newClient(t, n))
	first := n.keyID(t)
	c.configureAll(t, "jetstream { key: s3cretB, prev_key: s3cretA }", "")
	wantWords(t, n.command(t, 0, "check"), "may guess it", "in place of "+first)
	n.stop(t)
	wantMarkers(newClient(t, c.startFormed(t)), 1)
	n.stop(t)
	n.wantReadable(t, false)
	wantWords(t, n.command(t, 0, "verify"), "encrypted with the key", "no corruption")
	n.useKeys(t, c, "third", "")
	wantWords(t, n.command(t, exitFailed, "check"), "mutually exclusive")
	c.configureAll(t, "jetstream { prev_key: s3cretB }", "")
	wantMarkers(newClient(t, c.startFormed(t)), 1)
	check(t, "the log has a key", strings.Contains(n.logSince(t, 0), "s3cret"), false)
}

func TestOfflineCommandsTakeTheKey(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	c := newCluster(t, 1)
	n := c.nodes[0]
	n.useKeys(t, c, "key", "")
	storeMarkers(newClient(t, c.startFormed(t)))
	id := n.keyID(t)
	n.stop(t)
	for _, command := range []string{"verify", "inspect", "compact"} {
		wantFailure(t, "encrypted with the key "+id, nil, command, "--store", n.store())
		n.command(t, 0, command)
	}
	n.name = "renamed"
	n.configure(t, c)
	n.command(t, 0, "rename")
	wantMarkers(newClient(t, c.startFormed(t)), 1)
	n.stop(t)

	// Without `current`, the next start quarantines the store.
	do(t, os.Remove(filepath.Join(n.store(), "current")))
	n.start(t)
	eventually(t, readyLimit, "the node does not start", func() error { _, err := n.status(); return err })
	n.kill(t)
	n.wantReadable(t, false)
	export := []string{"inspect", "--file", n.storeFiles(t, true)[0], "--key-file", n.path("key"), "--export", "-"}
	wantFailure(t, "--plain", nil, export...)
	lines, report, err := piped(nil, append(export, "--plain")...)
	if err != nil || !strings.Contains(report, "3 messages exported") || !bytes.Contains(lines, []byte("m.MARKED_SUBJECT")) {
		t.Errorf("export: %v\n%s", err, report)
	}
}

func TestEncryptedBackup(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	c := newCluster(t, 1)
	n := c.nodes[0]
	n.useKeys(t, c, "key", "")
	storeMarkers(newClient(t, c.startFormed(t)))
	var recipients []string
	for _, name := range []string{"identity", "other"} {
		//lint:ignore SA1019 sites have such keys
		identity, err := age.GenerateX25519Identity()
		do(t, err)
		write(t, n.path(name), identity.String()+"\n")
		recipients = append(recipients, identity.Recipient().String())
	}
	file := n.path("backup")
	wantWords(t, n.run(t, exitFailed, "backup", "--file", file), "its store is encrypted", "--plain")
	wantWords(t, n.run(t, exitFailed, "backup", "--file", file, "--recipients-file", n.path("identity")), "has a secret key")
	wantWords(t, n.run(t, exitFailed, "backup", "--file", file, "--recipient", "age1nonsense"), "begins with age1")
	_, err := os.Stat(file)
	check(t, "a refused backup leaves no file", os.IsNotExist(err), true)
	n.run(t, 0, "backup", "--file", file, "--plain")
	n.command(t, 0, "restore", "--check", "--file", file)
	n.run(t, 0, "backup", "--file", file, "--recipient", recipients[0], "--recipient", recipients[1])
	n.command(t, 0, "restore", "--check", "--file", file, "--identity", n.path("other"))

	// The nightly timer and a remedy have only the configuration, and not the node's credentials.
	write(t, n.path("recipients"), "# the vault\n"+recipients[0]+"\n")
	n.settings = "store_key_file = \"$UNSET_DIRECTORY/key\"\nbackup_recipients_file = \"recipients\"\n"
	n.configure(t, c)
	remedy := strings.NewReplacer("CONFIG", n.path("holdfast.toml"), "FILE", file).Replace(health.BackupCommand)
	if e := runToEnd(t, nil, strings.Fields(remedy)[1:]...); e.code != 0 {
		t.Fatalf("the remedy `%s` has failed:\n%s", remedy, e.output)
	}
	backup, err := os.ReadFile(file)
	do(t, err)
	check(t, "it is a file of age", bytes.HasPrefix(backup, []byte("age-encryption.org/v1\n")) && !bytes.Contains(backup, []byte("HFBACKUP")), true)

	fresh := newCluster(t, 1)
	to := fresh.nodes[0]
	to.useKeys(t, fresh, "new", "")
	restore := []string{"restore", "--config", to.path("holdfast.toml"), "--file", "-", "--identity"}
	flipped := slices.Clone(backup)
	flipped[len(flipped)-1] ^= 1
	wantFailure(t, "--identity", backup, restore[:5]...)
	wantFailure(t, "not encrypted for this identity", backup, append(restore, n.path("other"))...)
	wantFailure(t, "truncated or corrupt", backup[:len(backup)-1], append(restore, n.path("identity"))...)
	wantFailure(t, "truncated or corrupt", flipped, append(restore, n.path("identity"))...)
	to.command(t, 0, "restore", "--file", file, "--identity", n.path("identity"))
	to.wantReadable(t, false)
	wantMarkers(newClient(t, fresh.startFormed(t)), 1)

	// deploy --restore decrypts on the workstation, so the machine needs no identity.
	_, err = offline.PrepareBackup(t.Context(), file, n.path("other"))
	wantWords(t, fmt.Sprint(err), "not encrypted for this identity")
	deployed := newCluster(t, 1)
	deployed.nodes[0].restore(t, "-", sentFrom(t, func(ctx context.Context, _ io.Writer) (*offline.Prepared, error) {
		return offline.PrepareBackup(ctx, file, n.path("identity"))
	}))
	wantMarkers(newClient(t, deployed.startFormed(t)), 1)
}
