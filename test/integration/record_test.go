package integration

import (
	"encoding/json"
	"errors"
	"os"
	"testing"

	"holdfast/test/tier"
	"holdfast/test/wait"
)

func TestASiteThatHasServedStartsEmptyOnlyByOrderOrWithAWarning(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	const stream = "[[stream]]\nname = \"S\"\nsubjects = [\"s\"]\n"
	site := newCluster(t, 3).configureAll(t, "", stream)
	restart := func(change func(n *node)) {
		for _, n := range site.nodes {
			n.stop(t)
		}
		for _, n := range site.nodes {
			change(n)
			n.configure(t, site)
			n.start(t)
		}
	}
	allShow := func(text string, shows bool) {
		t.Helper()
		for _, n := range site.nodes {
			n.wantStatusText(t, text, shows)
		}
	}
	foundEmpty := func() string {
		return runToEnd(t, nil, "found", "--empty", "--yes", "--config", site.nodes[1].path("holdfast.toml")).output
	}
	const warning = "; this warning "
	newClient(t, site.startFormed(t)).mustPublish("s", "reading")
	wantWords(t, foundEmpty(), "has data, so the cluster cannot start empty")

	// One record is enough, also if its member is not the founder.
	restart(func(n *node) {
		n.elsewhere = n.path("second")
		if n != site.nodes[2] {
			must(t, os.Remove(n.path("holdfast.toml.record")))
		}
	})
	allShow("holdfast found --empty", true)
	wantWords(t, foundEmpty(), "the cluster has started")
	leader := site.waitReady(t)
	allShow(warning, false)
	wantWords(t, newClient(t, leader).api("STREAM.INFO.S", ""), `"messages":0,`)
	newClient(t, leader).mustPublish("s", "reading")

	// A member that can copy the data does not wait.
	restart(func(*node) { site.nodes[0].elsewhere = site.nodes[0].path("third") })
	site.waitReady(t)
	allShow(warning, false)

	restart(func(n *node) {
		n.wipe(t)
		if n != site.nodes[2] {
			must(t, os.WriteFile(n.path("holdfast.toml.record"), []byte("corrupt"), 0o600))
		}
	})
	site.waitReady(t)
	allShow(warning, true)
	restart(func(*node) {})
	site.waitReady(t)
	allShow("stays until you run `holdfast losses --clear`", true)

	// This member knows of the loss only from another one.
	wantWords(t, site.nodes[0].run(t, 0, "losses"), "the cluster lacks data")
	wantWords(t, site.nodes[0].run(t, 0, "losses", "--clear", "--yes"), "is cleared")
	allShow(warning, false)
	restart(func(*node) {})
	site.waitReady(t)
	allShow(warning, false)
}

func TestARecordOnARAMDiskIsAWarning(t *testing.T) {
	requireHoldfast(t)
	t.Parallel()
	dir, err := os.MkdirTemp("/dev/shm", "holdfast-record-")
	if err != nil {
		t.Skip(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	site := newCluster(t, 1)
	site.nodes[0].settings = `record_dir = "` + dir + `"`
	site.nodes[0].configure(t, site)
	site.startFormed(t).wantStatusText(t, "a boot may erase this member's record", true)
}

// Any member may lead after a crash, and only its record can then show that the stores are copies from before the last run.
func TestEachRecordHasAnEntryOfThePresentRun(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	site := newCluster(t, 3)
	site.startFormed(t)
	reached := func(n *node) uint64 {
		var file struct {
			Record struct{ Reached struct{ Index uint64 } }
		}
		text, err := os.ReadFile(n.path("holdfast.toml.record"))
		must(t, errors.Join(err, json.Unmarshal(text, &file)))
		return file.Record.Reached.Index
	}
	var before uint64
	for _, n := range site.nodes {
		n.stop(t)
		before = max(before, reached(n))
	}
	site.startFormed(t)
	for _, n := range site.nodes {
		wait.Until(t, readyLimit, n.name+" records a later entry", func() bool { return reached(n) > before })
	}
}
