package integration

import (
	"bytes"
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/stan.go"

	"holdfast/node/offline"
	"holdfast/test/tier"
)

// go test ./test/integration -run BackupsOfEveryFormat -keep-backup NAME
var keepBackup = flag.String("keep-backup", "", "write a backup of the present format to testdata/backups under this `NAME`")

// piped runs the binary with pipes as its standard input and output.
func piped(input []byte, args ...string) (stdout []byte, stderr string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), readyLimit)
	defer cancel()
	var report strings.Builder
	command := exec.CommandContext(ctx, program, args...)
	command.Stdin, command.Stderr = bytes.NewReader(input), &report
	stdout, err = command.Output()
	return stdout, report.String(), err
}

// backUp returns a backup that the node has written to a pipe.
func (n *node) backUp(t testing.TB) []byte {
	t.Helper()
	backup, report, err := piped(nil, "backup", "--monitor", n.monitorAddress(), "--file", "-")
	if err != nil || !strings.Contains(report, "(100 %)") {
		t.Fatalf("backup on %s: %v\n%s", n.name, err, report)
	}
	return backup
}

// restore restores a file, a directory whose name ends with ".dir" or ".archive", or the input if the file is "-".
func (n *node) restore(t *testing.T, file string, input []byte) {
	t.Helper()
	source := "--file"
	if strings.HasSuffix(file, ".dir") {
		source = "--dir"
	} else if strings.HasSuffix(file, ".archive") {
		source = "--archive"
	}
	if _, report, err := piped(input, "restore", source, file, "--config", n.path("holdfast.toml")); err != nil || !strings.Contains(report, "(100 %)") {
		t.Fatalf("restore on %s: %v\n%s", n.name, err, report)
	}
}

func wantFailure(t *testing.T, text string, input []byte, args ...string) {
	t.Helper()
	if _, report, err := piped(input, args...); err == nil || !strings.Contains(report, text) {
		t.Errorf("holdfast %s: %v, want a failure with %q:\n%s", strings.Join(args, " "), err, text, report)
	}
}

func (c *cluster) configureAll(t *testing.T, include, stan string) *cluster {
	c.include, c.stan = include, stan
	for _, n := range c.nodes {
		n.configure(t, c)
	}
	return c
}

func (c *cluster) startFormed(t *testing.T) *node {
	t.Helper()
	for _, n := range c.nodes {
		n.start(t)
	}
	return c.waitFormed(t)
}

// One client writes each number to account A and then to account B. So at any one log index, A has
// as many messages as B, or one more. Each member's backup becomes a cluster of another shape.
func TestBackupUnderLoadIsConsistentAcrossAccounts(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	old := newCluster(t, 3).configureAll(t, accounts, "")
	leader := old.startFormed(t)
	config := jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}}
	clients := []*client{in(t, leader, "a"), in(t, leader, "b")}
	for _, c := range clients {
		eventually(t, readyLimit, "the account is not ready", func() error {
			_, err := c.js.CreateStream(c.ctx, config)
			return err
		})
	}
	payload := func(i uint64) string { return fmt.Sprint(i, strings.Repeat("x", int(i%7)*10_000)) }
	var acked atomic.Uint64
	load, ctx := startLoad(t, nil)
	load.done.Go(func() {
		for i := uint64(1); ctx.Err() == nil; i++ {
			for _, c := range clients {
				if _, err := c.insist("s", payload(i)); err != nil {
					t.Errorf("publish %d: %v", i, err)
					return
				}
			}
			acked.Store(i)
		}
	})
	eventually(t, readyLimit, "the load does not run", func() error {
		if acked.Load() < 50 {
			return fmt.Errorf("%d acknowledged", acked.Load())
		}
		return nil
	})
	follower, file := old.others(leader)[0], filepath.Join(t.TempDir(), "backup")
	beforeLeader := acked.Load()
	ofLeader := leader.backUp(t)
	beforeFollower := acked.Load()
	if e := runToEnd(t, nil, "backup", "-c", follower.path("holdfast.toml"), "--file", file); e.code != 0 {
		t.Fatalf("backup on a follower:\n%s", e.output)
	}
	load.finish()
	for _, n := range old.others(follower) {
		n.kill(t)
	}

	verify := func(t *testing.T, n *node, atLeast uint64) {
		var counts []int
		for _, account := range []string{"a", "b"} {
			c := in(t, n, account)
			var s jetstream.Stream
			eventually(t, readyLimit, "the stream is missing", func() (err error) {
				s, err = c.js.Stream(c.ctx, "S")
				return err
			})
			stored := c.readAll(s)
			for i := range uint64(len(stored)) {
				if stored[i+1] != payload(i+1) {
					t.Fatalf("message %d of account %s is wrong", i+1, account)
				}
			}
			check(t, "the next sequence", c.mustPublish("s", "new").Sequence, uint64(len(stored)+1))
			counts = append(counts, len(stored))
		}
		if a, b := counts[0], counts[1]; uint64(b) < atLeast || a != b && a != b+1 {
			t.Errorf("the accounts have %d and %d messages, and %d were acknowledged before the backup", a, b, atLeast)
		}
		status := n.mustStatus(t)
		check(t, "alarms and quarantined stores", len(status.Alarms)+len(n.storeFiles(t, true)), 0)
	}
	t.Run("the last of three members starts last", func(t *testing.T) {
		t.Parallel()
		c := newCluster(t, 3).configureAll(t, accounts, "")
		c.nodes[2].restore(t, file, nil)
		c.startFormed(t)
		verify(t, c.nodes[0], beforeFollower)
	})
	t.Run("both of two members from a pipe", func(t *testing.T) {
		t.Parallel()
		c := newCluster(t, 2)
		c.nodes[0].name, c.nodes[1].name = "east", "west"
		for _, n := range c.configureAll(t, accounts, "").nodes {
			n.restore(t, "-", ofLeader)
		}
		c.startFormed(t)
		verify(t, c.nodes[1], beforeLeader)
	})
	t.Run("a member without a majority keeps the older file", func(t *testing.T) {
		t.Parallel()
		kept := filepath.Join(t.TempDir(), "backup")
		must(t, os.WriteFile(kept, ofLeader, 0o600))
		wantFailure(t, "no leader has confirmed", nil, "backup", "--monitor", follower.monitorAddress(), "--file", kept)
		content, _ := os.ReadFile(kept)
		names, _ := os.ReadDir(filepath.Dir(kept))
		check(t, "only the older file is there", len(names) == 1 && bytes.Equal(content, ofLeader), true)
	})
}

// A backup holds what fillStore makes, and a NATS Streaming channel with a durable subscription that
// has acknowledged the first of two messages. The kept files are from every released format.
func TestBackupsOfEveryFormat(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	const streaming, dir = "\n[stan]\ncluster_id = \"test\"\n", "testdata/backups"
	nextMessage := func(t *testing.T, sc stan.Conn) *stan.Msg {
		got := make(chan *stan.Msg, 2)
		_, err := sc.QueueSubscribe("channel", "q", func(m *stan.Msg) { got <- m }, stan.DurableName("d"), stan.DeliverAllAvailable(),
			stan.SetManualAckMode(), stan.MaxInflight(1))
		must(t, err)
		select {
		case m := <-got:
			return m
		case <-time.After(callLimit):
			t.Fatal("the channel delivers nothing")
			return nil
		}
	}
	original := newCluster(t, 1).configureAll(t, "", streaming+archiveTable+"keep = \"2s\"\n")
	mqtt := original.listenForMQTT(t, "")
	source := original.startFormed(t)
	fillStore(newClient(t, source))
	fillDevices(t, mqtt[source])
	brief := newClient(t, source) // a kept archive is far older than this max_age
	_, err := brief.js.CreateStream(brief.ctx, jetstream.StreamConfig{Name: "BRIEF", Subjects: []string{"brief"}, MaxAge: 5 * time.Minute})
	must(t, err)
	brief.mustPublish("brief", "not expired")
	fresh := filepath.Join(t.TempDir(), "fresh-extensions-devices.backup")
	if *keepBackup != "" {
		fresh = filepath.Join(dir, *keepBackup+".backup")
	}
	source.backUpTo(t, fresh+".dir") // so that the second backup reuses a file
	fillExtensions(newClient(t, source), source)
	sc, err := stan.Connect("test", "before", stan.NatsURL(source.clientURL()), stan.ConnectWait(callLimit))
	must(t, err)
	must(t, sc.Publish("channel", []byte("one")))
	must(t, nextMessage(t, sc).Ack())
	must(t, sc.Publish("channel", []byte("two")))
	must(t, sc.Close())
	must(t, os.WriteFile(fresh, source.backUp(t), 0o644))
	source.backUpTo(t, fresh+".dir", "--keep", "1")
	source.stop(t)
	must(t, os.RemoveAll(fresh+".archive"))
	must(t, os.CopyFS(fresh+".archive", os.DirFS(source.path("archive"))))

	files, err := filepath.Glob(filepath.Join(dir, "*.backup*"))
	if err != nil || len(files) == 0 {
		t.Fatalf("no kept backups: %v", err)
	}
	files = append(files, fresh, fresh+".dir", fresh+".archive")
	for _, file := range append(files, asDeploySends(t, fresh)...) {
		t.Run(filepath.Base(file), func(t *testing.T) {
			if !strings.HasSuffix(file, ".archive.sent") { // its messages age from the sending on, so it must not wait for a turn
				t.Parallel()
			}
			c := newCluster(t, 1).configureAll(t, "", streaming)
			n := c.nodes[0]
			var mqtt string
			if hasDevices(filepath.Base(file)) {
				mqtt = c.listenForMQTT(t, "")[n]
			}
			n.restore(t, file, nil)
			if e := runToEnd(t, nil, "verify", "--store", n.store()); e.code != 0 {
				t.Fatalf("verify:\n%s", e.output)
			}
			c.startFormed(t)
			verifyStore(newClient(t, n))
			if hasExtensions(filepath.Base(file)) {
				verifyExtensions(newClient(t, n), n)
			}
			if hasDevices(filepath.Base(file)) {
				verifyDevices(t, mqtt)
			}
			if client := newClient(t, n); strings.Contains(filepath.Base(file), ".archive") {
				check(t, "the next sequence", client.mustPublish("brief", "an entry, which expires what is due").Sequence, 2)
				s, err := client.js.Stream(client.ctx, "BRIEF")
				must(t, err)
				check(t, "messages with a max_age", s.CachedInfo().State.Msgs, 2)
				check(t, "dates are those of the present", client.isPresent(s.CachedInfo().State.LastTime), true)
			}
			check(t, "the durable's next message", string(nextMessage(t, connectStreaming(t, n.connect(t), "after")).Data), "two")
		})
	}
}

// asDeploySends returns the files that `deploy --restore` streams to a machine for a backup, and for the directory and
// the archive beside it.
func asDeploySends(t *testing.T, backup string) (files []string) {
	scratch := t.TempDir()
	for suffix, prepare := range map[string]func(context.Context, io.Writer) (*offline.Prepared, error){
		"": func(ctx context.Context, _ io.Writer) (*offline.Prepared, error) {
			return offline.PrepareBackup(ctx, backup, "")
		},
		".dir":     offline.BackupDir{Path: backup + ".dir"}.Prepare,
		".archive": offline.Archive{Place: backup + ".archive"}.Prepare,
	} {
		file := filepath.Join(scratch, filepath.Base(backup)+suffix+".sent")
		must(t, os.WriteFile(file, sentFrom(t, prepare), 0o600))
		files = append(files, file)
	}
	return files
}

// sentFrom returns what `deploy --restore` streams to a machine for one source.
func sentFrom(t *testing.T, prepare func(context.Context, io.Writer) (*offline.Prepared, error)) []byte {
	t.Helper()
	prepared, err := prepare(t.Context(), io.Discard)
	must(t, err)
	check(t, "the data is recent", time.Since(prepared.Time) < time.Hour, true)
	var sent bytes.Buffer
	must(t, prepared.Write(t.Context(), io.Discard, &sent))
	must(t, prepared.Close())
	return sent.Bytes()
}

func TestRestoreRefusesAndLeavesNothingBehind(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	source := newCluster(t, 1).startFormed(t)
	client := newClient(t, source)
	client.create(jetstream.StreamConfig{})
	for range 6 {
		noise := make([]byte, 400<<10)
		rand.Read(noise)
		client.publish("a", string(noise))
	}
	backup := source.backUp(t)
	flipped := slices.Clone(backup)
	flipped[len(flipped)-1000] ^= 1

	n := newCluster(t, 1).nodes[0]
	file, configuration := n.path("backup"), n.path("holdfast.toml")
	for text, bad := range map[string][]byte{"truncated": backup[:len(backup)-1], "corrupt": flipped, "not a file of": []byte("name = 1\n")} {
		must(t, os.WriteFile(file, bad, 0o600))
		wantFailure(t, text, nil, "restore", "--check", "--file", file)
		wantFailure(t, text, nil, "restore", "--file", file, "-c", configuration)
		wantFailure(t, text, bad, "restore", "--file", "-", "-c", configuration)
		if _, err := os.Stat(n.store()); !os.IsNotExist(err) {
			t.Fatalf("%s: the store directory was left behind: %v", text, err)
		}
	}
	must(t, os.Mkdir(n.store(), 0o700))
	wantFailure(t, "corrupt", flipped, "restore", "--file", "-", "-c", configuration)
	if names, err := os.ReadDir(n.store()); err != nil || len(names) > 0 {
		t.Fatalf("the empty store directory has become %v, %v", names, err)
	}

	wantFailure(t, "never overwrites", backup, "restore", "--file", "-", "-c", source.path("holdfast.toml"))
	check(t, "the running node's next sequence", client.publish("a", "more").Sequence, 7)

	const nobody = 65534
	if os.Geteuid() == 0 {
		must(t, os.Chown(n.store(), nobody, nobody))
		e := runToEnd(t, &syscall.Credential{Uid: nobody, Gid: nobody}, "backup", "--monitor", source.monitorAddress(), "--file", "-")
		check(t, "another account is refused: "+e.output, e.code == exitFailed && strings.Contains(e.output, "only root"), true)
	}
	n.restore(t, "-", backup)
	wantFailure(t, "never overwrites", backup, "restore", "--file", "-", "-c", configuration)
	if info, err := os.Stat(n.storeFile(t)); os.Geteuid() == 0 && (err != nil || info.Sys().(*syscall.Stat_t).Uid != nobody) {
		t.Errorf("the store does not belong to the owner of its directory: %v", err)
	}
}
