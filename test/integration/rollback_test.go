package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/test/tier"
)

// rolledBack brings a cluster into this state, with all nodes off: only holder has the 200
// newest messages of orders, because one other member missed them and the third was put back
// to a backup from before them. remove takes the holder away.
func rolledBack(t *testing.T, remove func(*node, testing.TB)) (c *cluster, holder *node, orders *channel) {
	t.Helper()
	c = startCluster(t, 3)
	holder = c.waitFormed(t)
	back, away := c.others(holder)[0], c.others(holder)[1]
	orders = &channel{name: "ORDERS", subject: "orders"}
	orders.create(t, holder, "old", 10)
	c.waitStored(t)
	away.stop(t)

	// The restart makes the two elect a leader in a term that the backup does not know.
	back.stop(t)
	backup := back.path("backup")
	if err := os.CopyFS(backup, os.DirFS(back.store())); err != nil {
		t.Fatal(err)
	}
	back.start(t)
	c.waitReady(t)
	orders.publish(t, holder, numbered("new", 200)...)
	remove(holder, t)
	back.kill(t)
	back.wipe(t)
	if err := os.Rename(backup, back.store()); err != nil {
		t.Fatal(err)
	}
	return c, holder, orders
}

func killed(n *node, t testing.TB) { n.kill(t) }

// A rolled-back member and one that lags are a majority. They must not elect a leader while
// the member that has everything is starting too.
func TestColdStartWithARolledBackMemberLosesNothing(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	c, holder, orders := rolledBack(t, killed)
	others := c.others(holder)
	for _, n := range others {
		n.start(t)
	}
	others[0].wantUnwell(t, "is waiting up to 3 s for "+holder.name)
	holder.start(t)
	c.waitFormed(t)
	orders.verify(t, c.nodes...)
	for _, n := range c.nodes {
		if kept := n.storeFiles(t, true); len(kept) > 0 {
			t.Errorf("%s quarantined %q", n.name, kept)
		}
	}
}

// If that member comes too late, the cluster keeps serving and the loss is reported until an
// operator has dealt with the store that holds the messages.
func TestOverwrittenMessagesAreReported(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	c, holder, orders := rolledBack(t, killed)
	for _, n := range c.others(holder) {
		n.start(t)
	}
	leader := c.waitReady(t)
	orders.messages = orders.messages[:10]
	orders.publish(t, leader, numbered("later", 300)...)

	holder.start(t)
	holder.wantMetric(t, "holdfast_lost_messages 200")
	c.waitFormed(t)
	orders.verify(t, c.nodes...)
	if log := holder.logSince(t, 0); strings.Contains(log, "quarantined it; rejoining") || !contains(log, "level=ERROR", "acknowledged writes are lost") {
		t.Errorf("the log of %s blames the store, or is silent:\n%s", holder.name, log)
	}

	holder.stop(t)
	holder.start(t)
	c.waitFormed(t)
	kept := holder.storeFiles(t, true)
	if alarms := holder.mustStatus(t).Alarms; len(kept) != 1 || len(alarms) != 1 || !contains(alarms[0], "200 messages", kept[0]) {
		t.Fatalf("after a restart the alarms are %q and the quarantine has %q", alarms, kept)
	}
	export := holder.path("lost.jsonl")
	if e := runToEnd(t, nil, "inspect", "--file", kept[0], "--export", export); e.code != 0 {
		t.Fatalf("inspect: %s", e.output)
	}
	if lines, err := os.ReadFile(export); err != nil || strings.Count(string(lines), `"sequence"`) < 210 {
		t.Errorf("the quarantined store gives %d lines: %v", strings.Count(string(lines), "\n"), err)
	}
	holder.orders(t, 0, "discard", filepath.Base(kept[0]))
	holder.wantMetric(t, "holdfast_alarms 0")
}

// The holder may also have been cut off instead of stopped. It then remembers what the
// rolled-back store was, but that must not cost the serving majority its second voter.
func TestLateHolderDoesNotUnseatTheRolledBackMember(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	c, holder, orders := rolledBack(t, (*node).pause)
	rest := c.others(holder)
	for _, n := range rest {
		n.start(t)
	}
	all := c.nodes
	c.nodes = rest
	leader := c.waitReady(t)
	c.nodes = all
	orders.messages = orders.messages[:10]
	orders.publish(t, leader, "later")

	holder.resume(t)
	holder.wantMetric(t, "holdfast_lost_messages 200")
	c.waitFormed(t)
	orders.verify(t, c.nodes...)
	for _, n := range rest {
		if kept := n.storeFiles(t, true); len(kept) > 0 {
			t.Errorf("%s quarantined %q", n.name, kept)
		}
	}
}

// diskless brings a cluster into this state, with all nodes off: n2 and n3 ran once without
// their disks, n1 founded a new lineage that acknowledged 200 messages, and the disks are back.
// unheard messages were acknowledged before that without n1.
func diskless(t *testing.T, unheard int) (c *cluster, orders *channel) {
	t.Helper()
	c = newCluster(t, 3)
	c.whenLost = "continue"
	for _, n := range c.nodes {
		n.configure(t, c)
		n.start(t)
	}
	c.waitFormed(t)
	n1, rest := c.nodes[0], c.nodes[1:]
	orders = &channel{name: "ORDERS", subject: "orders"}
	orders.create(t, n1, "old", 10)
	c.waitStored(t)
	n1.stop(t)
	orders.publish(t, c.waitReady(t), numbered("unheard", unheard)...)
	orders.messages = orders.messages[:10]

	for _, n := range rest {
		n.stop(t)
		if err := os.Rename(n.store(), n.path("disk")); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range c.nodes {
		n.start(t)
	}
	c.waitFormed(t)
	orders.publish(t, n1, numbered("new", 200)...)
	c.waitStored(t)
	for _, n := range c.nodes {
		n.kill(t)
	}
	for _, n := range rest {
		n.wipe(t)
		if err := os.Rename(n.path("disk"), n.store()); err != nil {
			t.Fatal(err)
		}
	}
	return c, orders
}

func TestOldDisksJoinTheLaterLineage(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	for name, story := range map[string]struct {
		unheard int
		late    bool // n1 starts when the others have elected a leader
	}{"together": {}, "n1 is late": {late: true}, "with messages that n1 never had": {unheard: 5}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, orders := diskless(t, story.unheard)
			for _, n := range c.nodes[1:] {
				n.start(t)
			}
			if story.late {
				c.waitReady(t)
			}
			c.nodes[0].start(t)
			c.waitFormed(t)
			orders.publish(t, c.nodes[1], "last")
			orders.verify(t, c.nodes...)
			c.nodes[0].wantMetric(t, "holdfast_alarms 0")
			for _, n := range c.nodes[1:] {
				n.wantMetric(t, fmt.Sprint("holdfast_lost_messages ", story.unheard))
				n.wantMetric(t, fmt.Sprint("holdfast_alarms ", min(story.unheard, 1)))
			}
		})
	}
}

// If the old lineage has acknowledged new writes by the time n1 comes, both have data of their
// own. The cluster keeps serving, and nobody is told to discard the store of n1.
func TestRevivedLineageIsReported(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	c, orders := diskless(t, 0)
	n1, rest := c.nodes[0], c.nodes[1:]
	for _, n := range rest {
		n.start(t)
	}
	revived := &channel{name: orders.name, subject: orders.subject, messages: orders.messages[:10:10]}
	revived.publish(t, c.waitReady(t), "revived")
	n1.start(t)
	for _, n := range c.nodes {
		n.wantMetric(t, "holdfast_alarms 1")
	}
	revived.publish(t, rest[0], "still served")
	newer := n1.mustStatus(t).Store
	for _, n := range c.nodes {
		alarm := n.mustStatus(t).Alarms[0]
		if strings.Contains(alarm, "discard "+newer) || !contains(alarm, "discard "+rest[0].mustStatus(t).Store, "discard "+rest[1].mustStatus(t).Store) {
			t.Errorf("%s advises: %s", n.name, alarm)
		}
	}

	for _, n := range rest {
		n.orders(t, 0, "discard", n.mustStatus(t).Store)
	}
	c.waitFormed(t)
	orders.verify(t, c.nodes...)
	for _, n := range c.nodes {
		n.wantMetric(t, "holdfast_alarms 0")
	}
}

// Three blank members are no new cluster while a former member runs with all the data.
func TestNoFirstBootWhileAFormerMemberHasData(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	c := newCluster(t, 4)
	n1, n2, n3, n4 := c.nodes[0], c.nodes[1], c.nodes[2], c.nodes[3]
	c.retired = c.nodes // they end with the test, in the list or not
	start := func(list []*node, nodes ...*node) {
		c.nodes = list
		for _, n := range nodes {
			n.configure(t, c)
			n.start(t)
		}
	}
	old, replaced := []*node{n1, n2, n3}, []*node{n1, n2, n4}
	start(old, old...)
	c.waitFormed(t)
	orders := &channel{name: "ORDERS", subject: "orders"}
	orders.create(t, n1, "kept", 10)
	c.waitStored(t)
	for _, n := range []*node{n2, n1} { // the founder leads, and its end would let n2 elect n3
		n.kill(t)
		n.wipe(t)
	}
	n3.wantMetric(t, "holdfast_leader 0") // a leader would give the others its data, and the advice could name one of them

	start(replaced, replaced...)
	for _, n := range replaced {
		n.wantUnwell(t, "n3 (has data but is not in the member list)", "add n3 to the member list")
	}

	// The advice helps.
	for _, n := range replaced {
		n.kill(t) // it may still be starting, and then SIGTERM ends it at once too
	}
	start(old, n1, n2)
	n3.wantUnwell(t, "`holdfast found` on n3")
	n3.orders(t, 0, "found")
	c.waitFormed(t)
	orders.verify(t, old...)
}
