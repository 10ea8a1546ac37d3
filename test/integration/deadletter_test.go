package integration

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/tier"
)

// TestCollectingStreamsMissNothing fills a work stream whose consumer never acknowledges, while the
// leader is killed, frozen and stopped. One stream collects the max-deliveries advisories, and another
// the republished messages.
func TestCollectingStreamsMissNothing(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	c := startCluster(t, 3)
	admin := withConnection(t, connectAll(t, c.nodes...))
	work := admin.create(jetstream.StreamConfig{Name: "WORK", Subjects: []string{"work"}, RePublish: &jetstream.RePublish{Source: "work", Destination: "copy"}})
	admin.create(jetstream.StreamConfig{Name: "COPY", Subjects: []string{"copy"}})
	admin.create(jetstream.StreamConfig{Name: "DEAD", Subjects: []string{"$JS.EVENT.ADVISORY.CONSUMER.MAX_DELIVERIES.WORK.*"}})
	admin.consumer(work, jetstream.ConsumerConfig{Durable: "w", MaxDeliver: 1, AckWait: 20 * time.Millisecond, MaxAckPending: -1})

	for _, fault := range []func(leader *node){
		func(leader *node) { leader.kill(t) },
		func(leader *node) { leader.pause(t) },
		func(leader *node) { leader.stop(t) },
	} {
		leader := c.waitReady(t)
		other := c.others(leader)[0]
		finish := publishAndPull(t, other.connect(t))
		admin.awaitMessages(work, 200)
		fault(leader)
		eventually(t, readyLimit, "no other member leads", func() error {
			if v, err := underTest.view(other); err != nil || v.leader == "" || v.leader == leader.name {
				return fmt.Errorf("%s sees the leader %q: %v", other.name, v.leader, err)
			}
			return nil
		})
		finish()
		if leader.running() {
			leader.resume(t)
		} else {
			leader.start(t)
		}
	}

	reader := newClient(t, c.waitReady(t))
	var stored int
	eventually(t, readyLimit, "the collecting streams are incomplete", func() error {
		reader.nc.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.WORK.w", subscribedInbox(t, reader.nc), []byte(`{"batch":10000,"no_wait":true}`))
		var counts []int
		for _, name := range []string{"WORK", "COPY", "DEAD"} {
			s, err := reader.js.Stream(reader.ctx, name)
			if err != nil {
				return err
			}
			counts = append(counts, int(s.CachedInfo().State.Msgs))
		}
		if stored = counts[0]; stored == 0 || counts[1] != stored || counts[2] != stored {
			return fmt.Errorf("WORK, COPY and DEAD have %v messages", counts)
		}
		return nil
	})
	copied := reader.sequencesIn("COPY", stored, func(m jetstream.Msg) int {
		seq, _ := strconv.Atoi(m.Headers().Get("Nats-Sequence"))
		return seq
	})
	dead := reader.sequencesIn("DEAD", stored, func(m jetstream.Msg) int {
		var advisory struct {
			Seq int `json:"stream_seq"`
		}
		_ = json.Unmarshal(m.Data(), &advisory)
		return advisory.Seq
	})
	slices.Sort(dead) // a delivery that found no client is repeated, and so given up later
	for i := range stored {
		if copied[i] != i+1 || dead[i] != i+1 {
			t.Fatalf("in place of message %d of %d, COPY has %d and DEAD has %d", i+1, stored, copied[i], dead[i])
		}
	}
}

// subscribedInbox returns a subject whose messages the connection takes and drops.
func subscribedInbox(t *testing.T, nc *nats.Conn) string {
	inbox := nats.NewInbox()
	if _, err := nc.Subscribe(inbox, func(*nats.Msg) {}); err != nil {
		t.Fatal(err)
	}
	return inbox
}

// publishAndPull keeps commands in flight until finish is called. It waits for no response.
func publishAndPull(t *testing.T, nc *nats.Conn) (finish func()) {
	ctx, cancel := context.WithCancel(t.Context())
	inbox := subscribedInbox(t, nc)
	var running sync.WaitGroup
	running.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(500 * time.Microsecond) {
			_ = nc.Publish("work", nil)
			_ = nc.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.WORK.w", inbox, []byte(`{"batch":10,"no_wait":true}`))
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// sequencesIn reads the first count messages of a stream, and returns the sequence that each names.
func (c *client) sequencesIn(stream string, count int, named func(jetstream.Msg) int) (sequences []int) {
	c.t.Helper()
	consumer, err := c.js.CreateConsumer(c.ctx, stream, jetstream.ConsumerConfig{AckPolicy: jetstream.AckNonePolicy})
	if err != nil {
		c.t.Fatal(err)
	}
	for _, m := range c.fetch(consumer, count) {
		sequences = append(sequences, named(m))
	}
	return sequences
}
