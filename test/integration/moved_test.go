package integration

import (
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/tier"
)

// TestMemberMoves gives a member another machine with another address, and then tells
// the others, one after the other. A majority serves all the time.
//
//  1. Three nodes; n3's machine is gone for good.
//  2. A new one is n3, at another address. It has the new member list, n1 and n2 go on
//     with the old one. It gets everything back and votes.
//  3. n1 is stopped for the new list. Messages are published meanwhile: that takes n2
//     and the new n3, although n2 has the old address of n3.
//  4. The same with n2.
func TestMemberMoves(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	s := tale{t: t}
	s.step(1, "n3's machine is gone")
	c := startCluster(t, 3)
	moved := c.nodes[2]
	client := newClient(t, c.nodes[0])
	stream := client.create(jetstream.StreamConfig{})
	client.publish("a", "before")
	moved.kill(t)
	moved.wipe(t)

	s.step(2, "n3 is back at another address")
	moved.at = freeAddress(t)
	moved.configure(t, c)
	moved.start(t)
	c.waitFormed(t)
	for i, n := range c.nodes[:2] {
		s.step(3+i, "%s is stopped for the new list", n.name)
		n.stop(t)
		other := withConnection(t, c.nodes[1-i].connect(t))
		if _, err := other.js.Publish(other.ctx, client.subject("a"), []byte(n.name)); err != nil {
			t.Errorf("publish while %s is stopped: %v", n.name, err)
		}
		n.configure(t, c)
		n.start(t)
		c.waitFormed(t)
	}
	check(t, "messages", client.info(stream).State.Msgs, 3)
}
