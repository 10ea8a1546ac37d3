package integration

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/testdisk"
	"holdfast/test/tier"
)

var powerFor = flag.Duration("power", 0, "how long TestPowerCuts goes on; 0: a short run")

// diskForTests mounts a disk that records what is done to it, and can fail. There
// is nothing else to do these tests with; `make test-all` says so at its end.
func diskForTests(t *testing.T) *testdisk.Disk {
	t.Helper()
	requireHoldfast(t)
	d := testdisk.New()
	m, err := d.Mount()
	if err != nil {
		t.Skipf("NOT TESTED on this machine: %v", err)
	}
	t.Cleanup(func() {
		if err := m.Unmount(); err != nil {
			t.Error(err)
		}
	})
	return d
}

// storesIn puts the store of each node into a folder below that one.
func (c *cluster) storesIn(t *testing.T, folder string) {
	t.Helper()
	for _, n := range c.nodes {
		n.elsewhere = filepath.Join(folder, n.name)
		n.configure(t, c)
	}
}

// promises are what publishers were told, and when: after so many changes of the
// disk that all nodes share.
type promises struct {
	mu   sync.Mutex
	made []promise
}

type promise struct {
	moment   int
	sequence uint64
	payload  string
}

// publish goes on until the context ends.
func (p *promises) publish(ctx context.Context, js jetstream.JetStream, subject string, disk *testdisk.Disk) {
	name := randomWord()
	for i := 0; ctx.Err() == nil; i++ {
		payload := fmt.Sprintf("%s-%d-%0*d", name, i, 1+i*i%3000, 0)
		call, cancel := context.WithTimeout(context.Background(), callLimit)
		ack, err := js.Publish(call, subject, []byte(payload))
		cancel()
		if err != nil {
			continue
		}
		p.mu.Lock()
		p.made = append(p.made, promise{disk.Length(), ack.Sequence, payload})
		p.mu.Unlock()
	}
}

func (p *promises) count() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.made)
}

// TestPowerCuts cuts the power of all nodes at once, at random moments under load:
// of one node, and of three of which one loses its store meanwhile and gets a copy.
// They start with what the cut left, and have everything that was acknowledged.
func TestPowerCuts(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	for _, nodes := range [][2]int{{1, 0}, {1, 1}, {3, 0}, {3, 2}} {
		size, encrypted := nodes[0], nodes[1]
		t.Run(fmt.Sprintf("%d nodes, %d with a key", size, encrypted), func(t *testing.T) {
			t.Parallel()
			began, cuts := time.Now(), 0
			for more := true; more && !t.Failed(); more = time.Since(began) < *powerFor {
				t.Run("load", func(t *testing.T) { cuts += cutUnderLoad(t, size, encrypted) })
			}
			t.Logf("%d power cuts of %d nodes", cuts, size)
		})
	}
}

// cutsPerLoad is how often the power of one run is cut.
const cutsPerLoad = 4

// cutUnderLoad runs a cluster of which so many nodes have a key.
func cutUnderLoad(t *testing.T, size, encrypted int) (cuts int) {
	disk := diskForTests(t)
	c := newCluster(t, size)
	c.storesIn(t, disk.Path())
	for i, n := range c.nodes {
		if i < encrypted {
			n.useKeys(t, c, "key-"+n.name, "")
		}
		n.start(t)
	}
	leader := c.waitReady(t)
	client := newClient(t, leader)
	client.create(jetstream.StreamConfig{Replicas: size})
	began := disk.Length()
	p := &promises{}
	ctx, cancel := context.WithCancel(t.Context())
	var publishers sync.WaitGroup
	for range 4 {
		publishers.Go(func() { p.publish(ctx, client.js, client.subject("a"), disk) })
	}
	defer publishers.Wait()
	defer cancel()
	stored := func(count int) {
		eventually(t, readyLimit, "nothing is acknowledged", func() error {
			if got := p.count(); got < count {
				return fmt.Errorf("%d of %d messages", got, count)
			}
			return nil
		})
	}
	stored(150)
	var w wipe
	if size > 1 {
		w = wipeOnDisk(t, c.others(leader)[0], disk)
		w.of.start(t)
		waitVoter(t, c, w.of)
		stored(p.count() + 100)
	}
	cancel()
	publishers.Wait()
	for _, n := range c.nodes {
		n.kill(t)
	}
	random := rand.New(rand.NewPCG(chosenSeed(t), uint64(size<<8|encrypted)))
	moments := make([]int, cutsPerLoad)
	for i := range moments {
		moments[i] = began + random.IntN(disk.Length()-began+1)
	}
	if w.of != nil {
		moments[0] = w.began + 1 + random.IntN(w.synced-w.began-1)
	}
	slices.Sort(moments)
	cut := disk.Cut()
	for _, moment := range moments {
		cut.Advance(moment)
		p.afterCut(t, c, client, cut, random, w.under(cut))
		if cuts++; t.Failed() {
			t.Logf("the power was cut after %d changes of %d (a store was being removed from %d to %d); %s",
				moment, disk.Length(), w.began, w.synced, cut.Pending())
			return cuts
		}
	}
	return cuts
}

// wipe is the removal of a node's store, from one change of the disk to another.
type wipe struct {
	of            *node
	began, synced int
}

func wipeOnDisk(t *testing.T, n *node, disk *testdisk.Disk) wipe {
	t.Helper()
	n.kill(t)
	w := wipe{of: n, began: disk.Length()}
	n.wipe(t)
	parent, err := os.Open(filepath.Dir(n.store()))
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(parent.Sync(), parent.Close()); err != nil {
		t.Fatal(err)
	}
	w.synced = disk.Length()
	return w
}

// under is the node of whose store a cut may have left a part, because the power
// went while it was being removed; nil: there is none.
func (w *wipe) under(cut *testdisk.Cut) *node {
	if w.of == nil || cut.At() <= w.began || cut.At() >= w.synced {
		return nil
	}
	return w.of
}

// afterCut starts the nodes with what a cut leaves and holds them to their promises.
// Only the node that was being wiped, if there is one, may find its store damaged.
func (p *promises) afterCut(t *testing.T, c *cluster, client *client, cut *testdisk.Cut, random *rand.Rand, wiped *node) {
	t.Helper()
	image, err := os.MkdirTemp(t.TempDir(), "image")
	if err != nil {
		t.Fatal(err)
	}
	if err := cut.Lay(random, image); err != nil {
		t.Fatal(err)
	}
	c.storesIn(t, image)
	said := map[*node]int{}
	for _, n := range c.nodes {
		said[n] = n.logSize(t)
		n.start(t)
	}
	leader := c.waitReady(t)
	through := newClient(t, leader)
	stored := map[uint64]string{}
	s, err := through.js.Stream(through.ctx, client.stream)
	if err == nil {
		stored = through.readAll(s)
	} else if !errors.Is(err, jetstream.ErrStreamNotFound) {
		t.Fatal(err)
	}
	lost := 0
	for _, told := range p.made {
		if told.moment <= cut.At() && stored[told.sequence] != told.payload {
			if lost++; lost < 4 {
				t.Errorf("message %d is %.60q, %.60q was acknowledged", told.sequence, stored[told.sequence], told.payload)
			}
		}
	}
	if lost > 0 {
		t.Errorf("%d acknowledged messages are lost", lost)
	}
	for _, n := range c.nodes {
		n.kill(t)
		if log := n.logSince(t, said[n]); n != wiped && strings.Contains(log, "is corrupt") {
			t.Errorf("%s: a store is damaged by a power cut:\n%s", n.name, log)
		}
	}
	if err := os.RemoveAll(image); err != nil {
		t.Error(err)
	}
}
