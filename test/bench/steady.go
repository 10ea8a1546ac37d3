package main

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/servers"
)

const (
	steadyStream   = "steady"
	steadyMaxBytes = 64 << 20
	steadyInterval = time.Second / 2000
)

// steady measures a load that is well below full speed, on a stream that drops an old message for each new one.
func (t *turn) steady(ctx context.Context) error {
	config := streamConfig(steadyStream)
	config.MaxBytes = steadyMaxBytes
	leader, err := t.stream(ctx, config)
	if err != nil {
		return err
	}
	// The limit also counts subjects and record headers, so this much payload exceeds it.
	if _, err := t.publishBurst(ctx, leader, steadyStream, burst{steadyMaxBytes, bulk, reading}); err != nil {
		return fmt.Errorf("fill the stream: %w", err)
	}
	// With -seconds 4 this replaces every message, so the store then has only what this load has written.
	if _, err := t.steadyAt(ctx, leader, lightFactor*t.length); err != nil {
		return fmt.Errorf("warm up: %w", err)
	}
	defer t.profile(ctx)()
	before, beforeErr := t.cluster.usage()
	var latencies []float64
	for _, n := range t.cluster.nodes {
		atNode, err := t.steadyAt(ctx, n, lightFactor*t.length/replicas)
		if err != nil {
			return fmt.Errorf("at %s: %w", n.Name, err)
		}
		latencies = append(latencies, atNode...)
	}
	servers.Wait(ctx, quietTime)
	after, afterErr := t.cluster.usage()
	if err := errors.Join(beforeErr, afterErr); err != nil {
		return err
	}
	t.add("median acknowledgement", milliseconds, median(latencies))
	t.add("99 % within", milliseconds, quantile(latencies, 990))
	t.add("99.9 % within", milliseconds, quantile(latencies, 999))
	if t.disks.syncTime > 0 {
		t.add("99 % within so many syncs", times, quantile(latencies, 990)/t.disks.syncTime.Seconds())
	}
	if t.countsWrites() {
		t.add("bytes written per byte", factor, float64(after.written-before.written)/float64(len(latencies)*readingBytes*replicas))
	}
	return nil
}

// steadyAt runs the publisher and the consumer at one node, and returns the publisher's latencies.
// Each call has its own consumer, so that no message goes to a pull request of the previous client.
func (t *turn) steadyAt(ctx context.Context, n *node, length time.Duration) ([]float64, error) {
	config := plainConsumer
	config.DeliverPolicy = jetstream.DeliverNewPolicy
	if _, err := t.consumer(ctx, steadyStream, config); err != nil {
		return nil, err
	}
	js, err := t.connect(n)
	if err != nil {
		return nil, err
	}
	consumer, err := js.Consumer(ctx, steadyStream, config.Durable)
	if err != nil {
		return nil, err
	}
	var consumed atomic.Int64
	stop, err := acknowledgeAll(consumer, &consumed)
	if err != nil {
		return nil, err
	}
	defer stop()
	w, err := dial(n.Address(servers.ClientPort), pacedInbox+"*")
	if err != nil {
		return nil, err
	}
	plan := schedule{start: time.Now(), interval: steadyInterval, messages: max(1, int(length/steadyInterval))}
	latencies, err := plan.publish(ctx, w, steadyStream)
	if err != nil {
		return nil, err
	}
	if err := awaitAcknowledged(ctx, ackTime, consumer, &consumed, int64(plan.messages)); err != nil {
		return nil, err
	}
	stop()
	return latencies, js.DeleteConsumer(ctx, steadyStream, config.Durable)
}
