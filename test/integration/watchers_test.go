package integration

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/tier"
)

// watch adds a key watcher of nats.go. The channel of its revisions is closed when it ends.
func (f *follower) watch(c *client, kind string, options ...jetstream.WatchOpt) {
	f.t.Helper()
	watcher, err := c.keyValue().WatchAll(f.t.Context(), options...)
	do(f.t, err)
	revisions := make(chan uint64, 1000)
	f.revisions[kind] = revisions
	go func() {
		defer close(revisions)
		for entry := range watcher.Updates() {
			if entry != nil {
				revisions <- entry.Revision()
			}
		}
	}()
}

// subscribe adds the ordered consumer on which such a watcher is built, with other heartbeats.
func (f *follower) subscribe(c *client, kind string, heartbeat time.Duration, start nats.SubOpt) {
	f.t.Helper()
	revisions := make(chan uint64, 1000)
	f.revisions[kind] = revisions
	_, err := c.legacy.Subscribe("", func(m *nats.Msg) {
		if metadata, err := m.Metadata(); err == nil {
			revisions <- metadata.Sequence.Stream
		}
	}, nats.BindStream(watchedStream), nats.OrderedConsumer(), nats.IdleHeartbeat(heartbeat), start)
	do(f.t, err)
}

func newFollower(t *testing.T) *follower { return &follower{t: t, revisions: map[string]chan uint64{}} }

func TestWatchersGetOnlyNewValuesAfterARestart(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	s, c := tale{t: t}, startCluster(t, 3)
	owner := newClient(t, c.waitFormed(t))
	owner.keyValue()
	owner.putKeys(1, 40)
	last := uint64(40)
	// across begins to watch, causes a fault, and stores one value.
	across := func(fault func(), others ...*follower) {
		client, late := withConnection(t, connectAll(t, c.nodes...)), newFollower(t)
		late.watch(client, "watcher of updates", jetstream.UpdatesOnly())
		late.watch(client, "watcher that resumes", jetstream.ResumeFromRevision(last+1))
		fault()
		last++
		newClient(t, c.waitFormed(t)).putKeys(int(last), int(last))
		for _, f := range append(others, late) {
			f.want(last, last)
		}
		client.nc.Close()
	}

	s.step(1, "a quick restart; the readers would never miss a heartbeat, so they have to be told")
	patient := newFollower(t)
	for _, n := range c.nodes {
		patient.subscribe(withConnection(t, connectAll(t, append([]*node{n}, c.others(n)...)...)), "reader at "+n.name, time.Hour, nats.DeliverAll())
	}
	patient.want(1, last)
	across(func() {
		for _, n := range c.nodes {
			n.process.told = true
			n.signal(t, syscall.SIGTERM)
		}
		for _, n := range c.nodes {
			n.waitExit(t, readyLimit)
		}
		c.startAll(t)
	}, patient)

	s.step(2, "a rolling restart")
	across(func() {
		for _, n := range c.nodes {
			n.stop(t)
			n.start(t)
			c.waitFormed(t)
		}
	})
}

func watchersMayAskForTheFirstRevision(t *testing.T, c *cluster) {
	client, late := newClient(t, c.nodes[1]), newFollower(t)
	client.putKeys(1, 3)
	late.watch(client, "watcher of updates", jetstream.UpdatesOnly())
	stopped, err := client.keyValue().WatchAll(client.ctx, jetstream.UpdatesOnly())
	do(t, err)
	client.stepDown(t, "STREAM.LEADER.STEPDOWN."+watchedStream, nil, c.notLed(t, c.waitReady(t)))
	c.waitFormed(t)
	do(t, stopped.Stop())
	early := newFollower(t)
	early.watch(client, "watcher from the first revision", jetstream.ResumeFromRevision(1))
	client.putKeys(4, 4)
	early.want(1, 4)
	late.want(4, 4)
}

// The second request to the leader waits for the first, so the bucket is back before a watcher asks for it.
func watchersEndWithARecreatedBucket(t *testing.T, c *cluster) {
	owner, f := newClient(t, c.nodes[0]), newFollower(t)
	owner.putKeys(1, 3)
	for _, n := range c.nodes {
		client := newClient(t, n)
		for i := range 4 {
			f.watch(client, fmt.Sprint("watcher ", i, " at ", n.name))
			f.watch(client, fmt.Sprint("watcher ", i, " of updates at ", n.name), jetstream.UpdatesOnly())
		}
	}
	do(t, owner.nc.PublishRequest("$JS.API.STREAM.DELETE."+watchedStream, nats.NewInbox(), nil))
	owner.keyValue()
	f.wantEnded()
}

func (f *follower) wantEnded() {
	f.t.Helper()
	for kind, revisions := range f.revisions {
		for open := true; open; {
			select {
			case _, open = <-revisions:
			case <-time.After(readyLimit):
				f.t.Fatalf("%s stays open", kind)
			}
		}
	}
}

// A watcher's request reaches the leader through the mesh, and its subscription through a route, which may be slower.
func TestAWatcherEndsWithARecreatedBucketAlthoughItsRouteLags(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	c := newCluster(t, 3)
	network := newNetwork(t, c)
	c.startAll(t)
	leader := c.waitFormed(t)
	owner, client, f := newClient(t, leader), newClient(t, c.others(leader)[0]), newFollower(t)
	owner.keyValue()
	owner.putKeys(1, 3)

	resume := network.delayRoutes()
	f.watch(client, "the watcher")
	f.want(1, 3)
	do(t, owner.nc.PublishRequest("$JS.API.STREAM.DELETE."+watchedStream, nats.NewInbox(), nil))
	owner.keyValue()
	time.Sleep(time.Second) // the lag
	resume()
	f.wantEnded()
}

func idleWatchersCountFourKilobytes(t *testing.T, c *cluster) {
	const keys, watchers = 5000, 200
	const storeGrowth = 1 << 20 // a store in RAM counts too, and may fold its log meanwhile
	client := newClient(t, c.nodes[0])
	kv, err := client.js.UpdateKeyValue(client.ctx, jetstream.KeyValueConfig{Bucket: watchedBucket, History: 2})
	do(t, err)
	for i := range keys - 1 {
		do(t, client.nc.Publish(fmt.Sprintf("$KV.%s.g%d.k%d", watchedBucket, i%50, i), nil))
	}
	client.putKeys(keys, keys)
	c.waitStored(t)
	var limits []float64
	for _, n := range c.nodes {
		_, used := n.memory(t)
		limits = append(limits, used+watchers*(5<<10)+storeGrowth)
	}
	for i := range watchers {
		watcher, err := kv.Watch(client.ctx, fmt.Sprintf("g%d.*", i%50))
		do(t, err)
		for <-watcher.Updates() != nil {
		}
	}
	for i, n := range c.nodes {
		eventually(t, readyLimit, "the watchers count too much", func() error {
			if _, used := n.memory(t); used > limits[i] {
				return fmt.Errorf("%s uses %.0f bytes, want at most %.0f", n.name, used, limits[i])
			}
			return nil
		})
	}
}
