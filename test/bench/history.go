package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"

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
	emptyIdle footprint
}

// runHistory prints the table for one size.
func runHistory(ctx context.Context, o *options, size int64, programs map[string]string) (failures error) {
	targets := slices.DeleteFunc(slices.Clone(o.targets), func(t *servers.Target) bool { return t == limit })
	if len(targets) == 0 {
		return nil
	}
	results, d := newResults(targets), disks{dir: o.disks[0].dir}
	for _, script := range []func(*history) []load{(*history).readings, (*history).logLines, (*history).backups} {
		for _, t := range targets {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			fmt.Fprintf(os.Stderr, "%s of %d MiB: %s\n", historyName, size>>20, t.Title)
			h := &history{size: size, config: streamConfig(historyStream)}
			h.turn = &turn{options: o, target: t, program: cmp.Or(programs[t.Source], t.Source), disks: d, results: results, script: script(h)}
			if err := h.run(ctx); err != nil {
				fmt.Fprintln(os.Stderr, "  failed:", err)
				failures = errors.Join(failures, fmt.Errorf("%s with %d MiB: %w", t.Name, size>>20, err))
			}
		}
	}
	fmt.Printf("%s\nOne run with -history %d, and %v after each burst. %s.\n\n", results.table(), size>>20, o.settle, machine(d, false))
	return failures
}

func step(run func(context.Context) error, format string, args ...any) load {
	title := fmt.Sprintf(format, args...)
	return load{name: title, title: title, run: func(_ *turn, ctx context.Context) error { return run(ctx) }}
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
func (h *history) store(b burst) func(context.Context) error {
	return func(ctx context.Context) error {
		leader, err := h.stream(ctx, h.config)
		if err != nil {
			return err
		}
		began := time.Now()
		if err := h.publish(ctx, leader, b); err != nil {
			return err
		}
		h.add("published", perSecond, float64(h.messages)/time.Since(began).Seconds())
		servers.Wait(ctx, h.settle)
		_, occupied, err := leader.StoreBytes()
		if err != nil {
			return err
		}
		h.add("on disk", mebibytes, float64(occupied))
		return eachFile(leader.Store, func(path string, size int64) error {
			if h.isHoldfast() && filepath.Ext(path) == ".db" {
				h.add("length of the index file, at most 512 MiB on armv7", mebibytes, float64(size))
			}
			return nil
		})
	}
}

// footprint is what the idle nodes use together: a share of a processor, and bytes of RAM.
type footprint struct{ processor, resident float64 }

// measureIdle runs between two rounds of the scrub, because the nodes started with empty stores.
func (h *history) measureIdle(ctx context.Context) (footprint, error) {
	servers.Wait(ctx, 3*h.length)
	before, err := h.cluster.usage()
	servers.Wait(ctx, lightFactor*h.length)
	after, afterErr := h.cluster.usage()
	if err := errors.Join(err, afterErr, ctx.Err()); err != nil {
		return footprint{}, err
	}
	h.addFootprint(before, after)
	h.add("written", kibibytes, float64(after.written-before.written)/replicas)
	return footprint{float64(after.processor-before.processor) / float64(after.at.Sub(before.at)), float64(after.resident)}, nil
}

func (h *history) idleEmpty(ctx context.Context) (err error) {
	h.emptyIdle, err = h.measureIdle(ctx)
	return err
}

func (h *history) idleFull(ctx context.Context) error {
	full, err := h.measureIdle(ctx)
	if err == nil {
		h.add("processor time, × empty", times, full.processor/h.emptyIdle.processor)
		h.add("resident memory, × empty", times, full.resident/h.emptyIdle.resident)
	}
	return err
}

// replay consumes and acknowledges the whole stream.
func (h *history) replay(ctx context.Context) error {
	consumer, err := h.consumer(ctx, historyStream, plainConsumer)
	if err != nil {
		return err
	}
	var count atomic.Int64
	began := time.Now()
	stop, err := acknowledgeAll(consumer, &count)
	if err != nil {
		return err
	}
	defer stop()
	err = servers.Await(ctx, historyTime, pollTime, func() error { return reached("messages were replayed", uint64(count.Load()), h.messages) })
	if err == nil {
		h.add("", perSecond, float64(h.messages)/time.Since(began).Seconds())
	}
	return err
}

func reached(what string, got, want uint64) error {
	if got < want {
		return fmt.Errorf("%d of %d %s", got, want, what)
	}
	return nil
}
