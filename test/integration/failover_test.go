package integration

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/tier"
)

// TestLeaderKilled kills the stream's leader under load, three times over: nothing acknowledged is
// lost, and the clients of the other nodes do not notice. The simulation bounds their pause
// (TestClientsOfOtherMembersDoNotNoticeAChangeOfLeader), and `make bench` measures it.
func TestLeaderKilled(t *testing.T) {
	requireHoldfast(t)
	t.Parallel()
	c := startCluster(t, 3)
	first := newClient(t, c.nodes[0])
	first.create(jetstream.StreamConfig{Replicas: 3})
	ledger := newLedger()
	term := c.waitReady(t).mustStatus(t).Term
	for range 3 {
		c.waitReady(t)
		leader := c.streamLeader(t, first.stream)
		load, ctx := startLoad(t, ledger)
		for _, n := range c.others(leader) {
			nc := n.connect(t)
			load.publishers(t, ctx, nc, 4, first.subject("sync"), callLimit)
			load.asyncPublisher(t, ctx, nc, first.subject("async"), 100)
		}
		ledger.awaitProgress(t)
		leader.kill(t)
		c.waitReady(t)
		ledger.awaitProgress(t)
		load.finish()
		leader.start(t)
	}
	c.waitReady(t).wantCarried(t, ledger, term, "while leaders were killed")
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

// TestLeaderStopped stops the leader as an upgrade would, each time on another
// node: leadership is handed over and not one publish fails, with nats.go's own
// retries and nothing else.
func TestLeaderStopped(t *testing.T) {
	requireHoldfast(t)
	t.Parallel()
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
	c.waitReady(t).wantCarried(t, ledger, term+stops, "during planned stops")
	for _, n := range c.nodes {
		ledger.verify(t, n, first.stream)
	}
}

// TestFollowerStopped is the other half of an upgrade: a client of the stopped
// node goes on at another one, and nobody else notices.
func TestFollowerStopped(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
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
	leader.wantCarried(t, ledger, term, "while a follower was stopped")
	for _, n := range c.nodes {
		ledger.verify(t, n, moving.stream)
	}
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
	load.publishers(t, ctx, others[0].connect(t), 3, client.subject("a"), callLimit)
	ledger.awaitProgress(t)
	term := leader.mustStatus(t).Term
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
	others[0].wantCarried(t, ledger, term, "while the leader was frozen")
	for _, n := range c.nodes {
		ledger.verify(t, n, client.stream)
	}
}

// TestLeaderVanishes has a leader whose host is gone without a word: its
// connections stay open and the NATS servers of the others believe in it for a
// while. As soon as the next leader answers once, it answers every time.
func TestLeaderVanishes(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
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
	for range rounds {
		client.publish("b", "x")
		client.acknowledge(client.fetch(consumer, 1)...)
		client.info(stream)
	}
	load.finish()
	others[0].wantCarried(t, ledger, term, "without the leader that vanished")
	client.wantReplicas(stream, vanished.name)
	vanished.resume(t)
	c.waitFormed(t)
	client.wantReplicas(stream, "")
	for _, n := range c.nodes {
		ledger.verify(t, n, client.stream)
	}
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
