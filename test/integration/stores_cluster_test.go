package integration

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/tier"
)

// go test ./test/integration -run ClustersOfEveryFormat -keep-cluster NAME -keep-with BINARY
var (
	keepCluster = flag.String("keep-cluster", "", "write three stores and a backup directory to testdata/clusters/`NAME`")
	keepWith    = flag.String("keep-with", "", "the `BINARY` whose nodes write them; the default is the binary under test")
)

const (
	keptClusters    = "testdata/clusters"
	keptDefinitions = "\n[[stream]]\nname = \"DECLARED\"\nsubjects = [\"declared\"]\n[[stream.consumer]]\nname = \"worker\"\n"
	// The stream OLD has keptOld messages of keptOldBytes, and has lost the message keptLoss.
	keptOld, keptOldBytes, keptLoss = 12, 10_000, 5
	// The third member misses keptBacklog messages. They are enough to go straight into packs.
	keptBacklog = 1000
)

// A kept cluster has the state that a single node cannot have, or that needs a configuration: definitions,
// a declared loss, the identity of a mirror's origin, blocked keys, and packs above a checkpoint.
func TestClustersOfEveryFormat(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	if *keepCluster != "" {
		writeKeptCluster(t, filepath.Join(keptClusters, *keepCluster))
	}
	dirs, err := filepath.Glob(filepath.Join(keptClusters, "*"))
	if err != nil || len(dirs) == 0 {
		t.Fatalf("no kept clusters: %v", err)
	}
	for _, dir := range dirs {
		beforeAndAfterFinalizing(t, filepath.Base(dir)+" stores", func(t *testing.T, finalizes bool) {
			c := newKeptCluster(t, 3)
			for _, n := range c.nodes {
				unpackStore(t, filepath.Join(dir, n.name+".tar.gz"), n.store())
				n.command(t, 0, "verify")
			}
			for _, n := range c.nodes {
				n.start(t)
			}
			if finalizes {
				c.handTo(t, c.nodes[0], "DECLARED") // all members are connected to their leader
				finalizeAndRestart(t, c.nodes...)
			}
			c.handTo(t, c.nodes[2], "DECLARED")
			verifyKeptCluster(t, c.nodes[2])
			for _, n := range c.nodes {
				check(t, "quarantined stores of "+n.name, len(n.storeFiles(t, true)), 0)
			}
		})
		t.Run(filepath.Base(dir)+" backup", func(t *testing.T) {
			t.Parallel()
			c := newKeptCluster(t, 1)
			c.nodes[0].restore(t, filepath.Join(dir, "backup.dir"), nil)
			c.nodes[0].start(t)
			verifyKeptCluster(t, c.waitReady(t))
		})
	}
}

func newKeptCluster(t *testing.T, size int) *cluster {
	c := newCluster(t, size)
	c.name = "kept"
	return c.configureAll(t, "", keptDefinitions)
}

func backlogPayload(seq uint64) string { return fmt.Sprint(seq, strings.Repeat("b", 1000)) }

func writeKeptCluster(t *testing.T, dir string) {
	c := newKeptCluster(t, 3)
	for _, n := range c.nodes {
		n.program = *keepWith
	}
	c.startFormed(t)
	old := storeOldMessages(t, c, keptOld, keptOldBytes)
	for _, n := range c.nodes {
		old.corrupt(n, keptLoss)
	}
	old.start()
	for _, n := range c.nodes {
		old.await(n, "a declared loss", hasLost)
	}
	first, late := c.nodes[0], c.nodes[2]
	client := newClient(t, first)
	fillKeys(client, c.waitReady(t))

	// The client's change stays only if the cluster remembers that it has applied the definition.
	declared, err := client.js.Stream(client.ctx, "DECLARED")
	must(t, err)
	drifted := declared.CachedInfo().Config
	drifted.Description = "drifted"
	_, err = client.js.UpdateStream(client.ctx, drifted)
	must(t, err)

	// The mirror stays stopped only if it remembers the identity of its first origin.
	origin := jetstream.StreamConfig{Name: "ORIGIN", Subjects: []string{"origin"}, Retention: jetstream.InterestPolicy}
	client.consumer(client.create(origin), jetstream.ConsumerConfig{Durable: "keeps"})
	client.create(jetstream.StreamConfig{Name: "MIRROR", Subjects: []string{}, Mirror: &jetstream.StreamSource{Name: "ORIGIN"}})
	client.mustPublish("origin", "first")
	client.awaitInfo("MIRROR", `"messages":1,`)
	must(t, client.js.DeleteStream(client.ctx, "ORIGIN"))
	client.consumer(client.create(origin), jetstream.ConsumerConfig{Durable: "keeps"})
	client.mustPublish("origin", "second")
	client.mustPublish("origin", "third")

	must(t, os.MkdirAll(dir, 0o755))
	backups := filepath.Join(dir, "backup.dir")
	backUp := func(n *node, flags ...string) {
		words := append([]string{"backup", "--monitor", n.monitorAddress(), "--dir", backups}, flags...)
		must(t, n.runOwnProgram(words...))
	}
	backUp(first)
	late.stop(t)
	c.waitReady(t)
	for seq := uint64(1); seq <= keptBacklog; seq++ {
		client.mustPublish("declared", backlogPayload(seq))
	}
	commit := c.waitReady(t).freshStatus(t).Commit
	late.start(t)
	old.await(late, "the backlog", func(s *repairStatus) bool { return s.Applied >= commit })
	for _, n := range c.nodes {
		n.kill(t)
	}
	for _, n := range c.nodes {
		packStore(t, n.store(), filepath.Join(dir, n.name+".tar.gz"))
	}
	// A backup writes a checkpoint, so it comes after the stores were kept.
	old.start()
	backUp(late, "--keep", "1")
}

// runOwnProgram runs a command of the binary that the node runs.
func (n *node) runOwnProgram(words ...string) error {
	if out, err := exec.Command(cmp.Or(n.program, program), words...).CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

// verifyKeptCluster reads everything from the leader.
func verifyKeptCluster(t *testing.T, leader *node) {
	client := newClient(t, leader)
	declared, err := client.js.Stream(client.ctx, "DECLARED")
	must(t, err)
	check(t, "the description of the declared stream", declared.CachedInfo().Config.Description, "drifted")
	_, err = declared.Consumer(client.ctx, "worker")
	must(t, err)
	backlog := client.readAll(declared)
	check(t, "the messages of the backlog", len(backlog), keptBacklog)
	for seq, payload := range backlog {
		check(t, "a message of the backlog", payload, backlogPayload(seq))
	}

	wantWords(t, leader.run(t, 0, "losses"), "destroyed 1 message", fmt.Sprintf("%q of account $G: sequence %d\n", oldStream, keptLoss))
	old := &oldMessages{t: t, size: keptOldBytes}
	for seq := 1; seq <= keptOld; seq++ {
		if seq != keptLoss {
			old.wantDirect(leader, seq)
		}
	}

	client.awaitInfo("MIRROR", "the origin was recreated")
	client.awaitInfo("MIRROR", `"messages":1,`)
	verifyKeys(client)
}
