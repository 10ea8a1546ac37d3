package integration

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"sort"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/internal/host/bitrot"
	"holdfast/test/servers"
	"holdfast/test/testdisk"
	"holdfast/test/tier"
	"holdfast/test/wait"
)

// oldMessages is a stream whose messages are below the checkpoint of every node.
type oldMessages struct {
	*cluster
	t           testing.TB
	count, size int
	stores      map[*node]string
}

const oldStream = "OLD"

func oldMarker(seq int) string { return fmt.Sprintf("<%04d>", seq) }

// payload has its marker twice, because a store may divide one.
func (o *oldMessages) payload(seq int) string {
	half := strings.Repeat("x", o.size/2)
	return half + oldMarker(seq) + oldMarker(seq) + half
}

// storeOldMessages fills a stream of a running cluster, adds the consumer "work", and stops all nodes.
func storeOldMessages(t testing.TB, c *cluster, count, size int) *oldMessages {
	o := &oldMessages{cluster: c, t: t, count: count, size: size, stores: map[*node]string{}}
	leader := c.waitFormed(t)
	client := newClient(t, leader)
	defer client.nc.Close()
	s := client.create(jetstream.StreamConfig{Name: oldStream, Subjects: []string{"old.>"}, AllowDirect: true})
	client.consumer(s, jetstream.ConsumerConfig{Durable: "work", MaxDeliver: 1})
	for seq := 1; seq <= count; seq++ {
		client.mustPublish(fmt.Sprint("old.", seq/10), o.payload(seq))
	}
	for _, n := range append(c.others(leader), leader) {
		o.wantDirect(n, count) // the node has applied all messages then
		o.stores[n] = n.mustStatus(t).Store
	}
	for _, n := range append(c.others(leader), leader) {
		n.stop(t)
	}
	return o
}

func (o *oldMessages) corrupt(n *node, seq int) {
	o.t.Helper()
	if places, err := bitrot.Flip(n.store(), oldMarker(seq)); err != nil || places == 0 {
		o.t.Fatalf("message %d is not in the store of %s: %v", seq, n.name, err)
	}
}

// corruptEach corrupts another message on each node.
func (o *oldMessages) corruptEach() {
	for i, n := range o.nodes {
		o.corrupt(n, (i+1)*o.count/4)
	}
}

func (o *oldMessages) start() *node {
	for _, n := range o.nodes {
		n.start(o.t)
	}
	return o.waitReady(o.t)
}

func (o *oldMessages) wantDirect(n *node, seq int) (took time.Duration) {
	o.t.Helper()
	nc := n.connect(o.t)
	defer nc.Close()
	began := time.Now()
	var m *nats.Msg
	var err error
	// On a slow machine, a repair can outlast the 4 s that a get waits. Any earlier failure counts.
	wait.Reached(readyLimit, func() bool {
		asked := time.Now()
		m, err = nc.Request("$JS.API.DIRECT.GET."+oldStream, fmt.Appendf(nil, `{"seq":%d}`, seq), callLimit)
		return !errors.Is(err, nats.ErrNoResponders) || time.Since(asked) < 4*time.Second
	})
	if err != nil || string(m.Data) != o.payload(seq) {
		o.t.Fatalf("%s does not return message %d: %v", n.name, seq, err)
	}
	return time.Since(began)
}

// wantDelivered expects the next messages of the consumer "work".
func (o *oldMessages) wantDelivered(n *node, first, last int) {
	o.t.Helper()
	client := newClient(o.t, n)
	defer client.nc.Close()
	consumer, err := client.js.Consumer(client.ctx, oldStream, "work")
	do(o.t, err)
	for i, m := range client.fetch(consumer, last-first+1) {
		if string(m.Data()) != o.payload(first+i) {
			o.t.Fatalf("got message %d, want message %d with its bytes", client.metadata(m).Sequence.Stream, first+i)
		}
	}
}

// repairStatus is the part of /status about corruption.
type repairStatus struct {
	servers.Status
	Losses struct {
		Streams []struct{ Sequences []struct{ First, Last int } }
	} `json:"declared_losses"`
}

// await waits for a status of a node, which must still have its store.
func (o *oldMessages) await(n *node, what string, reached func(*repairStatus) bool) (s *repairStatus) {
	o.t.Helper()
	eventually(o.t, readyLimit, n.name+": waiting for "+what, func() error {
		_, body, err := get(n.monitorURL("/status"))
		if s = new(repairStatus); err != nil || json.Unmarshal(body, s) != nil || !reached(s) {
			return fmt.Errorf("%v: %s", err, body)
		}
		return nil
	})
	check(o.t, "the store of "+n.name, s.Store, o.stores[n])
	return s
}

func hasRepaired(s *repairStatus) bool { return s.Repairs.Entries > 0 && s.Repairs.Waiting == 0 }
func hasNoAlarm(s *repairStatus) bool  { return len(s.Alarms) == 0 }
func hasLost(s *repairStatus) bool     { return len(s.Losses.Streams) > 0 && s.Repairs.Waiting == 0 }

// wantRepaired expects that the cluster serves all messages, and that these nodes repair their stores.
func (o *oldMessages) wantRepaired(t *testing.T, nodes ...*node) {
	t.Helper()
	o.wantDelivered(o.waitReady(t), 1, o.count)
	for _, n := range nodes {
		o.await(n, "a repair", func(s *repairStatus) bool { return hasRepaired(s) && hasNoAlarm(s) })
	}
	o.waitFormed(t)
	for _, n := range nodes {
		n.stop(t)
		wantWords(t, n.command(t, 0, "verify"), "no corruption found")
	}
}

func TestEveryMemberRepairsItsFlippedBit(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	o := storeOldMessages(t, startCluster(t, 3), 600, 200)
	o.corruptEach()
	wantWords(t, o.nodes[0].command(t, 1, "verify"), "(repairable)", "repairs them from the other members")
	leader := o.start()
	for i, n := range o.nodes {
		o.wantDirect(n, (i+1)*150)
	}
	eventually(t, readyLimit, "the status lacks repairs", func() error {
		if text := leader.run(t, 0, "status"); strings.Count(text, "since its start") != 3 {
			return fmt.Errorf("%s", text)
		}
		return nil
	})
	o.wantRepaired(t, o.nodes...)
}

// scrubOften is a setting for tests that corrupt the store of a running node.
const scrubOften = "scrub_interval = \"1s\"\n"

// No client asks the follower for the message, so only the scrub can find it.
func TestBitFlipsWhileRunning(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	o := storeOldMessages(t, startCluster(t, 3), 10, 200_000)
	for _, n := range o.nodes {
		n.settings = scrubOften
		n.configure(t, o.cluster)
	}
	n := o.others(o.start())[0]
	o.corrupt(n, 5)
	o.await(n, "a repair", hasRepaired)
	o.wantRepaired(t, n)
}

// The sector stays unreadable, so the repair has to use other blocks.
func TestUnreadableSectorIsRepaired(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	disk, c := diskForTests(t), newCluster(t, 3)
	c.storesIn(t, disk.Path())
	c.startAll(t)
	o, n := storeOldMessages(t, c, 10, 200_000), c.nodes[0]
	o.start()
	file := filepath.Join(n.name, strings.TrimSuffix(filepath.Base(n.storeFiles(t, false)[0]), ".db")+".seg")
	content, err := disk.Content(file)
	do(t, err)
	at := int64(bytes.Index(content, []byte(oldMarker(5))))
	disk.Fail(func(op testdisk.Operation) syscall.Errno {
		if op.Kind == "read" && op.Path == file && op.Offset <= at && at < op.Offset+op.Length {
			return syscall.EIO
		}
		return 0
	})
	do(t, disk.DropCache(file))
	o.wantDirect(n, 5)
	o.await(n, "a repair", hasRepaired)
	do(t, disk.DropCache(file))
	o.wantRepaired(t, n)
}

// The disk has no space for a second store.
func TestMemberWithAMostlyFullDiskRepairsInPlace(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	requireNamespaces(t)
	t.Parallel()
	o := storeOldMessages(t, startCluster(t, 3), 600, 64<<10)
	n := o.nodes[0]
	o.corrupt(n, 300)
	_, used := n.storeBytes(t)
	do(t, os.Rename(n.store(), n.store()+".before"), os.Mkdir(n.store(), 0o700))
	n.wrapper = []string{"unshare", "-r", "-m", "sh", "-c", fmt.Sprintf(
		`mount -t tmpfs -o size=%d none "$0" && cp -a "$0.before/." "$0" && exec setpriv --pdeathsig KILL "$@"`, used*100/60), n.store()}
	o.start()
	o.handTo(t, n, oldStream)
	o.wantDelivered(n, 1, 600)
	o.await(n, "a repair", hasRepaired)
	o.waitFormed(t)
}

func TestSingleNodeLosesOnlyTheCorruptMessage(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	o := storeOldMessages(t, startCluster(t, 1), 600, 10_000)
	n := o.nodes[0]
	o.corrupt(n, 309)
	o.start()
	o.wantDelivered(n, 1, 308)
	o.wantDelivered(n, 310, 600)
	n.kill(t)
	o.start()
	o.await(n, "the alarm", hasLost)
	wantWords(t, n.run(t, 0, "status"), `ALARM: corruption has destroyed 1 message (stream "OLD" of account $G: sequence 309,`)
	wantWords(t, n.run(t, 0, "losses"), "sequence 309", `"old.30" has only older messages left`)
	if text := n.run(t, 0, "status", "--json"); strings.Contains(text, "old.30") {
		t.Errorf("the status shows a subject: %s", text)
	}
	_, metrics, err := get(n.monitorURL("/metrics"))
	do(t, err)
	wantWords(t, string(metrics), "\nholdfast_destroyed_messages 1\n")
	if kept := contentBelow(t, filepath.Join(n.store(), "corrupt")); !strings.Contains(string(kept), oldMarker(309)[1:]) {
		t.Error("the corrupt bytes are not kept")
	}
	wantWords(t, n.run(t, 1, "losses", "--clear"), "not confirmed")
	wantWords(t, n.run(t, 0, "losses", "--clear", "--yes"), "the alarm is cleared")
	o.await(n, "the end of the alarm", hasNoAlarm)
	n.stop(t)
	n.command(t, 0, "verify")
}

func TestNothingIsGivenUpWhileTheLastGoodCopyIsAbsent(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	for _, end := range []string{"it returns", "the operator gives up"} {
		t.Run(end, func(t *testing.T) {
			t.Parallel()
			o := storeOldMessages(t, startCluster(t, 3), 40, 10_000)
			for _, n := range o.nodes[:2] {
				o.corrupt(n, 20)
				n.start(t)
			}
			n := o.others(o.waitReady(t))[0]
			o.wantDelivered(n, 1, 19)
			o.await(n, "the alarm", func(s *repairStatus) bool {
				return strings.Contains(strings.Join(s.Alarms, "\n"), "`holdfast losses --give-up n3` on "+n.name)
			})
			o.wantDirect(n, 21)
			wantWords(t, n.run(t, 1, "losses", "--give-up", "n2", "--yes"), "--give-up n3")
			wantWords(t, n.run(t, 0, "losses"), "no messages were declared lost")
			if end == "it returns" {
				o.nodes[2].start(t)
				o.wantDelivered(n, 20, 40)
			} else {
				wantWords(t, n.run(t, 0, "losses", "--give-up", "n3", "--yes"), "RISK: n3 may still have them")
				o.wantDelivered(n, 21, 40)
				o.nodes[2].start(t)
				o.await(o.nodes[2], "the alarm", hasLost)
				o.nodes[2].run(t, 0, "losses", "--clear", "--yes")
			}
			for _, n := range o.nodes {
				o.await(n, "the end of the alarms", hasNoAlarm)
			}
		})
	}
}

func TestMembersWithDifferentKeysRepairEachOther(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	c := newCluster(t, 3)
	for _, n := range c.nodes[:2] {
		n.useKeys(t, c, "key-"+n.name, "")
	}
	c.startAll(t)
	o := storeOldMessages(t, c, 60, 64<<10)
	seq := corruptEncrypted(t, c.nodes[0], 0)
	corruptEncrypted(t, c.nodes[1], seq)
	o.corrupt(c.nodes[2], seq) // so only a member with another key has this message
	o.start()
	o.wantRepaired(t, c.nodes...)
	if strings.Contains(string(contentBelow(t, c.nodes[0].store())), strings.Repeat("x", 64)) {
		t.Error("the repair has left plaintext in an encrypted store")
	}
}

// corruptEncrypted tries bits of a store until verify blames one message other than except, and returns its sequence.
func corruptEncrypted(t *testing.T, n *node, except int) (seq int) {
	file := strings.TrimSuffix(n.storeFiles(t, false)[0], ".db") + ".seg"
	content, err := os.ReadFile(file)
	do(t, err)
	blamed := regexp.MustCompile(`: 1 of \d+ messages cannot be read, first message (\d+).*repairable`)
	for at := 500_000; at < len(content); at += 200_000 {
		content[at] ^= 1
		do(t, os.WriteFile(file, content, 0o600))
		if match := blamed.FindStringSubmatch(runToEnd(t, nil, "verify", "--config", n.path("holdfast.toml")).output); match != nil {
			if seq, _ = strconv.Atoi(match[1]); seq != except {
				return seq
			}
		}
		content[at] ^= 1
	}
	t.Fatalf("no message was found in %s", file)
	return 0
}

func TestRepairsBesideThePreviousRelease(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	r := startPreviousRelease(t)
	o := storeOldMessages(t, r.cluster, 40, 10_000)
	for i, n := range o.nodes[:2] {
		n.program = ""
		o.corrupt(n, 10*(i+1))
	}
	o.start()
	o.wantRepaired(t, o.nodes[:2]...)

	// n1 goes back with its repaired store. Only members of the previous release can then repair n2.
	back, alone := o.nodes[0], o.nodes[1]
	back.program = r.previous
	back.start(t)
	o.waitReady(t)
	o.wantDirect(back, 10)
	o.corrupt(alone, 30)
	alone.start(t)
	o.await(alone, "a repair", func(s *repairStatus) bool { return s.Repairs.Entries >= 1 })
	o.waitFormed(t)
	check(t, "quarantined stores", len(alone.storeFiles(t, true)), 0)
	o.wantDirect(alone, 30)
	o.await(back, "no alarm", hasNoAlarm)
}

// Each message is corrupt on two of the three nodes.
func TestPowerCutsDuringRepairs(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	disk, c, stores := diskForTests(t), newCluster(t, 3), t.TempDir()
	c.storesIn(t, stores)
	c.startAll(t)
	o := storeOldMessages(t, c, 40, 10_000)
	for i, n := range c.nodes {
		for _, other := range c.others(n) {
			o.corrupt(other, 10*(i+1))
		}
	}
	do(t, disk.Load(stores))
	c.storesIn(t, disk.Path())
	began := disk.Length()
	o.start()
	for _, n := range c.nodes {
		o.await(n, "two repairs", func(s *repairStatus) bool { return s.Repairs.Entries >= 2 })
	}
	for _, n := range c.nodes {
		n.kill(t)
	}
	random := rand.New(rand.NewPCG(chosenSeed(t), 0))
	for _, moment := range repairMoments(t, o, disk, began) {
		cut, image := disk.Cut(), t.TempDir()
		cut.Advance(min(moment+random.IntN(4), disk.Length()))
		t.Logf("cutting the power after %d changes; %s", cut.At(), cut.Pending())
		do(t, cut.Lay(random, image))
		c.storesIn(t, image)
		o.wantDelivered(o.start(), 1, o.count)
		for _, n := range c.nodes {
			for i := range c.nodes {
				o.wantDirect(n, 10*(i+1))
			}
			o.await(n, "the end of its repairs", func(s *repairStatus) bool { return s.Repairs.Waiting == 0 && hasNoAlarm(s) })
		}
		for _, n := range c.nodes {
			n.kill(t)
		}
	}
}

// repairMoments returns, for each node, the change of the disk that first writes a repaired message.
func repairMoments(t *testing.T, o *oldMessages, disk *testdisk.Disk, began int) (moments []int) {
	for i, n := range o.nodes {
		name := filepath.Join(n.name, strings.TrimSuffix(filepath.Base(n.storeFiles(t, false)[0]), ".db"))
		marker := []byte(oldMarker(10 * ((i+1)%3 + 1)))
		moment := began + sort.Search(disk.Length()-began, func(changes int) bool {
			cut := disk.Cut()
			cut.Advance(began + changes)
			return bytes.Contains(cut.Read(name+".seg"), marker) || bytes.Contains(cut.Read(name+".db"), marker)
		})
		if moment == began || moment == disk.Length() {
			t.Fatalf("the record of the disk has no repair of %s", n.name)
		}
		moments = append(moments, moment)
	}
	return moments
}

// BenchmarkRepair is the time of a get that finds its message corrupt, on three members.
func BenchmarkRepair(b *testing.B) {
	o := storeOldMessages(b, startCluster(b, 3), b.N+1, 64<<10)
	leader := o.start()
	var sum, longest time.Duration
	for seq := 1; seq <= b.N; seq++ {
		o.corrupt(leader, seq)
		took := o.wantDirect(leader, seq)
		sum, longest = sum+took, max(longest, took)
		o.await(leader, "a repair", func(s *repairStatus) bool { return s.Repairs.Entries >= seq })
	}
	b.ReportMetric(float64(sum)/float64(b.N), "ns/op")
	b.ReportMetric(float64(longest.Milliseconds()), "max-ms")
}
