package mesh

import (
	"slices"
	"testing"

	"holdfast/protocol"
)

// backupOf returns the log of a cluster that has acknowledged these writes.
func backupOf(t *testing.T, writes ...string) []record {
	c := formed(t, switches{}, "old1", "old2", "old3")
	for _, write := range writes {
		c.write("old1", write, "old2")
	}
	return c.nodes["old1"].store.log
}

// restore restarts a node on the store that `holdfast restore` makes of a log.
func (c *cluster) restore(name string, log []record) {
	s := c.blank()
	s.log = slices.Clone(log)
	f := protocol.RestoredFounding(protocol.Attempt{Epoch: s.epoch() + 1, ID: protocol.AttemptID(0xbac00 + len(log))}, uint64(len(log)+1))
	s.lineage, s.term = protocol.Lineage(f.Attempt), s.lastTerm()+1
	s.log = append(s.log, record{term: s.term, lineage: s.lineage, found: &f})
	c.returns(name, s)
}

func (c *cluster) allHold(write string) bool {
	return !slices.ContainsFunc(c.names, func(name string) bool { return !c.nodes[name].store.holds(write) })
}

func TestRestoredClusterStartsWithoutAnOperator(t *testing.T) {
	backup := backupOf(t, "D0")
	for _, on := range [][]string{{"n1"}, {"n3"}, {"n2", "n3"}, {"n1", "n2", "n3"}} {
		c := newCluster(t, 1, "n1", "n2", "n3")
		c.crash("n2")
		c.nodes["n2"].store.replaced = lineage1 // the old cluster's store was corrupt
		c.start("n2")
		for _, name := range on {
			c.restore(name, backup)
		}
		c.link("n1", "n3")
		c.tick(2 * testReportTicks)
		c.must(len(c.judge.founds) == 0 && c.said("first start of a cluster needs every member", "missing: n2 ("), "restored on %v: it does not wait for n2", on)
		c.link(c.names...)
		c.must(c.settleDown() == "" && c.allHold("D0"), "restored on %v: %s", on, c.judge.formed())
		c.must(c.said("no acknowledged write is lost"), "restored on %v: a loss is reported", on)
	}
}

func TestDifferentBackupsNeedADecision(t *testing.T) {
	c := newCluster(t, 1, "n1", "n2", "n3")
	c.proceed = true
	c.restart("n3")
	c.restore("n1", backupOf(t, "D0"))
	c.restore("n2", backupOf(t, "D0", "D1"))
	c.link(c.names...)
	c.tick(4 * testReportTicks)
	c.must(len(c.judge.founds) == 0 && c.alarmed("n1", "leave/") && c.said("different backups"), "no alarm")
	n1 := c.nodes["n1"]
	c.must(n1.core.Discard(n1.store.id) == nil, "the discard is refused")
	n1.gaveUp = true
	c.must(c.settleDown() == "" && c.allHold("D1"), "not formed: %s", c.judge.formed())
}

// A restored store joins neither the cluster that the backup came from, nor one that was restored from
// the same backup earlier, although that one has all of its log.
func TestRestoredStoreJoinsNoRunningCluster(t *testing.T) {
	for _, again := range []bool{false, true} {
		c := formed(t, switches{}, "n1", "n2", "n3")
		backup := c.nodes["n1"].store.log
		if again {
			c = newCluster(t, 1, "n1", "n2", "n3")
			c.restore("n1", backup)
			c.link(c.names...)
			c.must(c.settleDown() == "", "not formed: %s", c.judge.formed())
		}
		running := c.nodes["n1"].store.lineage
		c.restore("n3", backup)
		restored := c.nodes["n3"].store
		c.link(c.names...)
		c.must(c.settleDown() != "" && c.alarmed("n3", "stay/") && c.said("restored from a backup"), "again=%t: no alarm", again)
		c.must(c.nodes["n3"].store == restored && !restored.frozen(), "again=%t: the restore is undone", again)
		c.must(c.nodes["n1"].store.lineage == running && !c.nodes["n1"].store.frozen(), "again=%t: the running cluster gave way", again)
	}
}

func TestOldStoreWithLaterWritesStaysOutOfARestoredCluster(t *testing.T) {
	c := formed(t, switches{}, "n1", "n2", "n3")
	backup := slices.Clone(c.nodes["n1"].store.log)
	c.write("n1", "later", "n3")
	old := c.wipe("n3")
	c.wipe("n2")
	c.restore("n1", backup)
	c.link(c.names...)
	c.must(c.settleDown() == "", "not formed: %s", c.judge.formed())
	c.returns("n3", old)
	c.crash("n1") // without a leader, an old store would follow a successor
	c.link("n2", "n3")
	c.tick(2 * testReportTicks)
	c.start("n1")
	c.link(c.names...)
	c.must(c.settleDown() != "" && c.nodes["n3"].store == old && c.alarmed("n3", "stay/"), "the old store was given up")
}
