package main

import (
	"context"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/internal/benchmark"
	"holdfast/test/internal/benchmark/must"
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

func (t *turn) wearAtTen() { t.wearEvery(time.Second / 10) }

// worker says how a load fetches its jobs.
type worker struct {
	batch         int
	maxAckPending int // 0 for the default; `nats bench js fetch` sets it to its batch
	ack           func(jetstream.Msg) error
}

// fetch works off a backlog.
func fetch(w worker) func(*turn) {
	config := plainConsumer
	config.MaxAckPending = w.maxAckPending
	return func(t *turn) {
		consumer, backlog := t.backlog(config)
		work := func(length time.Duration) (jobs int) {
			for began := time.Now(); time.Since(began) < length && backlog >= w.batch; backlog -= w.batch {
				must.Do(t.Ctx.Err())
				w.fetchOnce(consumer)
				jobs += w.batch
			}
			return jobs
		}
		work(t.warmUp())
		var jobs int
		var syncs int64
		used := t.measure(func() {
			before := t.syncs()
			jobs = work(t.Length)
			syncs = t.syncs() - before
		})
		if jobs == 0 {
			must.Fail("the backlog was too short")
		}
		t.add("", benchmark.PerSecond, used.Rate(jobs))
		t.add("processor time per message", benchmark.Microseconds, used.ProcessorEach(jobs))
		if t.cluster.Slow != nil {
			t.add("syncs of a node for each job", times, float64(syncs)/float64(jobs*t.cluster.Size))
		}
	}
}

// backlog fills a stream, and returns a new consumer and the number of its messages.
func (t *turn) backlog(config jetstream.ConsumerConfig) (jetstream.Consumer, int) {
	load := small
	load.stream = t.load.name
	leader := t.stream(streamConfig(load.stream))
	// A busy JetStream names a leader before that listens.
	t.Await(startTime, pollTime, publishTo(load.stream)(t.connect(leader)))
	published := t.publishFor(leader, load, t.Length/2)
	t.Sleep(quietTime)
	return t.consumer(load.stream, config), published
}

func (w worker) fetchOnce(consumer jetstream.Consumer) {
	messages, got := must.Get(consumer.Fetch(w.batch, jetstream.FetchMaxWait(ackTime))), 0
	for m := range messages.Messages() {
		must.Do(w.ack(m))
		got++
	}
	if got < w.batch {
		must.Fail("a fetch got %d of %d messages, with the error %v", got, w.batch, messages.Error())
	}
}

// syncs returns the number of syncs of all nodes so far. Only slow disks count them.
func (t *turn) syncs() int64 {
	if t.cluster.Slow == nil {
		return 0
	}
	return t.cluster.Slow.Syncs.Load()
}
