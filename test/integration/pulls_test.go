package integration

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/tier"
)

// TestPullRequestsOutliveTheirLeader kills the leader while clients of the other nodes
// wait for messages. Nothing else would tell these clients: one has asked without an end,
// the other looks for heartbeats after half a minute.
func TestPullRequestsOutliveTheirLeader(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	c := startCluster(t, 3)
	leader := c.waitFormed(t)
	first := newClient(t, c.others(leader)[0])
	first.create(jetstream.StreamConfig{Replicas: 3})
	var typed []*nats.Subscription
	var received []chan jetstream.Msg
	for _, n := range c.others(leader) {
		there := newClient(t, n)
		stream, err := there.js.Stream(there.ctx, first.stream)
		if err != nil {
			t.Fatal(err)
		}
		typed = append(typed, there.askForever(stream, "typed-"+n.name))
		consumer := there.consumer(stream, jetstream.ConsumerConfig{Durable: "consume-" + n.name})
		messages := make(chan jetstream.Msg, 100)
		handle, err := consumer.Consume(func(m jetstream.Msg) { messages <- m })
		if err != nil {
			t.Fatal(err)
		}
		defer handle.Stop()
		received = append(received, messages)
		there.wantWaiting(consumer, 1)
	}
	// The leader's report of the requests is ahead of this entry on the link to either successor.
	_, err := first.js.CreateKeyValue(first.ctx, jetstream.KeyValueConfig{Bucket: "later"})
	do(t, err)
	c.waitStored(t)

	died := leader.kill(t)
	eventually(t, readyLimit, "no publish is acknowledged", func() error {
		call, cancel := context.WithTimeout(first.ctx, 200*time.Millisecond)
		defer cancel()
		_, err := first.js.Publish(call, first.subject("a"), nil)
		return err
	})
	for _, sub := range typed {
		m, err := sub.NextMsg(callLimit)
		if err != nil {
			t.Fatalf("a client that waits is told nothing: %v", err)
		}
		check(t, "status", m.Header.Get("Status")+" "+m.Header.Get("Description"), "409 Leadership Change")
		t.Logf("told %v after the crash", time.Since(died))
	}
	for _, messages := range received {
		select {
		case <-messages:
			t.Logf("consumed %v after it", time.Since(died))
		case <-time.After(callLimit):
			t.Fatal("a client that consumes gets nothing")
		}
	}
}

// askForever asks a new consumer for a message, with neither an expiry nor heartbeats.
func (c *client) askForever(s jetstream.Stream, name string) *nats.Subscription {
	c.t.Helper()
	consumer := c.consumer(s, jetstream.ConsumerConfig{Durable: name})
	inbox := nats.NewInbox()
	sub, err := c.nc.SubscribeSync(inbox)
	if err != nil {
		c.t.Fatal(err)
	}
	if err := c.nc.PublishRequest("$JS.API.CONSUMER.MSG.NEXT."+s.CachedInfo().Config.Name+"."+name, inbox, []byte(`{"batch":1}`)); err != nil {
		c.t.Fatal(err)
	}
	c.wantWaiting(consumer, 1)
	return sub
}

// wantWaiting waits until so many pull requests wait for a consumer's messages.
func (c *client) wantWaiting(consumer jetstream.Consumer, count int) {
	c.t.Helper()
	eventually(c.t, callLimit, "pull requests do not wait", func() error {
		info, err := consumer.Info(c.ctx)
		if err == nil && info.NumWaiting != count {
			err = fmt.Errorf("%d wait, want %d", info.NumWaiting, count)
		}
		return err
	})
}

// The request takes the mesh, and overtakes the subscription of its inbox. A consumer without acks has only one attempt.
func TestAListenerOnEverySubjectDoesNotTakeTheDeliveryOfALateInbox(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	c := newCluster(t, 3)
	network := newNetwork(t, c)
	c.startAll(t)
	leader := c.waitFormed(t)
	listener, worker := newClient(t, leader), newClient(t, c.others(leader)[0])
	_, err := listener.nc.SubscribeSync(">")
	do(t, err)
	do(t, listener.nc.Flush())
	stream := worker.create(jetstream.StreamConfig{Replicas: 3})
	worker.consumer(stream, jetstream.ConsumerConfig{Durable: "w", AckPolicy: jetstream.AckNonePolicy})
	store := func(payload string) {
		_, err := worker.js.Publish(worker.ctx, worker.subject("a"), []byte(payload))
		do(t, err)
	}
	pull := func() {
		do(t, worker.nc.PublishRequest("$JS.API.CONSUMER.MSG.NEXT."+worker.stream+".w", "inbox.1", nil))
	}
	store("first")

	resume := network.delayRoutes()
	inbox, err := worker.nc.SubscribeSync("inbox.*")
	do(t, err)
	pull()
	store("second")
	store("third") // a delivery for the request would have been applied by now
	resume()

	pull() // the leader drops the first request if the route has lagged for long
	m, err := inbox.NextMsg(callLimit)
	do(t, err)
	check(t, "the first delivery", string(m.Data), "first")
}
