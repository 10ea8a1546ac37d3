package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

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
	node     *node
	messages uint64 // published so far
}

// runArchive prints the table for one size.
func runArchive(ctx context.Context, o *options, size int64, program string) error {
	results, d := newResults(servers.Targets[:1]), disks{dir: o.disks[0].dir}
	a := &archiving{turn: &turn{options: o, target: servers.Targets[0], program: program, disks: d, results: results}}
	fmt.Fprintf(os.Stderr, "%s of %d MiB\n", archiveName, size>>20)
	err := a.runSteps(ctx, a.steps(size))
	fmt.Printf("%s\nOne run with -history %d -changes %d. %s.\n\n", results.table(), size>>20, o.changes, machine(d, true))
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
		step(a.backUp, "a backup of that state"),
		step(a.restore("--dir", "backups"), "restore of that backup"),
	}
}

// runSteps stops the node after each step, so that no step inherits the memory or the work of another.
func (a *archiving) runSteps(ctx context.Context, steps []load) (err error) {
	folder, err := os.MkdirTemp(a.disks.dir, archiveName+"-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(folder)) }()
	a.cluster = &cluster{Cluster: servers.Cluster{Name: "bench", Folder: folder}}
	nodes, err := a.cluster.OnLoopback(a.target, a.program, 1)
	if err != nil {
		return err
	}
	a.node = &node{Node: nodes[0]}
	a.cluster.nodes = []*node{a.node}
	for _, a.load = range steps {
		err := errors.Join(a.load.run(a.turn, ctx), a.cluster.dead())
		a.disconnect()
		a.stop()
		if err != nil {
			return fmt.Errorf("%s: %w", a.load.name, err)
		}
	}
	return nil
}

func (a *archiving) stop() {
	if a.node.Process != nil {
		a.node.Process.Stop(historyTime)
		a.node.Process = nil
	}
}

// launch starts the node with further tables in its configuration.
func (a *archiving) launch(tables string) error {
	a.node.Tables = tables
	if _, err := a.cluster.Configure(a.node.Member); err != nil {
		return err
	}
	return a.node.Start()
}

// await repeats a probe until it succeeds or the node has ended.
func (a *archiving) await(ctx context.Context, probe func() error) error {
	err := servers.Await(ctx, historyTime, sampleTime, func() error {
		if !a.node.Process.Running() {
			return nil
		}
		return probe()
	})
	return errors.Join(err, a.node.Ended())
}

// awaitMessages returns when the node serves every message that was published.
func (a *archiving) awaitMessages(ctx context.Context) error {
	return a.await(ctx, func() error {
		defer a.disconnect()
		js, err := a.connect(a.node)
		if err != nil {
			return err
		}
		s, err := js.Stream(ctx, historyStream)
		if err != nil {
			return err
		}
		return reached("messages are stored", s.CachedInfo().State.Msgs, a.messages)
	})
}

func (a *archiving) fill(size int64) func(context.Context) error {
	return func(ctx context.Context) (err error) {
		if err := a.launch(""); err != nil {
			return err
		}
		if err := a.firstStream(ctx); err != nil {
			return err
		}
		if _, err := a.stream(ctx, streamConfig(historyStream)); err != nil {
			return err
		}
		if a.messages, err = a.publishBurst(ctx, a.node, historyStream, burst{size, bulk, reading}); err != nil {
			return err
		}
		servers.Wait(ctx, a.settle)
		_, occupied, err := a.node.StoreBytes()
		a.add("on disk", mebibytes, float64(occupied))
		return err
	}
}

// measure starts the node, and records what it uses for some work and until its archive has that work.
func (a *archiving) measure(tables string, work func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		if err := a.launch(tables); err != nil {
			return err
		}
		if err := a.awaitMessages(ctx); err != nil {
			return err
		}
		peak := watchMemory(a.node.Process.PID())
		before, beforeErr := usageOf(a.node)
		err := work(ctx)
		if err == nil {
			err = a.awaitArchive(ctx)
		}
		after, afterErr := usageOf(a.node)
		status, statusErr := a.status()
		peakBytes := peak()
		if err := errors.Join(beforeErr, err, afterErr, statusErr); err != nil {
			return err
		}
		a.addCost(cost{after.at.Sub(before.at), after.processor - before.processor, peakBytes}, "")
		for _, archive := range status.Archives {
			a.add("objects", number, archive.Objects)
			a.add("their size", mebibytes, archive.Bytes)
		}
		return nil
	}
}

// change publishes single messages, so that each is an entry of the log.
func (a *archiving) change(count int) func(context.Context) error {
	return func(ctx context.Context) error {
		js, err := a.connect(a.node)
		if err != nil {
			return err
		}
		began := time.Now()
		for i := range count {
			servers.Wait(ctx, time.Until(began.Add(time.Duration(i)*changePause)))
			if _, err := js.Publish(ctx, historyStream+".a", reading()); err != nil {
				return err
			}
			a.messages++
		}
		return nil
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

func (a *archiving) status() (status archiveStatus, err error) {
	err = a.node.Get("/status", &status)
	return status, err
}

// awaitArchive returns when the node's archive has every entry, or at once if the node has none.
func (a *archiving) awaitArchive(ctx context.Context) error {
	if a.node.Tables == "" {
		return nil
	}
	return a.await(ctx, func() error {
		status, err := a.status()
		if err != nil || len(status.Archives) == 0 {
			return errors.Join(err, errors.New("the status shows no archive"))
		}
		return reached("entries are archived", status.Archives[0].Index, status.Applied)
	})
}

// addBase first keeps the archive as it is under the name "day", which is the longest way for a restore.
func (a *archiving) addBase(ctx context.Context) error {
	if _, err := runMeasured(ctx, "cp", "--archive", "--link", a.node.Path("archive"), a.node.Path("day")); err != nil {
		return err
	}
	bases := func() []string {
		names, _ := filepath.Glob(a.node.Path("archive/*/*/base-*")) // only a bad pattern is an error
		return names
	}
	old := bases()
	err := a.measure(dueArchive, func(ctx context.Context) error {
		return a.await(ctx, func() error {
			if !slices.ContainsFunc(bases(), func(name string) bool { return !slices.Contains(old, name) }) {
				return errors.New("the archive has no new base")
			}
			return nil
		})
	})(ctx)
	a.stop()
	return errors.Join(err, os.RemoveAll(a.node.Path("archive")))
}
