package integration

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers"
	"holdfast/test/servers/mqttclient"
	"holdfast/test/servers/natsserver"
	"holdfast/test/tier"
)

// newSmallCluster prepares members that queue little, so that a short loop fills the queue many times.
func newSmallCluster(t *testing.T, size int) *cluster {
	requireHoldfast(t)
	c := newCluster(t, size)
	for _, n := range c.nodes {
		n.wrapper = newStandInGroup(t, n.store()).wrapper()
	}
	return c
}

// Programs publish in a loop, and await no acks. The rule: the stream stores every message, of them and of their neighbours.
func TestALoopDoesNotHarmABystander(t *testing.T) {
	tier.Long(t)
	const floodBytes = 60 << 20 // five times what a member with memoryLimit queues
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size, " members"), func(t *testing.T) {
			c := newSmallCluster(t, size)
			mqtt := c.listenForMQTT(t, "")
			c.startFormed(t)
			for seed := range uint64(3) {
				random := rand.New(rand.NewPCG(seed, uint64(size)))
				at := c.nodes[seed%uint64(size)] // the leader, and each follower
				name := fmt.Sprint("plant", seed)
				tr := &trouble{client: newClient(t, at), node: at, config: jetstream.StreamConfig{Name: name}}
				tr.open(jetstream.StreamConfig{})
				device := mqttclient.Connect(t, mqtt[at], mqttclient.Options{Version: packet.V5, ID: name})

				var loops sync.WaitGroup
				var sent uint64
				for range 1 + random.IntN(3) {
					conn, payload := at.connect(t, nats.NoReconnect()), make([]byte, 100<<random.IntN(4))
					count := floodBytes / (len(payload) + 100)
					sent += uint64(count)
					loops.Go(func() { publishInALoop(t, conn, name+".loop", payload, count) })
				}
				ended := make(chan struct{})
				go func() { loops.Wait(); close(ended) }()
				for floods := true; floods; sent += 2 {
					select {
					case <-ended:
						floods = false
					default:
					}
					device.Publishes(0, name+"/door", "open")
					if _, err := tr.js.Publish(tr.ctx, name+".order", nil); err != nil {
						t.Errorf("seed %d: a neighbour's publish: %v", seed, err)
						<-ended
						return
					}
				}
				tr.awaitMessages(sent)
				tr.awaitOnly("low_memory") // on a RAM disk, the largest flood takes about 85 % of the budget
				must(t, tr.js.DeleteStream(tr.ctx, name))
			}
		})
	}
}

func publishInALoop(t *testing.T, conn *nats.Conn, subject string, payload []byte, count int) {
	for range count {
		if err := conn.Publish(subject, payload); err != nil {
			t.Errorf("the loop: %v", err)
			return
		}
	}
	if err := conn.FlushTimeout(readyLimit); err != nil {
		t.Errorf("the end of the loop: %v", err)
	}
}

// A leaf node carries many clients, so nobody is slowed. The follower that drops has to tell the leader.
func TestTheDropsOfAFloodFromALeafNodeAreCounted(t *testing.T) {
	tier.Long(t)
	c, leafPorts := newSmallCluster(t, 3), map[*node]string{}
	follower := c.nodes[2]
	follower.avoidsLeading = true
	for _, n := range c.nodes {
		at := freeAddress(t)
		leafPorts[n] = at.Address(servers.ClientPort)
		c.include = servers.HubInclude(leafPorts[n], "")
		n.configure(t, c)
	}
	c.startFormed(t)
	tr := &trouble{client: newClient(t, follower), node: follower, config: jetstream.StreamConfig{Name: "plant"}}
	tr.open(jetstream.StreamConfig{Retention: jetstream.InterestPolicy}) // it keeps nothing, so memory is no shortage
	conn := connect(t, natsserver.Start(t, servers.SiteInclude(leafPorts[follower], "")).ClientURL())
	eventually(t, readyLimit, "no drop is counted", func() error {
		// A fast cluster would keep up with the leaf node.
		for _, n := range c.others(follower) {
			n.pause(t)
		}
		publishInALoop(t, conn, "plant.loop", make([]byte, 100), 200_000)
		for _, n := range c.others(follower) {
			n.resume(t)
		}
		if found, err := follower.findings(); !slices.ContainsFunc(found, func(f finding) bool { return f.Stream == "plant" }) {
			return fmt.Errorf("the findings are %v, %v", found, err)
		}
		return nil
	})
	wantWords(t, follower.run(t, 0, "losses"), "plant", "overload")
}
