package integration

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers/mqttclient"
	"holdfast/test/tier"
)

var allMemoryTests = flag.Bool("memory", false, "run the tests under a memory limit with all their loads")

// memoryLimit is the least memory that the documentation asks for.
const memoryLimit = 512 << 20

const onDisk, inMemory = "/var/tmp", "/dev/shm"

type limitedCluster struct {
	*cluster
	groups []memoryGroup // of the last members
}

// newLimitedCluster prepares members with their stores below a directory. The last so many of
// them have a memoryGroup each.
func newLimitedCluster(t *testing.T, size, limited int, stores string) limitedCluster {
	t.Helper()
	requireHoldfast(t)
	directory, err := os.MkdirTemp(stores, "holdfast-memory-")
	if err != nil {
		t.Skipf("needs %s: %v", stores, err)
	}
	t.Cleanup(func() { os.RemoveAll(directory) })
	groups := make([]memoryGroup, limited)
	for i := range groups {
		groups[i] = newMemoryGroup(t, fmt.Sprintf("%s/n%d", directory, size-limited+i+1))
	}
	c := newCluster(t, size)
	for i, n := range c.nodes {
		n.elsewhere = directory + "/" + n.name
		n.configure(t, c)
		if i >= size-limited {
			n.wrapper = groups[i-size+limited].wrapper()
		}
	}
	return limitedCluster{c, groups}
}

func (c *cluster) startAll(t *testing.T) *node {
	t.Helper()
	for _, n := range c.nodes {
		n.start(t)
	}
	return c.waitReady(t)
}

// requireAllLoads skips a load for which the long tier has no time. Each test keeps at least one other load.
func requireAllLoads(t *testing.T) {
	t.Helper()
	if !*allMemoryTests {
		t.Skip("run by make test-memory")
	}
}

// flood sends requests with many of them in flight, and counts the responses.
type flood struct {
	c              *client
	window         int
	unanswered     int // messages without a reply subject before each request
	sent           int
	taken, refused int // refused: for lack of resources
}

// until sends the requests that next makes until done returns true.
func (f *flood) until(done func() bool, next func(i int) *nats.Msg) {
	t := f.c.t
	t.Helper()
	responses := make(chan *nats.Msg, 4*f.window)
	inbox := nats.NewInbox()
	subscription, err := f.c.nc.ChanSubscribe(inbox, responses)
	if err != nil {
		t.Fatal(err)
	}
	defer subscription.Unsubscribe()
	for inFlight := 0; !done() || inFlight > 0; {
		for ; !done() && inFlight < f.window; inFlight, f.sent = inFlight+1, f.sent+1 {
			for range f.unanswered {
				if err := f.c.nc.PublishMsg(next(f.sent)); err != nil {
					t.Fatal(err)
				}
				f.sent++
			}
			m := next(f.sent)
			m.Reply = inbox
			if err := f.c.nc.PublishMsg(m); err != nil {
				t.Fatal(err)
			}
		}
		select {
		case m := <-responses:
			inFlight--
			f.count(m)
		case <-time.After(3 * callLimit):
			t.Fatalf("%d of %d requests got no response; %d were taken", inFlight, f.sent, f.taken)
		}
	}
}

func (f *flood) count(m *nats.Msg) {
	var response struct{ Error *server.ApiError }
	if json.Unmarshal(m.Data, &response) != nil { // no leader at the moment
		return
	}
	switch {
	case response.Error == nil:
		f.taken++
	case server.IsNatsErr(response.Error, server.JSInsufficientResourcesErr, server.JSMemoryResourcesExceededErr):
		f.refused++
	case !server.IsNatsErr(response.Error, server.JSStreamTooManyRequests, server.JSClusterNotAvailErr):
		f.c.t.Fatalf("request refused: %v", response.Error)
	}
}

// overload sends requests until they are refused, and goes on until it has sent so many times as
// many as were taken. In that second part so many messages for each request ask for no response.
func (f *flood) overload(times, unanswered int, next func(i int) *nats.Msg) {
	f.c.t.Helper()
	f.until(func() bool { return f.refused > f.window }, next)
	f.window, f.unanswered = f.window/(1+unanswered), unanswered
	f.until(func() bool { return f.sent >= times*f.taken }, next)
	f.c.t.Logf("%d sent, %d taken", f.sent, f.taken)
}

// keys makes messages with subjects of that length, each another one and no two alike for long.
func keys(c *client, length int) func(int) *nats.Msg {
	return func(i int) *nats.Msg {
		key := fmt.Sprintf("%s.%08x", c.root, uint32(i)*2654435761)
		return &nats.Msg{Subject: key + strings.Repeat("k", length-len(key)), Data: []byte("v")}
	}
}

func messageIDs(c *client) func(int) *nats.Msg {
	return func(i int) *nats.Msg {
		return &nats.Msg{Subject: c.subject("a"), Header: nats.Header{jetstream.MsgIDHeader: {fmt.Sprintf("%022d", i)}}}
	}
}

// showsShortage waits until status, metrics and log of a node say that a member lacks memory.
func (n *node) showsShortage(t *testing.T) {
	t.Helper()
	eventually(t, readyLimit, n.name+" does not show the shortage", func() error {
		for page, want := range map[string]string{"/status": `"memory_shortage"`, "/metrics": "holdfast_no_memory 1"} {
			if _, body, err := get(n.monitorURL(page)); !strings.Contains(string(body), want) {
				return fmt.Errorf("%s lacks %s (%v)", page, want, err)
			}
		}
		if _, body, err := get(n.monitorURL("/status")); !strings.Contains(string(body), `"likely_cause"`) {
			return fmt.Errorf("the alarm names no holder (%v)", err)
		}
		if !strings.Contains(n.lastLines(1000), "not enough memory") {
			return errors.New("the log does not say so")
		}
		return nil
	})
}

func (n *node) showsRefusedConsumers(t *testing.T) {
	t.Helper()
	eventually(t, readyLimit, n.name+" does not show that it refuses consumers", func() error {
		const want = "new consumers are refused"
		if _, body, err := get(n.monitorURL("/status")); !strings.Contains(string(body), want) {
			return fmt.Errorf("/status lacks %q (%v)", want, err)
		}
		return nil
	})
}

// restartsAndHeals kills all members and starts them again, and then wipes the last one.
func (c *cluster) restartsAndHeals(t *testing.T) (healed *node) {
	t.Helper()
	for _, n := range c.nodes {
		n.kill(t)
	}
	c.startAll(t)
	last := c.nodes[len(c.nodes)-1]
	last.kill(t)
	last.wipe(t)
	last.start(t)
	c.waitReady(t)
	return last
}

// deletesAndPublishes deletes the test's stream, and expects that a new one takes messages.
func (c *client) deletesAndPublishes() {
	c.t.Helper()
	eventually(c.t, readyLimit, "the stream cannot be deleted", func() error {
		if err := c.js.DeleteStream(c.ctx, c.stream); !errors.Is(err, jetstream.ErrStreamNotFound) {
			return err
		}
		return nil
	})
	eventually(c.t, readyLimit, "nothing is taken after the delete", func() error {
		_, err := c.js.CreateStream(c.ctx, jetstream.StreamConfig{Name: c.stream, Subjects: []string{c.subject(">")}})
		if err == nil {
			_, err = c.js.Publish(c.ctx, c.subject("again"), nil)
		}
		return err
	})
}

// TestANodeRefusesWhatDoesNotFitIntoMemory is the short form of the next test. It sends a little
// more than a node without admission survives.
func TestANodeRefusesWhatDoesNotFitIntoMemory(t *testing.T) {
	tier.Long(t)
	cluster := newLimitedCluster(t, 1, 1, onDisk)
	n := cluster.startAll(t)
	c := newClient(t, n)
	s := c.create(jetstream.StreamConfig{})
	f := flood{c: c, window: 4000}
	f.overload(6, 99, keys(c, 1000))
	n.showsShortage(t)
	n.kill(t)
	cluster.startAll(t)
	if stored := c.info(s).State.Msgs; stored < uint64(f.taken) || stored > uint64(f.sent/2) {
		t.Errorf("%d messages after a crash; %d of %d were acknowledged", stored, f.taken, f.sent)
	}
	cluster.groups[0].setLimit(t, 2*memoryLimit)
	eventually(t, readyLimit, "a higher limit has no effect", func() error {
		_, err := c.js.Publish(c.ctx, c.subject("more"), nil)
		return err
	})
	cluster.groups[0].setLimit(t, memoryLimit)
	c.deletesAndPublishes()
}

// TestTenTimesTheLoadThatFitsIntoMemory: no member is killed, all of them restart, a wiped one
// heals, no acknowledged message is lost, and the stream can be read and deleted.
func TestTenTimesTheLoadThatFitsIntoMemory(t *testing.T) {
	tier.Long(t)
	keysOf := func(length int) func(*client) func(int) *nats.Msg {
		return func(c *client) func(int) *nats.Msg { return keys(c, length) }
	}
	for _, test := range []struct {
		name    string
		limited int
		stores  string
		load    func(*client) func(int) *nats.Msg
	}{
		{"long keys", 3, onDisk, keysOf(1000)},
		{"short keys", 3, onDisk, keysOf(28)},
		{"message IDs", 3, onDisk, messageIDs},
		{"one small member", 1, onDisk, keysOf(1000)},
		{"RAM disks", 3, inMemory, func(c *client) func(int) *nats.Msg {
			return func(int) *nats.Msg { return &nats.Msg{Subject: c.subject("a"), Data: make([]byte, 4096)} }
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			if test.name != "long keys" {
				requireAllLoads(t)
			}
			cluster := newLimitedCluster(t, 3, test.limited, test.stores)
			leader := cluster.startAll(t)
			c := withConnection(t, connectAll(t, leader, cluster.others(leader)[0]))
			s := c.create(jetstream.StreamConfig{Duplicates: time.Hour})
			f := flood{c: c, window: 4000}
			f.overload(10, 99, test.load(c))
			for _, n := range cluster.nodes {
				n.showsShortage(t)
			}
			cluster.restartsAndHeals(t).showsShortage(t)
			eventually(t, readyLimit, "the last acknowledged message cannot be read", func() error {
				_, err := s.GetMsg(c.ctx, uint64(f.taken))
				return err
			})
			c.deletesAndPublishes()
		})
	}
}

// The only device has a clean session and stays connected, so no connect makes the leader log its limits.
func TestTheLimitOfRetainedTopicsFollowsARAMDisk(t *testing.T) {
	tier.Long(t)
	cluster := newLimitedCluster(t, 1, 1, inMemory)
	n := cluster.nodes[0]
	address := cluster.listenForMQTT(t, "")[n]
	c := newClient(t, cluster.startAll(t))
	device := mqttclient.Connect(t, address, mqttclient.Options{Version: packet.V5, ID: "device"})
	publishAll(t, device, 3000, func(i int) *packet.Packet { return mqttclient.Retained(1, fmt.Sprint("state/", i), "on") })
	const warning = "refuses new retained topics"
	n.freshStatus(t)
	n.wantStatusText(t, warning, false)

	s := c.create(jetstream.StreamConfig{})
	f := flood{c: c, window: 1000}
	f.until(func() bool { return f.refused > 0 }, func(int) *nats.Msg { return &nats.Msg{Subject: c.subject("a"), Data: make([]byte, 4096)} })
	n.wantStatusText(t, "other data on a RAM disk has lowered this limit", true)
	check(t, "a new topic is refused", device.Publish(mqttclient.Retained(1, "state/new", "on")) != nil, true)

	do(t, s.Purge(c.ctx))
	n.wantStatusText(t, warning, false)
	device.Retains("state/new", "on")
}

// TestTenTimesTheStreamsAndConsumersThatFitIntoMemory also calibrates what the front end and the
// NATS server keep for them, which the state machine's benchmark does not see.
func TestTenTimesTheStreamsAndConsumersThatFitIntoMemory(t *testing.T) {
	tier.Long(t)
	for name, request := range map[string]func(c *client, i int) (subject, body string){
		"streams": func(_ *client, i int) (string, string) {
			return fmt.Sprintf("STREAM.CREATE.S%d", i), fmt.Sprintf(`{"name":"S%d","subjects":["s%[1]d.a.>"]}`, i)
		},
		"consumers": func(c *client, i int) (string, string) {
			return fmt.Sprintf("CONSUMER.CREATE.%s.c%d", c.stream, i),
				fmt.Sprintf(`{"stream_name":%q,"config":{"durable_name":"c%d","ack_policy":"explicit","filter_subject":"%s.%[2]d"}}`, c.stream, i, c.root)
		},
	} {
		t.Run(name, func(t *testing.T) {
			if name == "consumers" {
				requireAllLoads(t)
			}
			cluster := newLimitedCluster(t, 3, 3, onDisk)
			c := newClient(t, cluster.startAll(t))
			c.create(jetstream.StreamConfig{MaxConsumers: 1 << 20})
			f := flood{c: c, window: 256}
			f.overload(10, 0, func(i int) *nats.Msg {
				subject, body := request(c, i)
				return &nats.Msg{Subject: "$JS.API." + subject, Data: []byte(body)}
			})
			healed := cluster.restartsAndHeals(t)
			if name == "consumers" { // they are refused before the budget is full
				healed.showsRefusedConsumers(t)
			} else {
				healed.showsShortage(t)
			}
		})
	}
}

// TestAFullNodeTakesOverwritesAndIsDrained: with the memory full, large overwrites fill the
// buffers, consumers that never acknowledge use up the reserve, and another one drains its stream.
func TestAFullNodeTakesOverwritesAndIsDrained(t *testing.T) {
	tier.Long(t)
	cluster := newLimitedCluster(t, 3, 3, onDisk)
	leader := cluster.startAll(t)
	c, values := newClient(t, leader), newClient(t, leader)
	s := c.create(jetstream.StreamConfig{Retention: jetstream.InterestPolicy})
	values.create(jetstream.StreamConfig{MaxMsgsPerSubject: 1})
	values.publish("key", "first")
	consumers := make([]jetstream.Consumer, 20)
	for i := range consumers {
		var err error
		if consumers[i], err = s.CreateConsumer(c.ctx, jetstream.ConsumerConfig{Durable: fmt.Sprint("c", i), MaxAckPending: -1, AckWait: time.Hour}); err != nil {
			t.Fatal(err)
		}
	}
	f := flood{c: c, window: 4000}
	f.until(func() bool { return f.refused > 10_000 }, keys(c, 1000))

	overwrites, large := flood{c: values, window: 2000}, make([]byte, 128<<10)
	overwrites.until(func() bool { return overwrites.sent == 8000 }, func(int) *nats.Msg { return &nats.Msg{Subject: values.subject("key"), Data: large} })
	if overwrites.refused > 0 || overwrites.taken == 0 {
		t.Errorf("%d overwrites were taken and %d refused", overwrites.taken, overwrites.refused)
	}

	fetch := func(consumer jetstream.Consumer, each func(jetstream.Msg) error) (count int) {
		batch, err := consumer.Fetch(1000, jetstream.FetchMaxWait(time.Second))
		if err != nil {
			t.Fatal(err)
		}
		for m := range batch.Messages() {
			if count++; each(m) != nil {
				t.Fatal("cannot acknowledge")
			}
		}
		return count
	}
	pending := 0
	for _, consumer := range consumers[1:] {
		for got := 1; got > 0; pending += got {
			got = fetch(consumer, func(jetstream.Msg) error { return nil })
		}
	}
	if all := f.taken * len(consumers[1:]); pending > all/2 {
		t.Errorf("%d of %d deliveries are pending", pending, all)
	}
	eventually(t, 2*readyLimit, "the consumer cannot drain the stream", func() error {
		fetch(consumers[0], jetstream.Msg.Ack)
		if info, err := consumers[0].Info(c.ctx); err != nil || info.NumPending > 0 {
			return fmt.Errorf("%+v, %v", info, err)
		}
		return nil
	})
	for i := range consumers[1:] {
		if err := s.DeleteConsumer(c.ctx, fmt.Sprint("c", i+1)); err != nil {
			t.Fatal(err)
		}
	}
	eventually(t, readyLimit, "nothing is taken after the stream was drained", func() error {
		_, err := c.js.Publish(c.ctx, c.subject("again"), nil)
		return err
	})
}

// TestTheLargestCheckpointFitsIntoMemory replaces keys all over a full stream, so that one
// checkpoint has every page of names.
func TestTheLargestCheckpointFitsIntoMemory(t *testing.T) {
	tier.Long(t)
	cluster := newLimitedCluster(t, 1, 1, onDisk)
	c := newClient(t, cluster.startAll(t))
	c.create(jetstream.StreamConfig{})
	f := flood{c: c, window: 4000}
	f.until(func() bool { return f.refused > 0 }, keys(c, 1000))
	random := rand.New(rand.NewPCG(chosenSeed(t), 0))
	// Refusals end only when the memory of about 1,600 keys is free. So no key is purged twice.
	const rounds, keysPerRound = 5, 4000
	for purged := range slices.Chunk(random.Perm(f.taken)[:rounds*keysPerRound], keysPerRound) {
		deletes := flood{c: c, window: 256}
		deletes.until(func() bool { return deletes.sent == len(purged) }, func(i int) *nats.Msg {
			return &nats.Msg{Subject: "$JS.API.STREAM.PURGE." + c.stream, Data: fmt.Appendf(nil, `{"filter":%q}`, keys(c, 1000)(purged[i]).Subject)}
		})
		before, deadline := f.taken, time.Now().Add(readyLimit)
		f.refused = 0
		f.until(func() bool { return f.refused > 0 && f.taken > before || time.Now().After(deadline) }, keys(c, 1000))
		if f.taken == before {
			t.Fatalf("no key is taken after %d were purged", deletes.taken)
		}
	}
	cluster.nodes[0].stop(t) // with a checkpoint
	cluster.startAll(t)
	c.deletesAndPublishes()
}

// TestAStoreThatWasFilledWithoutALimit is far beyond its budget, as one that an earlier release
// has filled. It starts, and its stream can be deleted.
func TestAStoreThatWasFilledWithoutALimit(t *testing.T) {
	tier.Long(t)
	for length, count := range map[int]int{28: 3_000_000, 1000: 356_000} {
		t.Run(fmt.Sprint(length), func(t *testing.T) {
			if length == 28 {
				requireAllLoads(t)
			}
			cluster := newLimitedCluster(t, 1, 1, onDisk)
			n := cluster.nodes[0]
			limited := n.wrapper
			n.wrapper = nil
			c := newClient(t, cluster.startAll(t))
			c.create(jetstream.StreamConfig{})
			f := flood{c: c, window: 4000}
			if f.until(func() bool { return f.sent == count }, keys(c, length)); f.refused > 0 {
				t.Skip("this machine has too little memory to fill the store")
			}
			n.kill(t)
			n.wrapper = limited
			cluster.startAll(t)
			n.showsShortage(t)
			c.deletesAndPublishes()
		})
	}
}
