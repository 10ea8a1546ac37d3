package integration

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/testdisk"
	"holdfast/test/tier"
)

// fiveMessages creates a stream at a node and publishes five messages to it.
func fiveMessages(t *testing.T, n *node) (*client, *ledger) {
	t.Helper()
	client, stored := newClient(t, n), newLedger()
	client.create(jetstream.StreamConfig{})
	for i := range 5 {
		stored.record(fmt.Sprint(i), client.mustPublish(client.subject("a"), fmt.Sprint(i)), nil)
	}
	return client, stored
}

// wantNoAcknowledgement fails if the node acknowledges a publish.
func (n *node) wantNoAcknowledgement(t *testing.T, subject string) {
	t.Helper()
	client := newClient(t, n)
	if ack, err := client.js.Publish(client.ctx, subject, []byte("must fail")); err == nil {
		t.Fatalf("%s acknowledges sequence %d", n.name, ack.Sequence)
	}
}

// markLeaving writes the node's file with the list of c, in which the other nodes are marked as leaving.
func (n *node) markLeaving(t *testing.T, c *cluster, leaving ...*node) {
	t.Helper()
	text := c.toml(n)
	for _, other := range leaving {
		entry := fmt.Sprintf("name   = %q\n", other.name)
		text = strings.Replace(text, entry, entry+"leaving = true\n", 1)
	}
	write(t, n.path("holdfast.toml"), text)
}

// inBothReleases runs a test on three nodes of this release, and on three of the previous one.
func inBothReleases(t *testing.T, test func(t *testing.T, c *cluster)) {
	requireHoldfast(t)
	t.Parallel()
	t.Run("this release", func(t *testing.T) { test(t, startCluster(t, 3)) })
	t.Run("previous release", func(t *testing.T) { test(t, startPreviousRelease(t).cluster) })
}

// leftBehind lets n1 found a lineage alone, with this release, while n2 and n3 are off.
func leftBehind(t *testing.T, c *cluster) (old []*node, subject string) {
	c.waitFormed(t)
	n1, old := c.nodes[0], c.nodes[1:]
	client, _ := fiveMessages(t, n1)
	eventually(t, callLimit, "n1 lags", func() error {
		if a, b := n1.mustStatus(t).Applied, c.waitFormed(t).freshStatus(t).Applied; a != b {
			return fmt.Errorf("it has applied %d of %d", a, b)
		}
		return nil
	})
	for _, n := range old {
		n.kill(t)
	}
	c.retired, c.nodes = c.nodes, c.nodes[:1]
	n1.stop(t)
	n1.program = ""
	n1.configure(t, c)
	n1.start(t)
	n1.wantUnwell(t, "no leader")
	n1.orders(t, 0, "found", "--without", "n2,n3")
	c.waitFormed(t)
	newClient(t, n1).mustPublish(client.subject("a"), "by n1 alone")
	return old, client.subject("a")
}

// Members that an operator named absent return with their old list. They do not serve.
func TestAbsentMembersStopWhenTheyReachTheirSuccessor(t *testing.T) {
	tier.Long(t)
	inBothReleases(t, func(t *testing.T, c *cluster) {
		old, subject := leftBehind(t, c)
		for _, n := range old {
			n.start(t)
		}
		for _, n := range old {
			n.wantUnwell(t, "on n1 has replaced its lineage")
			n.wantNoAcknowledgement(t, subject)
		}
		check(t, "sequence at n1", newClient(t, c.nodes[0]).mustPublish(subject, "later").Sequence, 7)
		check(t, "alarms of n1", len(c.nodes[0].mustStatus(t).Alarms), 0)
	})
}

// n4 runs alone, restored from a backup, and one follower gets a list with n4. The follower's clients stay
// with their cluster.
func TestFollowerKeepsItsClientsFromAStrayNode(t *testing.T) {
	tier.Long(t)
	inBothReleases(t, func(t *testing.T, c *cluster) {
		follower := c.others(c.waitFormed(t))[0]
		client, stored := fiveMessages(t, follower)
		alone := newCluster(t, 1)
		n4 := alone.nodes[0]
		alone.name, alone.secretFile, n4.name = c.name, c.secretFile, "n4"
		n4.configure(t, alone)
		write(t, n4.path("backup"), string(follower.backUp(t)))
		if e := runToEnd(t, nil, "restore", "--config", n4.path("holdfast.toml"), "--file", n4.path("backup")); e.code != 0 {
			t.Fatal(e.output)
		}
		n4.start(t)
		alone.waitFormed(t)

		four := *c
		four.nodes = append(slices.Clone(c.nodes), n4)
		follower.configure(t, &four)
		follower.reload(t)
		n4.wantStatusText(t, follower.name+" is not in the member list and is running with data", true)
		follower.wantStatusText(t, "[n4] on n4", true) // they are connected
		for i := range 20 {
			stored.record(fmt.Sprint("later ", i), client.mustPublish(client.subject("a"), fmt.Sprint("later ", i)), nil)
		}
		stored.verify(t, c.others(follower)[0], client.stream)
	})
}

// They return while their successor is off, and acknowledge a message. Once they reach the successor
// they stop, and both sides raise an alarm. The advice of the alarm makes them members again.
func TestAbsentMembersThatServedRaiseAnAlarm(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	c := startCluster(t, 3)
	old, subject := leftBehind(t, c)
	n1 := c.nodes[0]
	n1.stop(t)
	c.nodes = old
	for _, n := range old {
		n.start(t)
	}
	c.waitReady(t)
	newClient(t, old[0]).mustPublish(subject, "by the old members")
	n1.start(t)
	for _, n := range old {
		n.wantUnwell(t, "this node has stopped serving")
		n.wantNoAcknowledgement(t, subject)
		n1.wantStatusText(t, n.name+" is not in the member list and is running in lineage", true)
	}

	store := n1.mustStatus(t).Store
	c.nodes = c.retired
	n1.configure(t, c)
	n1.reload(t)
	for _, n := range old {
		n.orders(t, 0, "discard", n.mustStatus(t).Store)
	}
	c.waitFormed(t)
	check(t, "store of n1", n1.mustStatus(t).Store, store)
	check(t, "sequence at n3", newClient(t, old[1]).mustPublish(subject, "together").Sequence, 7)
}

// n1 gets the new list first, and then loses its store.
func TestBlankNodeWithTheNewListStartsNoSecondCluster(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	c := startCluster(t, 3)
	c.waitFormed(t)
	all, s := c.nodes, tale{t: t}
	c.retired = all
	n1, old := all[0], all[1:]
	client, stored := fiveMessages(t, n1)

	s.step(1, "the list is edited directly, and the others can be heard")
	n1.kill(t)
	n1.wipe(t)
	c.nodes = all[:1]
	n1.configure(t, c)
	n1.start(t)
	n1.wantUnwell(t, "n2 (has data but is not in the member list)")

	s.step(2, "the others are marked as leaving, and cannot be heard")
	n1.kill(t)
	for _, n := range old {
		n.pause(t)
	}
	c.nodes = all
	n1.markLeaving(t, c, old...)
	n1.start(t)
	n1.wantUnwell(t, "n2 (is leaving", "n3 (is leaving", "not connected for 4 s") // longer than a blank node listens

	s.step(3, "they come back, and the change completes")
	for _, n := range old {
		n.resume(t)
	}
	c.waitFormed(t)
	for _, n := range old {
		n.markLeaving(t, c, old...)
		n.reload(t)
	}
	n1.wantStatusText(t, "the change is complete; stop n2 and n3", true)
	for _, n := range old {
		n.stop(t)
	}
	c.nodes = all[:1]
	n1.configure(t, c)
	n1.reload(t)
	n1.wantStatusText(t, "member list:", false)
	stored.verify(t, n1, client.stream)
}

// The power fails after every file has the new list, and before any node has reloaded it.
func TestChangeOfMembersCompletesAfterAPowerFailure(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	for name, marked := range map[string]bool{"marked as leaving": true, "deleted from the list": false} {
		t.Run(name, func(t *testing.T) {
			c := startCluster(t, 3)
			c.waitFormed(t)
			all := c.nodes
			client, stored := fiveMessages(t, all[0])
			for _, n := range all {
				n.kill(t)
				n.markLeaving(t, c, all[1:]...)
			}
			c.retired, c.nodes = all, all[:1]
			for _, n := range all {
				if !marked {
					write(t, n.path("holdfast.toml"), strings.Replace(c.toml(n), fmt.Sprintf("routes = %q\n", n.routesAddress()), "", 1))
				}
				n.start(t)
			}
			eventually(t, readyLimit, "the change does not complete", func() error {
				if s, err := all[0].status(); err != nil || !s.Serving || len(s.Members) != 1 {
					return fmt.Errorf("%v\n%s", err, all[1].lastLines(3))
				}
				return nil
			})
			for _, n := range all[1:] {
				n.wantUnwell(t, "this node is", "the cluster") // not a member, or leaving if it has missed its removal
				n.stop(t)
			}
			stored.verify(t, all[0], client.stream)
			newClient(t, all[0]).mustPublish(client.subject("a"), "alone")
		})
	}
}

// The disk has no space for the copy that a rename writes. The node then runs under its old name.
func TestFailedRenameChangesNothing(t *testing.T) {
	tier.Long(t)
	disk := diskForTests(t)
	t.Parallel()
	c := newCluster(t, 1)
	c.storesIn(t, disk.Path())
	n := c.nodes[0]
	n.start(t)
	c.waitFormed(t)
	client, stored := fiveMessages(t, n)
	program := n.process.Program()
	n.stop(t)

	disk.Fail(func(o testdisk.Operation) syscall.Errno {
		if o.Kind == "write" && strings.Contains(o.Path, "store-") && strings.Contains(o.Path, ".tmp") {
			return syscall.ENOSPC
		}
		return 0
	})
	n.name = "other"
	n.configure(t, c)
	if out, err := exec.Command(program, "rename", "--config", n.path("holdfast.toml")).CombinedOutput(); err == nil || !strings.Contains(string(out), "space") {
		t.Fatalf("rename on a full disk: %v\n%s", err, out)
	}
	disk.Fail(nil)

	n.name = "n1"
	n.configure(t, c)
	n.start(t)
	eventually(t, 3*callLimit, "the node does not serve", n.answers)
	stored.verify(t, n, client.stream)
}
