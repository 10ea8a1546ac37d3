package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"holdfast/test/internal/benchmark"
	"holdfast/test/internal/benchmark/must"
	"holdfast/test/servers"
)

const (
	archiveName = "archive"
	// The changes come a hundred times as fast as one a second. The shortest interval then cuts them into the
	// segments of the default one.
	changePause = 10 * time.Millisecond
	fastArchive = archiveTable + "interval = \"100ms\"\n"
	// dueArchive makes a base due at once, as a day with changes does.
	dueArchive = fastArchive + "keep = \"200ms\"\n"
)

// archiving is the state of the section "archive". It has one node, because each member writes its archive alone.
type archiving struct {
	*turn
	node     *servers.Node
	messages uint64 // published so far
}

// runArchive prints the table for one size.
func runArchive(ctx context.Context, o *options, size int64, out io.Writer) error {
	results, d := benchmark.NewResults(benchmark.Holdfast), disks{dir: o.disks[0].dir}
	err := benchmark.Rounds(ctx, fmt.Sprintf("%s of %d MiB", archiveName, size>>20), 1, results.Targets, func(s *benchmark.Scope, t *servers.Target, _ int) {
		a := &archiving{turn: &turn{options: o, target: t, disks: d, single: true, results: results}}
		a.createCluster(s, "")
		a.node = a.cluster.Nodes[0]
		for _, l := range a.steps(size) {
			must.Do(a.try(s, l))
			a.stop() // so that no step inherits the memory or the work of another
		}
	})
	fmt.Fprintf(out, "%s\nOne run with -history %d -changes %d. %s.\n\n", tables(results), size>>20, o.changes, machine(d, true))
	return err
}

func (a *archiving) steps(size int64) []load {
	hour := a.changes / 24
	return []load{
		step(a.fill(size), "%d MiB of 1 KB", size>>20),
		step(a.measure("", a.change(hour)), "%d changes without an archive", hour),
		step(a.measure(fastArchive, a.awaitArchive), "the first base"),
		step(a.measure(fastArchive, a.change(hour)), "%d changes with an archive", hour),
		step(a.measure(fastArchive, a.change(a.changes-hour)), "the rest of %d changes", a.changes),
		step(a.addBase, "the next base"),
		step(a.restore("--archive", "day"), "restore of the first base and the changes"),
		step(a.measure("", a.backUp), "a backup of that state"),
		step(a.restore("--dir", "backups"), "restore of that backup"),
	}
}

func (a *archiving) stop() {
	a.node.Process.Stop(historyTime)
	a.node.Process = nil
}

// launch starts the node with further tables in its configuration.
func (a *archiving) launch(tables string) {
	a.node.Tables = tables
	must.Get(a.cluster.Configure(a.node.Member))
	a.cluster.Start()
}

func (a *archiving) await(probe func() error) { a.cluster.Await(a.Ctx, historyTime, sampleTime, probe) }

// awaitMessages returns when the node serves every message that was published.
func (a *archiving) awaitMessages() {
	a.await(func() error {
		js, err := a.dial(a.node)
		if err != nil {
			return err
		}
		defer js.Conn().Close()
		s, err := js.Stream(a.Ctx, historyStream)
		if err != nil {
			return err
		}
		return reached("messages are stored", s.CachedInfo().State.Msgs, a.messages)
	})
}

func (a *archiving) fill(size int64) func() {
	return func() {
		a.launch("")
		a.firstStream()
		a.messages = a.publishBurst(a.stream(streamConfig(historyStream)), historyStream, burst{size, bulk, reading})
		a.Sleep(a.settle)
		a.add("on disk", benchmark.Mebibytes, occupiedBytes(a.node))
	}
}

// measure starts the node, and records what it uses for some work and until its archive has that work.
func (a *archiving) measure(tables string, work func()) func() {
	return func() {
		a.launch(tables)
		a.awaitMessages()
		peak, read := a.watchMemory(a.node.Process.PID()), a.meter()
		work()
		a.awaitArchive()
		used := read()
		var status archiveStatus
		must.Do(a.node.Get("/status", &status))
		a.addCost(cost{used.Elapsed, used.Processor, peak()}, "")
		for _, archive := range status.Archives {
			a.add("objects", number, archive.Objects)
			a.add("their size", benchmark.Mebibytes, archive.Bytes)
		}
	}
}

// change publishes single messages, so that each is an entry of the log.
func (a *archiving) change(count int) func() {
	return func() {
		js, began := a.connect(a.node), time.Now()
		for i := range count {
			a.Sleep(time.Until(began.Add(time.Duration(i) * changePause)))
			must.Get(js.Publish(a.Ctx, historyStream+".a", reading()))
			a.messages++
		}
	}
}

// archiveStatus is a part of a node's status.
type archiveStatus struct {
	Applied  uint64
	Archives []struct {
		Index   uint64
		Objects float64 `json:"written_objects"`
		Bytes   float64 `json:"written_bytes"`
	}
}

// awaitArchive returns when the node's archive has every entry, or at once if the node has none.
func (a *archiving) awaitArchive() {
	if a.node.Tables == "" {
		return
	}
	a.await(func() error {
		var status archiveStatus
		if err := a.node.Get("/status", &status); err != nil || len(status.Archives) == 0 {
			return errors.Join(err, errors.New("the status shows no archive"))
		}
		return reached("entries are archived", status.Archives[0].Index, status.Applied)
	})
}

// addBase first keeps the archive as it is under the name "day", which is the longest way for a restore.
func (a *archiving) addBase() {
	a.command("cp", "--archive", "--link", a.node.Path("archive"), a.node.Path("day"))
	bases := func() []string { return must.Get(filepath.Glob(a.node.Path("archive/*/*/base-*"))) }
	old := bases()
	hasNewBase := func() error {
		if !slices.ContainsFunc(bases(), func(name string) bool { return !slices.Contains(old, name) }) {
			return errors.New("the archive has no new base")
		}
		return nil
	}
	a.measure(dueArchive, func() { a.await(hasNewBase) })()
	a.stop()
	must.Do(os.RemoveAll(a.node.Path("archive")))
}
