package integration

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/tier"
)

// stepDown asks the leader to step down until another one leads, which moved finds out. A
// leader whose heir stores nothing for a moment goes on, and has to be asked again.
func (c *client) stepDown(t *testing.T, subject string, placement *server.Placement, moved func() error) {
	t.Helper()
	body, err := json.Marshal(server.JSApiLeaderStepdownRequest{Placement: placement})
	if err != nil {
		t.Fatal(err)
	}
	var asked time.Time
	eventually(t, readyLimit, "nobody else leads", func() error {
		still := moved()
		if still == nil || time.Since(asked) < callLimit {
			return still
		}
		reply, err := c.nc.Request("$JS.API."+subject, body, callLimit)
		if err != nil {
			return fmt.Errorf("%s: %w", subject, err)
		}
		var answer server.JSApiStreamLeaderStepDownResponse
		if err := json.Unmarshal(reply.Data, &answer); err != nil || answer.Error != nil || !answer.Success {
			t.Fatalf("%s: %s", subject, reply.Data)
		}
		asked = time.Now()
		return still
	})
}

// notLed is for stepDown: another node than this one has to lead.
func (c *cluster) notLed(t *testing.T, by *node) (moved func() error) {
	return func() error {
		if c.waitReady(t) == by {
			return fmt.Errorf("%s leads", by.name)
		}
		return nil
	}
}

// TestLeaderStepsDown asks the leader of a stream and of a consumer to step down
// while clients publish and fetch: another one leads, and no publish fails.
func TestLeaderStepsDown(t *testing.T) {
	requireHoldfast(t)
	t.Parallel()
	c := startCluster(t, 3)
	first := newClient(t, c.nodes[0])
	s := first.create(jetstream.StreamConfig{Replicas: 3})
	if _, err := s.CreateConsumer(first.ctx, jetstream.ConsumerConfig{Durable: "worker", AckPolicy: jetstream.AckExplicitPolicy}); err != nil {
		t.Fatal(err)
	}
	ledger := newLedger()
	term := c.waitReady(t).mustStatus(t).Term
	load, ctx := startLoad(t, ledger)
	for _, n := range c.nodes {
		nc := n.connect(t)
		load.publishers(t, ctx, nc, 2, first.subject("sync"), callLimit)
		load.asyncPublisher(t, ctx, nc, first.subject("async"), 100)
	}
	const rounds = 4
	for round := range rounds {
		ledger.awaitProgress(t)
		leader := c.streamLeader(t, first.stream)
		subject, placement := "STREAM.LEADER.STEPDOWN."+first.stream, (*server.Placement)(nil)
		if round%2 == 1 {
			subject, placement = "CONSUMER.LEADER.STEPDOWN."+first.stream+".worker", &server.Placement{Preferred: c.others(leader)[round/2].name}
		}
		first.stepDown(t, subject, placement, func() error {
			if next := c.streamLeader(t, first.stream); next == leader || placement != nil && next.name != placement.Preferred {
				return fmt.Errorf("%s leads", next.name)
			}
			return nil
		})
	}
	load.finish()
	c.waitReady(t).wantCarried(t, ledger, term+rounds, "while leaders stepped down")
	for _, n := range c.nodes {
		ledger.verify(t, n, first.stream)
	}
}

// TestOrderOutlivesAStepDown publishes without waiting, through one connection to each
// node, while leaders step down: what one client sends is stored in its order, whichever
// leader it came to. An object store puts its chunks so.
func TestOrderOutlivesAStepDown(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	c := startCluster(t, 3)
	first := newClient(t, c.nodes[0])
	s := first.create(jetstream.StreamConfig{Replicas: 3})
	ledger, term := newLedger(), c.waitReady(t).mustStatus(t).Term
	ctx, stop := context.WithCancel(first.ctx)
	defer stop()
	var publishers sync.WaitGroup
	for i, n := range c.nodes {
		js := newClient(t, n).js
		publishers.Go(func() {
			var futures []jetstream.PubAckFuture
			for number := 0; ctx.Err() == nil; number++ {
				f, err := js.PublishAsync(first.subject(fmt.Sprint(i)), fmt.Appendf(nil, "%d %d", i, number), jetstream.WithRetryAttempts(0), jetstream.WithStallWait(callLimit))
				if err != nil {
					t.Error(err)
					return
				}
				futures = append(futures, f)
				time.Sleep(time.Millisecond)
			}
			for number, f := range futures {
				select {
				case ack := <-f.Ok():
					ledger.record(string(f.Msg().Data), ack, nil)
				case err := <-f.Err():
					ledger.record("", nil, fmt.Errorf("through %s: %w", c.nodes[i].name, err))
				case <-time.After(callLimit):
					ledger.record("", nil, fmt.Errorf("message %d through %s has no answer", number, c.nodes[i].name))
					return
				}
			}
		})
	}
	const changes = 3
	for range changes {
		time.Sleep(1100 * time.Millisecond) // a leader serves for a second before it is replaced
		first.stepDown(t, "STREAM.LEADER.STEPDOWN."+first.stream, nil, c.notLed(t, c.waitReady(t)))
	}
	first.awaitMessages(s, 200)
	stop()
	publishers.Wait()
	c.waitReady(t).wantCarried(t, ledger, term+changes, "while leaders stepped down")
	stored, last, misplaced := first.readAll(s), map[int]int{}, 0
	for _, sequence := range slices.Sorted(maps.Keys(stored)) {
		var publisher, number int
		if _, err := fmt.Sscan(stored[sequence], &publisher, &number); err != nil {
			t.Fatal(err)
		}
		if number < last[publisher] {
			misplaced++
		}
		last[publisher] = number
	}
	if misplaced > 0 {
		t.Errorf("%d of %d messages are behind later ones", misplaced, len(stored))
	}
}
