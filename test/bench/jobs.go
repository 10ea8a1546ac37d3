package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/servers"
)

// jobLoads have one worker. They run on three nodes and on a single one.
var jobLoads = []load{
	{"wear10", "a message and its ack, at ten a second", (*turn).wearAtTen, onceOnDisk},
	{"fetch1", "fetch 1 and ack", fetch(worker{batch: 1, ack: jetstream.Msg.Ack}), fetches},
	{"fetch10", "fetch 10 and ack, `max_ack_pending` 10", fetch(worker{batch: 10, maxAckPending: 10, ack: jetstream.Msg.Ack}), fetches},
	{"confirm", "fetch 1 and a confirmed ack", fetch(worker{batch: 1, ack: confirmAck}), fetches},
}

// fetches leaves out `sync_interval: always`, which syncs no delivery and no ack, and would take minutes to store the jobs.
func fetches(t *turn) bool { return anyDisk(t) && t.target != servers.Named("always") }

func confirmAck(m jetstream.Msg) error { return m.DoubleAck(context.Background()) }

func (t *turn) wearAtTen(ctx context.Context) error { return t.wearEvery(ctx, time.Second/10) }

// worker says how a load fetches its jobs.
type worker struct {
	batch         int
	maxAckPending int // 0 for the default; `nats bench js fetch` sets it to its batch
	ack           func(jetstream.Msg) error
}

// fetch works off a backlog.
func fetch(w worker) func(*turn, context.Context) error {
	batch, ack, config := w.batch, w.ack, plainConsumer
	config.MaxAckPending = w.maxAckPending
	return func(t *turn, ctx context.Context) error {
		consumer, backlog, err := t.backlog(ctx, config)
		if err != nil {
			return err
		}
		work := func(length time.Duration) (jobs int, err error) {
			for began := time.Now(); time.Since(began) < length && backlog >= batch; backlog -= batch {
				if err := errors.Join(fetchOnce(consumer, batch, ack), ctx.Err()); err != nil {
					return 0, err
				}
				jobs += batch
			}
			return jobs, nil
		}
		if _, err := work(t.warmUp()); err != nil {
			return err
		}
		defer t.profile(ctx)()
		syncs := t.syncs()
		before, beforeErr := t.cluster.usage()
		jobs, err := work(t.length)
		after, afterErr := t.cluster.usage()
		if err := errors.Join(beforeErr, err, afterErr); err != nil {
			return err
		}
		if jobs == 0 {
			return errors.New("the backlog was too short")
		}
		t.add("", perSecond, float64(jobs)/after.at.Sub(before.at).Seconds())
		t.add("processor time per message", microseconds, (after.processor-before.processor).Seconds()/float64(jobs))
		if t.slow != nil {
			t.add("syncs of a node for each job", times, float64(t.syncs()-syncs)/float64(jobs*t.nodes()))
		}
		return nil
	}
}

// backlog fills a stream, and returns a new consumer and the number of its messages.
func (t *turn) backlog(ctx context.Context, config jetstream.ConsumerConfig) (jetstream.Consumer, int, error) {
	load := small
	load.stream = t.load.name
	leader, err := t.stream(ctx, streamConfig(load.stream))
	if err != nil {
		return nil, 0, err
	}
	js, err := t.connect(leader)
	if err != nil {
		return nil, 0, err
	}
	// A busy JetStream names a leader before that listens.
	if err := servers.Await(ctx, startTime, pollTime, func() error {
		_, err := js.Publish(ctx, load.stream+".load", payload(load.size))
		return err
	}); err != nil {
		return nil, 0, fmt.Errorf("publish the first job: %w", err)
	}
	published, err := t.publishFor(ctx, leader, load, t.length/2)
	if err != nil {
		return nil, 0, err
	}
	servers.Wait(ctx, quietTime)
	consumer, err := t.consumer(ctx, load.stream, config)
	return consumer, int(published), err
}

func fetchOnce(consumer jetstream.Consumer, batch int, ack func(jetstream.Msg) error) error {
	messages, err := consumer.Fetch(batch, jetstream.FetchMaxWait(ackTime))
	if err != nil {
		return fmt.Errorf("fetch: %w", err)
	}
	got := 0
	for m := range messages.Messages() {
		if err := ack(m); err != nil {
			return fmt.Errorf("acknowledge: %w", err)
		}
		got++
	}
	if got < batch {
		return errors.Join(fmt.Errorf("a fetch got %d of %d messages", got, batch), messages.Error())
	}
	return nil
}

// syncs returns the number of syncs of all nodes so far. Only slow disks count them.
func (t *turn) syncs() int64 {
	if t.slow == nil {
		return 0
	}
	return t.slow.Syncs.Load()
}
