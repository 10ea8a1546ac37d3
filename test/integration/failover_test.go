package integration

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/internal/test/tier"
)

// maxSilence is how long publishing may pause when the leader's process dies.
const maxSilence = 500 * time.Millisecond

// TestLeaderKilled kills the stream's leader under load, three times over:
// nothing acknowledged is lost, and publishing goes on through the other nodes
// at once.
func TestLeaderKilled(t *testing.T) {
	c := startCluster(t, 3)
	first := newClient(t, c.nodes[0])
	first.create(jetstream.StreamConfig{Replicas: 3})
	ledger := newLedger()

	var silences []time.Duration
	for range 3 {
		c.waitReady(t)
		leader := c.streamLeader(t, first.stream)
		load, ctx := startLoad(t, ledger)
		pulses := make([]*pulse, 0, 2)
		for _, n := range c.others(leader) {
			nc := n.connect(t)
			load.publishers(t, ctx, nc, 4, first.subject("load"), time.Second)
			pulses = append(pulses, startPulse(t, ctx, nc, first.subject("pulse")))
		}
		ledger.awaitProgress(t)
		died := leader.kill(t)
		for _, p := range pulses {
			eventually(t, readyLimit, "no publish is acknowledged after the death of "+leader.name, func() error {
				if _, over := p.silenceAfter(died); !over {
					return errors.New("still silent")
				}
				return nil
			})
		}
		ledger.awaitProgress(t)
		load.finish()
		for _, p := range pulses {
			silence, _ := p.silenceAfter(died)
			silences = append(silences, silence)
		}
		leader.start(t)
		c.waitReady(t)
	}

	slices.Sort(silences)
	t.Logf("silences after a crash of the leader: %v", silences)
	requireHoldfast(t) // JetStream takes part for the figure above
	// One crash may meet a split vote or a busy machine; the usual one must not.
	if median, limit := silences[len(silences)/2], speedLimit(maxSilence); median > limit {
		t.Errorf("publishing pauses for %v when the leader is killed, want at most %v", median, limit)
	}
	acked, refused := ledger.counts()
	t.Logf("%d publishes acknowledged, %d unanswered: %q", acked, refused, ledger.errors())
	if acked < 100 {
		t.Errorf("only %d publishes were acknowledged: that is no load", acked)
	}
	for _, n := range c.nodes {
		ledger.verify(t, n, first.stream)
	}
}

// streamLeader is the node that leads a stream, as clients are told.
func (c *cluster) streamLeader(t *testing.T, stream string) *node {
	t.Helper()
	var leader *node
	eventually(t, readyLimit, "stream has no leader", func() error {
		client := newClient(t, c.nodes[0])
		defer client.nc.Close()
		s, err := client.js.Stream(client.ctx, stream)
		if err != nil {
			return err
		}
		cluster := s.CachedInfo().Cluster
		if cluster == nil || c.node(cluster.Leader) == nil {
			return fmt.Errorf("stream info says cluster %+v", cluster)
		}
		leader = c.node(cluster.Leader)
		return nil
	})
	return leader
}

// pulse sends a small publish every few milliseconds, without retries, and
// notes when each was sent and answered.
type pulse struct {
	mu    sync.Mutex
	sent  []time.Time // all of them
	beats []beat      // those that were acknowledged
}

// heldUp is how long a pulse may pause before that is a fault of the machine: nothing is
// known of the cluster then.
const heldUp = 50 * time.Millisecond

type beat struct{ sent, acked time.Time }

func startPulse(t *testing.T, ctx context.Context, nc *nats.Conn, subject string) *pulse {
	t.Helper()
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	p := &pulse{}
	var beats sync.WaitGroup
	t.Cleanup(beats.Wait)
	beats.Go(func() {
		ticker := time.NewTicker(5 * time.Millisecond)
		defer ticker.Stop()
		for ctx.Err() == nil {
			<-ticker.C
			p.mu.Lock()
			p.sent = append(p.sent, time.Now())
			p.mu.Unlock()
			beats.Go(func() {
				call, cancel := context.WithTimeout(context.Background(), time.Second)
				defer cancel()
				sent := time.Now()
				if _, err := js.Publish(call, subject, nil, jetstream.WithRetryAttempts(0)); err == nil {
					p.mu.Lock()
					p.beats = append(p.beats, beat{sent, time.Now()})
					p.mu.Unlock()
				}
			})
		}
	})
	return p
}

// silenceAfter is the time from a moment to the first acknowledgement of a
// publish that was sent after it, without the time in which the pulse was held up.
func (p *pulse) silenceAfter(moment time.Time) (time.Duration, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	first, found := time.Time{}, false
	for _, b := range p.beats {
		if b.sent.After(moment) && (!found || b.acked.Before(first)) {
			first, found = b.acked, true
		}
	}
	silence := first.Sub(moment)
	for i := 1; i < len(p.sent); i++ {
		last, next := p.sent[i-1], p.sent[i]
		if last.Before(moment) {
			last = moment
		}
		if next.After(first) {
			next = first
		}
		if pause := next.Sub(last); pause > heldUp {
			silence -= pause
		}
	}
	return silence, found
}

// TestLeaderStopped stops the leader as an upgrade would, each time on another
// node: leadership is handed over and not one publish fails, with nats.go's own
// retries and nothing else.
func TestLeaderStopped(t *testing.T) { untilJudged(t, leaderStopped) }

func leaderStopped(t *testing.T) (judged bool) {
	c := startCluster(t, 3)
	first := newClient(t, c.nodes[0])
	first.create(jetstream.StreamConfig{Replicas: 3})
	ledger := newLedger()
	const stops = 3
	term := c.waitReady(t).mustStatus(t).Term
	for range stops {
		leader := c.waitReady(t)
		load, ctx := startLoad(t, ledger)
		for _, n := range c.others(leader) {
			nc := n.connect(t)
			load.publishers(t, ctx, nc, 3, first.subject("sync"), callLimit)
			load.asyncPublisher(t, ctx, nc, first.subject("async"), 100)
		}
		ledger.awaitProgress(t)
		leader.stop(t)
		c.waitReady(t)
		ledger.awaitProgress(t)
		load.finish()
		leader.start(t)
		c.waitReady(t)
	}
	judged = c.waitReady(t).wantNoneRefused(t, ledger, term+stops, "during planned stops")
	for _, n := range c.nodes {
		ledger.verify(t, n, first.stream)
	}
	return judged
}

// TestFollowerStopped is the other half of an upgrade: a client of the stopped
// node goes on at another one, and nobody else notices.
func TestFollowerStopped(t *testing.T) {
	tier.Long(t)
	untilJudged(t, followerStopped)
}

func followerStopped(t *testing.T) (judged bool) {
	c := startCluster(t, 3)
	leader := c.waitReady(t)
	term := leader.mustStatus(t).Term
	follower := c.others(leader)[0]
	moving := withConnection(t, connectAll(t, append([]*node{follower}, c.others(follower)...)...))
	moving.create(jetstream.StreamConfig{Replicas: 3})
	ledger := newLedger()
	load, ctx := startLoad(t, ledger)
	load.publishers(t, ctx, leader.connect(t), 3, moving.subject("a"), callLimit)
	check(t, "node of the client", moving.nc.ConnectedUrl(), follower.clientURL())
	follower.stop(t)
	// What the client sends before it knows of the stop is lost.
	eventually(t, callLimit, "client of the stopped node does not go to another", func() error {
		if at := moving.nc.ConnectedUrl(); at == "" || at == follower.clientURL() {
			return fmt.Errorf("it is at %q", at)
		}
		return nil
	})
	ack, err := moving.js.Publish(moving.ctx, moving.subject("moved"), []byte("moved"))
	do(t, err)
	ledger.record("moved", ack, nil)
	follower.start(t)
	c.waitReady(t)
	load.finish()
	judged = leader.wantNoneRefused(t, ledger, term, "while a follower was stopped")
	for _, n := range c.nodes {
		ledger.verify(t, n, moving.stream)
	}
	return judged
}

// TestClientsLearnOfTheOtherNodes stops the only node that a client was told of: it goes
// on at another one.
func TestClientsLearnOfTheOtherNodes(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	c := startCluster(t, 3)
	n := c.nodes[0]
	nc := connect(t, n.clientURL())
	eventually(t, readyLimit, "the client does not know the other nodes", func() error {
		if known := nc.DiscoveredServers(); len(known) < 2 {
			return fmt.Errorf("it knows %q", known)
		}
		return nil
	})
	n.stop(t)
	eventually(t, readyLimit, "the client does not go on", func() error {
		_, err := nc.Request("$JS.API.INFO", nil, time.Second)
		return err
	})
}

// TestLeaderPaused freezes the leader without closing its connections, as a
// host that hangs does: the others go on after an election timeout, and the old
// leader finds its place when it wakes.
func TestLeaderPaused(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	c := startCluster(t, 3)
	leader := c.waitReady(t)
	others := c.others(leader)
	client := newClient(t, others[0])
	client.create(jetstream.StreamConfig{Replicas: 3})
	ledger := newLedger()
	load, ctx := startLoad(t, ledger)
	load.publishers(t, ctx, others[0].connect(t), 3, client.subject("a"), 2*time.Second)
	ledger.awaitProgress(t)
	leader.pause(t)
	eventually(t, readyLimit, "nobody takes over from a frozen leader", func() error {
		call, cancel := context.WithTimeout(client.ctx, time.Second)
		defer cancel()
		_, err := client.js.Publish(call, client.subject("b"), nil, jetstream.WithRetryAttempts(0))
		return err
	})
	leader.resume(t)
	c.waitReady(t)
	ledger.awaitProgress(t)
	load.finish()
	for _, n := range c.nodes {
		ledger.verify(t, n, client.stream)
	}
}

// TestLeaderVanishes has a leader whose host is gone without a word: its
// connections stay open and the NATS servers of the others believe in it for a
// while. As soon as the next leader answers once, it answers every time.
func TestLeaderVanishes(t *testing.T) {
	tier.Long(t)
	untilJudged(t, leaderVanishes)
}

func leaderVanishes(t *testing.T) (judged bool) {
	c := startCluster(t, 3)
	vanished := c.waitFormed(t)
	others := c.others(vanished)
	client := newClient(t, others[0])
	stream := client.create(jetstream.StreamConfig{Replicas: 3})
	consumer := client.consumer(stream, jetstream.ConsumerConfig{Durable: "d"})
	ledger := newLedger()
	vanished.pause(t)
	for _, n := range others {
		through := newClient(t, n)
		eventually(t, readyLimit, "nobody takes over", func() error {
			call, cancel := context.WithTimeout(through.ctx, 500*time.Millisecond)
			defer cancel()
			_, err := through.js.Publish(call, client.subject("first"), nil, jetstream.WithRetryAttempts(0))
			return err
		})
	}
	var term uint64
	eventually(t, readyLimit, "the status does not show the new leader", func() error {
		s := others[0].mustStatus(t) // it may be a tick older than the publish
		if term = s.Term; s.Leader == "" || s.Leader == vanished.name {
			return fmt.Errorf("it shows the leader %q", s.Leader)
		}
		return nil
	})
	load, ctx := startLoad(t, ledger)
	for _, n := range others {
		load.publishers(t, ctx, n.connect(t), 2, client.subject("a"), callLimit)
	}
	const rounds = 50
	answered := attempt(t, func(t testing.TB) {
		client := *client
		client.t = t
		for range rounds {
			client.publish("b", "x")
			client.acknowledge(client.fetch(consumer, 1)...)
			client.info(stream)
		}
	})
	load.finish()
	judged = others[0].wantNoneRefused(t, ledger, term, "without the leader that vanished")
	if judged && !answered {
		t.Error("not every request is answered")
	}
	client.wantReplicas(stream, vanished.name)
	vanished.resume(t)
	c.waitFormed(t)
	client.wantReplicas(stream, "")
	for _, n := range c.nodes {
		ledger.verify(t, n, client.stream)
	}
	return judged
}

// wantReplicas expects that an info comes to say of them: all but the one that is named
// are there, and when each was last heard from.
func (c *client) wantReplicas(s jetstream.Stream, absent string) {
	c.t.Helper()
	eventually(c.t, readyLimit, "the replicas are not as they should be", func() error {
		cluster := c.info(s).Cluster
		if cluster == nil || len(cluster.Replicas) != 2 {
			c.t.Fatalf("cluster of %s: %+v", c.stream, cluster)
		}
		if !cluster.SystemAcc || cluster.TrafficAcc == "" {
			c.t.Fatalf("the replicas' traffic is not said to be in the system account: %+v", cluster)
		}
		for _, r := range cluster.Replicas {
			if r.Offline != (r.Name == absent) || r.Active <= 0 {
				return fmt.Errorf("replica %+v, absent is %q", r, absent)
			}
		}
		return nil
	})
}
