package main

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/internal/benchmark/must"
)

var plainConsumer = jetstream.ConsumerConfig{Durable: "bench", AckPolicy: jetstream.AckExplicitPolicy}

// consume reads a stream from its beginning, for the length of a load or until the stream ends.
func (t *turn) consume() {
	published := t.publishFor(t.stream(streamConfig(small.stream)), small, t.Length)
	consumer := t.consumer(small.stream, plainConsumer)
	var acknowledged uint64
	used := t.measure(func() {
		began := time.Now()
		count, _ := t.acknowledgeAll(consumer)
		for count.Load() < int64(published) && time.Since(began) < t.Length {
			t.Sleep(pollTime)
		}
		acknowledged = must.Get(consumer.Info(t.Ctx)).AckFloor.Stream
	})
	t.addRate(used, int(acknowledged))
}

// queue publishes to a work queue while a consumer empties it.
func (t *turn) queue() {
	load, config := small, streamConfig("queue")
	load.stream, config.Retention = config.Name, jetstream.WorkQueuePolicy
	leader := t.stream(config)
	consumer := t.consumer(load.stream, plainConsumer)
	count, _ := t.acknowledgeAll(consumer)
	var published int
	used := t.measure(func() {
		published = t.publishFor(leader, load, t.Length/2) // the consumer needs about as long again for the backlog
		t.awaitAcknowledged(ackTime+10*t.Length, consumer, count, published)
	})
	t.addRate(used, published)
}

// awaitAcknowledged waits until the client has counted the published messages, and the server has their acknowledgements.
func (t *turn) awaitAcknowledged(timeout time.Duration, consumer jetstream.Consumer, count *atomic.Int64, published int) {
	t.Await(timeout, pollTime, func() error {
		if got := count.Load(); got < int64(published) {
			return fmt.Errorf("the consumer got %d of %d messages", got, published)
		}
		info, err := consumer.Info(t.Ctx)
		if err == nil && info.NumAckPending > 0 {
			err = fmt.Errorf("%d acknowledgements are missing", info.NumAckPending)
		}
		return err
	})
}

// consumer creates a durable pull consumer and connects to its leader. JetStream chooses that
// leader independently of the stream's.
func (t *turn) consumer(stream string, config jetstream.ConsumerConfig) jetstream.Consumer {
	consumer := must.Get(t.connect(t.cluster.Nodes[0]).CreateConsumer(t.Ctx, stream, config))
	leader := t.awaitLeader(func(ctx context.Context) (*jetstream.ClusterInfo, error) {
		info, err := consumer.Info(ctx)
		if err != nil {
			return nil, err
		}
		return info.Cluster, nil
	})
	return must.Get(t.connect(leader).Consumer(t.Ctx, stream, config.Durable))
}

// acknowledgeAll consumes, acknowledges and counts messages until stop is called or the running load ends.
func (t *turn) acknowledgeAll(consumer jetstream.Consumer) (count *atomic.Int64, stop func()) {
	count = new(atomic.Int64)
	consuming := must.Get(consumer.Consume(func(m jetstream.Msg) {
		if m.Ack() == nil {
			count.Add(1)
		}
	}))
	t.Cleanup(consuming.Stop)
	return count, consuming.Stop
}
