package integration

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/mesh"
	"holdfast/test/tier"
)

// TestMembersComeAndGo changes the member list as a cluster grows and a machine is
// replaced: by editing the configuration of every node and restarting them.
//
//  1. n1 alone stores messages.
//  2. It becomes one of three.
//  3. n3 dies for good. n4 takes its place in the list, n1 and n2 restart one after
//     the other.
//  4. n3 does not count any more: with n1 dead as well, n2 and n4 go on, with every
//     message.
func TestMembersComeAndGo(t *testing.T) {
	requireHoldfast(t)
	t.Parallel()
	s := tale{t: t}
	c := newCluster(t, 4)
	n1, n2, n3, n4 := c.nodes[0], c.nodes[1], c.nodes[2], c.nodes[3]
	c.retired = c.nodes // they end with the test, in the list or not
	list := func(members ...*node) {
		c.nodes = members
		for _, n := range members {
			if n.running() {
				n.stop(t)
			}
			n.configure(t, c)
			n.start(t)
		}
		c.waitFormed(t)
	}
	stored := 0

	s.step(1, "one node")
	list(n1)
	client := newClient(t, n1)
	stream, subject := client.stream, client.subject("a")
	client.create(jetstream.StreamConfig{})
	store := func(through *node) {
		t.Helper()
		client := newClient(t, through)
		for range 10 {
			stored++
			client.mustPublish(subject, fmt.Sprint("message ", stored))
		}
	}
	store(n1)

	s.step(2, "three")
	list(n1, n2, n3)
	store(n3)

	s.step(3, "n4 instead of n3")
	n3.kill(t)
	list(n1, n2, n4)
	store(n4)

	s.step(4, "without n1")
	n1.kill(t)
	leader := c.waitReady(t)
	store(leader)
	client = newClient(t, leader)
	there, err := client.js.Stream(client.ctx, stream)
	if err != nil {
		t.Fatal(err)
	}
	if got := client.readAll(there); len(got) != stored {
		t.Errorf("%d messages, want %d", len(got), stored)
	}
}

// TestBackToOneNode: the way from one node to several can be gone back.
//
//  1. n1 alone stores messages.
//  2. It is to be one of two, and n2 does not come: nobody is served. With the old list n1
//     goes on.
//  3. n2 comes, and votes.
//  4. n1 is to be alone again. n2 still runs, and `found` knows.
//  5. n2 is off. An operator says so, and n1 goes on with every message.
func TestBackToOneNode(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	s := tale{t: t}
	c := newCluster(t, 2)
	n1, n2 := c.nodes[0], c.nodes[1]
	c.retired = c.nodes // they end with the test, in the list or not
	list := func(members ...*node) {
		c.nodes = members
		if n1.running() {
			n1.stop(t)
		}
		n1.configure(t, c)
		n1.start(t)
	}

	s.step(1, "one node")
	list(n1)
	c.waitFormed(t)
	client := newClient(t, n1)
	stream, subject := client.stream, client.subject("a")
	client.create(jetstream.StreamConfig{})
	client.mustPublish(subject, "by one")

	s.step(2, "n2 does not come")
	list(n1, n2)
	n1.wantUnwell(t, "closed to writes: 1 of 2 members are voters", "start n2")
	list(n1)
	c.waitFormed(t)

	s.step(3, "two")
	list(n1, n2)
	n2.start(t)
	c.waitFormed(t)
	newClient(t, n2).mustPublish(subject, "by two")

	s.step(4, "n1 without n2, which runs")
	list(n1)
	eventually(t, readyLimit, "n1 takes n2 for gone", func() error {
		_, risk, err := get(n1.monitorURL("/found?without=n2"))
		if err != nil || !strings.HasPrefix(string(risk), mesh.StillRunning) {
			return fmt.Errorf("it says %q, %v", risk, err)
		}
		return nil
	})

	s.step(5, "n2 is off")
	n2.stop(t)
	n1.orders(t, 0, "found", "--without", "n2")
	c.waitFormed(t)
	client = newClient(t, n1)
	there, err := client.js.Stream(client.ctx, stream)
	if err != nil {
		t.Fatal(err)
	}
	if got := client.readAll(there); len(got) != 2 {
		t.Errorf("%d messages, want 2", len(got))
	}
}

// TestDifferentMemberListsAreTold: two nodes that do not talk to each other say why, and
// not that the other is off.
func TestDifferentMemberListsAreTold(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	c := newCluster(t, 3)
	n1, n2 := c.nodes[0], c.nodes[1]
	n1.start(t)
	c.retired, c.nodes = c.nodes, c.nodes[:2]
	n2.configure(t, c)
	n2.start(t)
	for _, n := range c.nodes {
		eventually(t, readyLimit, n.name+" does not say why it is alone", func() error {
			s, err := n.status()
			for _, m := range s.Members {
				if m.Name != n.name && strings.Contains(m.Reason, "use the same names in the member list of every node") {
					return nil
				}
			}
			return cmp.Or(err, fmt.Errorf("%+v", s.Members))
		})
	}
}
