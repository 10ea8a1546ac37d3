package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/internal/benchmark"
	"holdfast/test/servers"
)

const (
	historyName = "history"
	// historyStream is the only stream with messages in each cluster of the section.
	historyStream = "history"
	// historyTime bounds a replay, a start and a catch-up.
	historyTime    = 30 * time.Minute
	maxMissedBytes = 300 << 20
)

// history is the state of one cluster of the section "history".
type history struct {
	*turn
	size      int64
	config    jetstream.StreamConfig
	messages  uint64 // published so far
	emptyIdle benchmark.Usage
}

// runHistory prints the table for one size.
func runHistory(ctx context.Context, o *options, size int64, out io.Writer) (failures error) {
	targets := slices.DeleteFunc(slices.Clone(o.targets), func(t *servers.Target) bool { return t == limit })
	if len(targets) == 0 {
		return nil
	}
	results, d := benchmark.NewResults(targets...), disks{dir: o.disks[0].dir}
	for _, script := range []func(*history) []load{(*history).readings, (*history).logLines, (*history).backups} {
		run := func(s *benchmark.Scope, t *servers.Target, _ int) {
			h := &history{turn: &turn{options: o, target: t, disks: d, results: results}, size: size, config: streamConfig(historyStream)}
			h.run(s, script(h))
		}
		failures = errors.Join(failures, benchmark.Rounds(ctx, fmt.Sprintf("%s of %d MiB", historyName, size>>20), 1, targets, run))
	}
	fmt.Fprintf(out, "%s\nOne run with -history %d, and %v after each burst. %s.\n\n", tables(results), size>>20, o.settle, machine(d, false))
	return failures
}

func step(run func(), format string, args ...any) load {
	title := fmt.Sprintf(format, args...)
	return load{name: title, title: title, run: func(*turn) { run() }}
}

func (h *history) readings() []load {
	missed := min(h.size*3/10, maxMissedBytes)
	return []load{
		step(h.idleEmpty, "an idle node with an empty store"),
		step(h.store(burst{h.size, 10, reading}), "%d MiB of 1 KB, ten at a time", h.size>>20),
		step(h.idleFull, "an idle node with that store"),
		step(h.replay, "replay of that stream"),
		step(h.coldStart, "start after SIGKILL, cold cache"),
		step(h.catchUp(burst{missed, bulk, reading}), "a follower misses %d MiB, published in bulk", missed>>20),
		step(h.catchUp(burst{missed, 10, reading}), "a follower misses %d MiB, ten at a time", missed>>20),
	}
}

func (h *history) logLines() []load {
	h.config.Compression = jetstream.S2Compression
	return []load{
		step(h.store(burst{h.size / 10, bulk, logLines()}), "%d MiB of JSON log lines with `compression: s2`", h.size/10>>20),
		step(h.replay, "replay of the log lines"),
	}
}

func (h *history) backups() []load {
	return []load{
		step(h.backUpAfter(burst{h.size / 10, bulk, reading}), "a first backup of %d MiB", h.size/10>>20),
		step(h.backUpAfter(burst{h.size / 200, bulk, reading}), "a second backup, after 5 %% more"),
	}
}

func (h *history) isHoldfast() bool { return h.target.Source != servers.Named("default").Source }

// store publishes a burst, and measures the leader's store once it has settled.
func (h *history) store(b burst) func() {
	return func() {
		leader, began := h.stream(h.config), time.Now()
		h.publish(leader, b)
		h.add("published", benchmark.PerSecond, float64(h.messages)/time.Since(began).Seconds())
		h.Sleep(h.settle)
		h.add("on disk", benchmark.Mebibytes, occupiedBytes(leader))
		eachFile(leader.Store, func(path string, size int64) {
			if h.isHoldfast() && filepath.Ext(path) == ".db" {
				h.add("length of the index file, at most 512 MiB on armv7", benchmark.Mebibytes, float64(size))
			}
		})
	}
}

// measureIdle runs between two rounds of the scrub, because the nodes started with empty stores.
func (h *history) measureIdle() benchmark.Usage {
	h.Sleep(3 * h.Length)
	read := h.meter()
	h.Sleep(lightFactor * h.Length)
	used := read()
	h.addFootprint(used)
	h.add("written", benchmark.Kibibytes, float64(used.Written)/replicas)
	return used
}

func (h *history) idleEmpty() { h.emptyIdle = h.measureIdle() }

func (h *history) idleFull() {
	full := h.measureIdle()
	h.add("processor time, × empty", times, processorShare(full)/processorShare(h.emptyIdle))
	h.add("resident memory, × empty", times, float64(full.Resident)/float64(h.emptyIdle.Resident))
}

// replay consumes and acknowledges the whole stream.
func (h *history) replay() {
	consumer, began := h.consumer(historyStream, plainConsumer), time.Now()
	count, _ := h.acknowledgeAll(consumer)
	h.Await(historyTime, pollTime, func() error { return reached("messages were replayed", uint64(count.Load()), h.messages) })
	h.add("", benchmark.PerSecond, float64(h.messages)/time.Since(began).Seconds())
}

func reached(what string, got, want uint64) error {
	if got < want {
		return fmt.Errorf("%d of %d %s", got, want, what)
	}
	return nil
}
