package main

import (
	"context"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/internal/benchmark"
	"holdfast/test/internal/benchmark/must"
	"holdfast/test/servers"
)

// load is one measurement. The package comment describes each.
type load struct {
	name, title string
	run         func(*turn)
	suits       func(*turn) bool
}

// The loads that queue much work would take minutes with delayed syncs.
func everySystem(t *turn) bool { return t.disks.syncTime == 0 }
func storing(t *turn) bool     { return everySystem(t) && t.target != limit }
func onlyLimit(t *turn) bool   { return everySystem(t) && t.target == limit }
func onlyHoldfast(t *turn) bool {
	return everySystem(t) && t.target.Source == benchmark.Holdfast.Source
}
func anyDisk(t *turn) bool { return t.target != limit }
func anyTurn(t *turn) bool { return anyDisk(t) || everySystem(t) }

// The light loads take long and vary little.
func once(t *turn) bool          { return storing(t) && t.round == 0 }
func onceOnAnyDisk(t *turn) bool { return anyDisk(t) && t.round == 0 }
func onceOnDisk(t *turn) bool    { return once(t) && t.countsWrites() }

// loads are in the order in which they run. Failover leaves two nodes, so it comes last.
// The load "list" comes early, because background work after a large load would count as its writes.
var loads = slices.Concat([]load{
	{"start", "start to first stream", (*turn).start, storing},
	{"idle", "an idle node", (*turn).idle, once},
	{"memory", "a node at ten messages a second", (*turn).memory, once},
	{"wear", "a node at one message a second", (*turn).wear, onceOnDisk},
	{"latency", "a single message", (*turn).latency, anyDisk},
	{"list", "list a bucket's 30 keys", (*turn).listKeys, anyDisk},
}, jobLoads, []load{
	{"async128", "async 128 B, 2,000 outstanding", async(small), everySystem},
	{"async1k", "async 1 KiB, 2,000 outstanding", async(medium), everySystem},
	{"async16k", "async 16 KiB, 200 outstanding", async(large), everySystem},
	{"disk", "three synced copies on the disk", (*turn).disk, onlyLimit},
	{"consume", "consume with acks", (*turn).consume, storing},
	{"sync1", "one synchronous publisher", synchronous(1, false), everySystem},
	{"sync64", "64 synchronous publishers", synchronous(manyClients, false), anyTurn},
	{"spread", "64 synchronous publishers on all nodes", synchronous(manyClients, true), anyDisk},
	{"groups", "1 KB, ten at a time", (*turn).groups, storing},
	{"kvput", "key-value put, 64 clients", keyValue(manyClients, false), everySystem},
	{"kvget", "key-value get, 64 clients", keyValue(manyClients, true), everySystem},
	{"queue", "work queue, published and acknowledged", (*turn).queue, storing},
	{"keys", "consume with order per key, 10,000 keys", (*turn).keys, onlyHoldfast},
	{"workers", "16 workers of 10 ms that keep the order", (*turn).workers, storing},
	{"steady", "2,000 messages a second into a full stream", (*turn).steady, onceOnAnyDisk},
	{"get4k", "get an object of 4 KiB", getObject(4 << 10), anyDisk},
	{"get32m", "get an object of 32 MiB", getObject(32 << 20), storing},
	{"replay", "replay with an ordered consumer", (*turn).replayInOrder, storing},
	{"flood128k", "flood of 128 KiB", flood(traffic{"flood128k", 128 << 10, 1000}), storing},
	{"flood1k", "flood of 1 KiB", flood(traffic{"flood1k", 1 << 10, unbounded}), storing},
	{"restart", "restart of a follower", recovery(false), onlyHoldfast},
	{"join", "join of a wiped follower", recovery(true), onlyHoldfast},
	{"failover", "leader killed, 8 publishers", (*turn).failover, storing},
})

var (
	small  = traffic{"small", 128, 2000}
	medium = traffic{"medium", 1 << 10, 2000}
	large  = traffic{"large", 16 << 10, 200}
)

const (
	manyClients = 64
	bucket      = "bench"
	bucketKeys  = 10_000
	// quietTime lets followers and delayed writes finish.
	quietTime = 300 * time.Millisecond
)

func loadNames() (names []string) {
	for _, l := range slices.Concat(loads, singleLoads) {
		names = append(names, l.name)
	}
	return names
}

func (t *turn) start() { t.add("", benchmark.Seconds, t.startedIn.Seconds()) }

// steadyRate records the rate at which a running load raises its count, after a warm-up.
func (t *turn) steadyRate(count *atomic.Int64) {
	t.Sleep(t.warmUp())
	var messages int64
	used := t.measure(func() {
		first := count.Load()
		t.Sleep(t.Length)
		// On a busy machine, a single batch may outlast a very short load.
		for end := time.Now().Add(ackTime); count.Load() == first && time.Now().Before(end); {
			t.Sleep(pollTime)
		}
		messages = count.Load() - first
	})
	t.addRate(used, int(messages))
}

// addRate records the rate and the processor time of some messages.
func (t *turn) addRate(used benchmark.Usage, messages int) {
	if messages == 0 {
		must.Fail("no message got through")
	}
	t.add("", benchmark.PerSecond, used.Rate(messages))
	if t.disks.syncTime > 0 {
		t.add("of the rate that one sync for each publish allows", benchmark.Share, used.Rate(messages)*t.disks.syncTime.Seconds()/manyClients)
	}
	if t.target != limit {
		t.add("processor time per message", benchmark.Microseconds, used.ProcessorEach(messages))
	}
}

// publisher publishes to a node until it is finished or the running load ends.
func (t *turn) publisher(n *servers.Node, load traffic) *publisher {
	p := must.Get(startPublisher(n.Address(servers.ClientPort), load))
	t.Cleanup(p.close)
	return p
}

func async(load traffic) func(*turn) {
	return func(t *turn) {
		leader := t.stream(streamConfig(load.stream))
		used := t.meter()
		p := t.publisher(leader, load)
		t.steadyRate(&p.acked)
		must.Do(p.finish())
		t.Sleep(quietTime)
		if t.target != limit && t.countsWrites() {
			t.add("bytes written per byte", factor, float64(used().Written)/float64(p.acked.Load()*int64(load.size)*replicas))
		}
	}
}

// publishFor adds messages to a stream for some time, and returns their number.
func (t *turn) publishFor(leader *servers.Node, load traffic, length time.Duration) int {
	p := t.publisher(leader, load)
	t.Sleep(length)
	must.Do(p.finish())
	return int(p.acked.Load())
}

// fillStore publishes the data of the option -fill.
func (t *turn) fillStore() {
	for _, load := range []traffic{small, medium, large} {
		t.publishFor(t.stream(streamConfig(load.stream)), load, time.Duration(t.fill)*t.Length)
	}
}

// request is one synchronous operation of a client.
type request func() error

// clients connects count clients to the nodes in turn, and prepares the request of each.
func (t *turn) clients(count int, prepare func(jetstream.JetStream) request, nodes ...*servers.Node) (requests []request) {
	for i := range count {
		requests = append(requests, prepare(t.connect(nodes[i%len(nodes)])))
	}
	return requests
}

// repeat records the rate of clients that each repeat their request, which stands for so many messages.
// Any error fails the load.
func (t *turn) repeat(messages int64, requests ...request) {
	var count atomic.Int64
	stop := t.Background(func(ctx context.Context) {
		t.Parallel(len(requests), len(requests), func(i int) {
			for ctx.Err() == nil {
				must.Do(requests[i]())
				count.Add(messages)
			}
		})
	})
	t.steadyRate(&count)
	stop()
}

// publishTo prepares synchronous publishes with the default timeout of nats.go.
func publishTo(stream string) func(jetstream.JetStream) request {
	subject, data := stream+".load", payload(small.size)
	return func(js jetstream.JetStream) request {
		return func() error {
			_, err := js.Publish(context.Background(), subject, data)
			return err
		}
	}
}

func synchronous(count int, spread bool) func(*turn) {
	return func(t *turn) {
		nodes := []*servers.Node{t.stream(streamConfig(small.stream))}
		if spread {
			nodes = t.cluster.Nodes
		}
		t.repeat(1, t.clients(count, publishTo(small.stream), nodes...)...)
	}
}

func keyValue(clients int, get bool) func(*turn) {
	return func(t *turn) {
		keys, value := bucketKeys*max(1, t.fill), payload(small.size)
		prepare := func(js jetstream.JetStream) request {
			kv := must.Get(js.KeyValue(t.Ctx, bucket))
			return func() (err error) {
				if key := strconv.Itoa(rand.IntN(keys)); get {
					_, err = kv.Get(context.Background(), key)
				} else {
					_, err = kv.Put(context.Background(), key, value)
				}
				return err
			}
		}
		t.repeat(1, t.clients(clients, prepare, t.filledBucket(bucket, keys, value))...)
	}
}

// filledBucket creates a bucket, gives each key a value, and returns the bucket's leader.
func (t *turn) filledBucket(name string, keys int, value []byte) *servers.Node {
	leader := t.stream(jetstream.StreamConfig{
		Name: "KV_" + name, Subjects: []string{"$KV." + name + ".>"}, MaxMsgsPerSubject: 1,
		Discard: jetstream.DiscardNew, AllowRollup: true, DenyDelete: true, AllowDirect: true,
	})
	js := t.connect(leader)
	const batch = 1000
	for first := 0; first < keys; first += batch {
		var subjects []string
		for key := first; key < min(keys, first+batch); key++ {
			subjects = append(subjects, "$KV."+name+"."+strconv.Itoa(key))
		}
		must.Do(publishBatch(js, subjects, value))
	}
	t.Sleep(quietTime) // JetStream's followers answer gets before they have every key
	return leader
}
