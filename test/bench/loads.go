package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/servers"
)

// load is one measurement. The package comment describes each.
type load struct {
	name, title string
	run         func(t *turn, ctx context.Context) error
	suits       func(*turn) bool
}

// The loads that queue much work would take minutes with delayed syncs.
func everySystem(t *turn) bool { return t.disks.syncTime == 0 }
func storing(t *turn) bool     { return everySystem(t) && t.target != limit }
func onlyLimit(t *turn) bool   { return everySystem(t) && t.target == limit }
func onlyHoldfast(t *turn) bool {
	return everySystem(t) && t.target.Source == servers.Targets[0].Source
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

func (t *turn) start(context.Context) error {
	t.add("", seconds, t.startedIn.Seconds())
	return nil
}

// steadyRate records the rate at which a running load raises its count, after a warm-up.
func (t *turn) steadyRate(ctx context.Context, count *atomic.Int64) error {
	servers.Wait(ctx, t.warmUp())
	defer t.profile(ctx)()
	before, err := t.cluster.usage()
	first := count.Load()
	servers.Wait(ctx, t.length)
	if err := errors.Join(err, ctx.Err()); err != nil {
		return err
	}
	return t.addRate(before, count.Load()-first)
}

// addRate records the rate and the processor time of the messages since an earlier reading.
func (t *turn) addRate(before usage, messages int64) error {
	after, err := t.cluster.usage()
	if err != nil {
		return err
	}
	if messages == 0 {
		return errors.New("no message got through")
	}
	rate := float64(messages) / after.at.Sub(before.at).Seconds()
	t.add("", perSecond, rate)
	if t.disks.syncTime > 0 {
		t.add("of the rate that one sync for each publish allows", share, rate*t.disks.syncTime.Seconds()/manyClients)
	}
	if t.target != limit {
		t.add("processor time per message", microseconds, (after.processor-before.processor).Seconds()/float64(messages))
	}
	return nil
}

func async(load traffic) func(*turn, context.Context) error {
	return func(t *turn, ctx context.Context) error {
		leader, err := t.stream(ctx, streamConfig(load.stream))
		if err != nil {
			return err
		}
		before, err := t.cluster.usage()
		if err != nil {
			return err
		}
		p, err := startPublisher(leader.Address(servers.ClientPort), load)
		if err != nil {
			return err
		}
		if err := errors.Join(t.steadyRate(ctx, &p.acked), p.finish()); err != nil {
			return err
		}
		servers.Wait(ctx, quietTime)
		after, err := t.cluster.usage()
		if written := after.written - before.written; err == nil && t.target != limit && t.countsWrites() {
			t.add("bytes written per byte", factor, float64(written)/float64(p.acked.Load()*int64(load.size)*replicas))
		}
		return err
	}
}

// publishFor adds messages to a stream for some time, and returns their number.
func (t *turn) publishFor(ctx context.Context, leader *node, load traffic, length time.Duration) (int64, error) {
	p, err := startPublisher(leader.Address(servers.ClientPort), load)
	if err != nil {
		return 0, err
	}
	servers.Wait(ctx, length)
	err = errors.Join(p.finish(), ctx.Err())
	return p.acked.Load(), err
}

// fillStore publishes the data of the option -fill.
func (t *turn) fillStore(ctx context.Context) error {
	for _, load := range []traffic{small, medium, large} {
		leader, err := t.stream(ctx, streamConfig(load.stream))
		if err == nil {
			_, err = t.publishFor(ctx, leader, load, time.Duration(t.fill)*t.length)
		}
		if err != nil {
			return fmt.Errorf("fill the store: %w", err)
		}
	}
	return nil
}

// request is one synchronous operation of a client.
type request func() error

// clients connects count clients to the nodes in turn, and prepares the request of each.
func (t *turn) clients(count int, nodes []*node, prepare func(jetstream.JetStream) (request, error)) (requests []request, err error) {
	for i := range count {
		js, err := t.connect(nodes[i%len(nodes)])
		if err != nil {
			return nil, err
		}
		r, err := prepare(js)
		if err != nil {
			return nil, err
		}
		requests = append(requests, r)
	}
	return requests, nil
}

// repeat records the rate of clients that each repeat their request, which stands for so many messages.
// Any error fails the load.
func (t *turn) repeat(ctx context.Context, messages int64, requests []request) error {
	ctx, stop := context.WithCancelCause(ctx)
	var count atomic.Int64
	var running sync.WaitGroup
	for _, r := range requests {
		running.Go(func() {
			for ctx.Err() == nil {
				if err := r(); err != nil {
					stop(err)
					return
				}
				count.Add(messages)
			}
		})
	}
	err := t.steadyRate(ctx, &count)
	if err != nil {
		err = errors.Join(err, context.Cause(ctx))
	}
	stop(nil)
	running.Wait()
	return err
}

// publishTo prepares synchronous publishes with the default timeout of nats.go.
func publishTo(stream string) func(jetstream.JetStream) (request, error) {
	subject, data := stream+".load", payload(small.size)
	return func(js jetstream.JetStream) (request, error) {
		return func() error {
			_, err := js.Publish(context.Background(), subject, data)
			return err
		}, nil
	}
}

func synchronous(count int, spread bool) func(*turn, context.Context) error {
	return func(t *turn, ctx context.Context) error {
		leader, err := t.stream(ctx, streamConfig(small.stream))
		if err != nil {
			return err
		}
		nodes := []*node{leader}
		if spread {
			nodes = t.cluster.nodes
		}
		requests, err := t.clients(count, nodes, publishTo(small.stream))
		if err != nil {
			return err
		}
		return t.repeat(ctx, 1, requests)
	}
}

func keyValue(clients int, get bool) func(*turn, context.Context) error {
	return func(t *turn, ctx context.Context) error {
		keys, value := bucketKeys*max(1, t.fill), payload(small.size)
		leader, err := t.filledBucket(ctx, bucket, keys, value)
		if err != nil {
			return err
		}
		requests, err := t.clients(clients, []*node{leader}, func(js jetstream.JetStream) (request, error) {
			kv, err := js.KeyValue(ctx, bucket)
			return func() (err error) {
				if key := strconv.Itoa(rand.IntN(keys)); get {
					_, err = kv.Get(context.Background(), key)
				} else {
					_, err = kv.Put(context.Background(), key, value)
				}
				return err
			}, err
		})
		if err != nil {
			return err
		}
		return t.repeat(ctx, 1, requests)
	}
}

// filledBucket creates a bucket, gives each key a value, and returns the bucket's leader.
func (t *turn) filledBucket(ctx context.Context, name string, keys int, value []byte) (*node, error) {
	leader, err := t.stream(ctx, jetstream.StreamConfig{
		Name: "KV_" + name, Subjects: []string{"$KV." + name + ".>"}, MaxMsgsPerSubject: 1,
		Discard: jetstream.DiscardNew, AllowRollup: true, DenyDelete: true, AllowDirect: true,
	})
	if err != nil {
		return nil, err
	}
	js, err := t.connect(leader)
	if err != nil {
		return nil, err
	}
	const batch = 1000
	for first := 0; first < keys; first += batch {
		var subjects []string
		for key := first; key < min(keys, first+batch); key++ {
			subjects = append(subjects, "$KV."+name+"."+strconv.Itoa(key))
		}
		if err := publishBatch(js, subjects, value); err != nil {
			return nil, fmt.Errorf("fill the bucket: %w", err)
		}
	}
	servers.Wait(ctx, quietTime) // JetStream's followers answer gets before they have every key
	return leader, nil
}
