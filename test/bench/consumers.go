package main

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/servers"
)

var plainConsumer = jetstream.ConsumerConfig{Durable: "bench", AckPolicy: jetstream.AckExplicitPolicy}

// consume reads a stream from its beginning, for the length of a load or until the stream ends.
func (t *turn) consume(ctx context.Context) error {
	leader, err := t.stream(ctx, streamConfig(small.stream))
	if err != nil {
		return err
	}
	published, err := t.publishFor(ctx, leader, small, t.length)
	if err != nil {
		return err
	}
	consumer, err := t.consumer(ctx, small.stream, plainConsumer)
	if err != nil {
		return err
	}
	defer t.profile(ctx)()
	before, err := t.cluster.usage()
	if err != nil {
		return err
	}
	var count atomic.Int64
	stop, err := acknowledgeAll(consumer, &count)
	if err != nil {
		return err
	}
	defer stop()
	for count.Load() < published && time.Since(before.at) < t.length && servers.Wait(ctx, pollTime) {
	}
	info, err := consumer.Info(ctx)
	if err != nil {
		return fmt.Errorf("look up the consumer: %w", err)
	}
	return t.addRate(before, int64(info.AckFloor.Stream))
}

// queue publishes to a work queue while a consumer empties it.
func (t *turn) queue(ctx context.Context) error {
	load, config := small, streamConfig("queue")
	load.stream, config.Retention = config.Name, jetstream.WorkQueuePolicy
	leader, err := t.stream(ctx, config)
	if err != nil {
		return err
	}
	consumer, err := t.consumer(ctx, load.stream, plainConsumer)
	if err != nil {
		return err
	}
	var count atomic.Int64
	stop, err := acknowledgeAll(consumer, &count)
	if err != nil {
		return err
	}
	defer stop()
	defer t.profile(ctx)()
	before, err := t.cluster.usage()
	if err != nil {
		return err
	}
	// The consumer needs about as long again for the backlog.
	published, err := t.publishFor(ctx, leader, load, t.length/2)
	if err != nil {
		return err
	}
	if err := awaitAcknowledged(ctx, ackTime+10*t.length, consumer, &count, published); err != nil {
		return err
	}
	return t.addRate(before, published)
}

// awaitAcknowledged waits until the client has counted the published messages, and the server has their acknowledgements.
func awaitAcknowledged(ctx context.Context, timeout time.Duration, consumer jetstream.Consumer, count *atomic.Int64, published int64) error {
	return servers.Await(ctx, timeout, pollTime, func() error {
		if got := count.Load(); got < published {
			return fmt.Errorf("the consumer got %d of %d messages", got, published)
		}
		info, err := consumer.Info(ctx)
		if err == nil && info.NumAckPending > 0 {
			err = fmt.Errorf("%d acknowledgements are missing", info.NumAckPending)
		}
		return err
	})
}

// consumer creates a durable pull consumer and connects to its leader. JetStream chooses that
// leader independently of the stream's.
func (t *turn) consumer(ctx context.Context, stream string, config jetstream.ConsumerConfig) (jetstream.Consumer, error) {
	js, err := t.connect(t.cluster.nodes[0])
	if err != nil {
		return nil, err
	}
	consumer, err := js.CreateConsumer(ctx, stream, config)
	if err != nil {
		return nil, fmt.Errorf("create a consumer: %w", err)
	}
	leader, err := t.awaitLeader(ctx, func(ctx context.Context) (*jetstream.ClusterInfo, error) {
		info, err := consumer.Info(ctx)
		if err != nil {
			return nil, err
		}
		return info.Cluster, nil
	})
	if err != nil {
		return nil, err
	}
	if js, err = t.connect(leader); err != nil {
		return nil, err
	}
	return js.Consumer(ctx, stream, config.Durable)
}

// acknowledgeAll consumes, acknowledges and counts messages until stop is called.
func acknowledgeAll(consumer jetstream.Consumer, count *atomic.Int64) (stop func(), err error) {
	consuming, err := consumer.Consume(func(m jetstream.Msg) {
		if m.Ack() == nil {
			count.Add(1)
		}
	})
	if err != nil {
		return nil, fmt.Errorf("consume: %w", err)
	}
	return consuming.Stop, nil
}
