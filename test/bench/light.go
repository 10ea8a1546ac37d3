package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/servers"
)

const (
	// lightFactor is how many times longer than the other loads a light load takes.
	lightFactor = 10
	lightBytes  = 100
)

// roundTrip publishes one message, and waits until a consumer has got and acknowledged it. It returns
// the times from the start of the publish to its acknowledgement, and to the delivery.
type roundTrip func() (acknowledged, delivered time.Duration, err error)

// newRoundTrip creates a stream and its consumer, which work until the running load ends.
func (t *turn) newRoundTrip(ctx context.Context) (roundTrip, error) {
	name := t.load.name
	leader, err := t.stream(ctx, streamConfig(name))
	if err != nil {
		return nil, err
	}
	js, err := t.connect(leader)
	if err != nil {
		return nil, err
	}
	consumer, err := t.consumer(ctx, name, plainConsumer)
	if err != nil {
		return nil, err
	}
	arrivals := make(chan time.Time, 1)
	if _, err := consumer.Consume(func(m jetstream.Msg) {
		if at := time.Now(); m.Ack() == nil {
			arrivals <- at
		}
	}); err != nil {
		return nil, fmt.Errorf("consume: %w", err)
	}
	return func() (acknowledged, delivered time.Duration, err error) {
		data := payload(lightBytes) // an archive would compress a repeated one
		began := time.Now()
		if _, err := js.Publish(ctx, name+".load", data); err != nil {
			return 0, 0, err
		}
		acknowledged = time.Since(began)
		select {
		case at := <-arrivals:
			return acknowledged, at.Sub(began), nil
		case <-time.After(ackTime):
			return 0, 0, errors.New("a message was not delivered")
		}
	}, nil
}

// every makes a round trip at the start of each interval, for some time. It returns their times in seconds.
func (r roundTrip) every(ctx context.Context, interval, length time.Duration) (acknowledged, delivered []float64, err error) {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for range max(1, length/interval) {
		toAck, toDelivery, err := r()
		if err != nil {
			return nil, nil, err
		}
		acknowledged, delivered = append(acknowledged, toAck.Seconds()), append(delivered, toDelivery.Seconds())
		<-ticker.C
	}
	return acknowledged, delivered, ctx.Err()
}

func (t *turn) latency(ctx context.Context) error {
	trip, err := t.newRoundTrip(ctx)
	if err != nil {
		return err
	}
	acknowledged, delivered, err := trip.every(ctx, time.Second/10, t.length)
	if err != nil {
		return err
	}
	t.add("acknowledged after", milliseconds, median(acknowledged))
	t.add("delivered after", milliseconds, median(delivered))
	return nil
}

func (t *turn) idle(ctx context.Context) error {
	servers.Wait(ctx, 3*t.length) // the work of the start ends
	defer t.profile(ctx)()
	before, err := t.cluster.usage()
	servers.Wait(ctx, lightFactor*t.length)
	after, afterErr := t.cluster.usage()
	if err := errors.Join(err, afterErr, ctx.Err()); err != nil {
		return err
	}
	t.addFootprint(before, after)
	return nil
}

func (t *turn) addFootprint(before, after usage) {
	t.add("processor time", percent, float64(after.processor-before.processor)/float64(after.at.Sub(before.at))/replicas)
	t.add("resident memory", megabytes, float64(after.resident)/replicas)
	t.add("resident memory without mapped files", megabytes, float64(after.anonymous)/replicas)
}

func (t *turn) memory(ctx context.Context) error {
	archiveBefore, beforeErr := t.cluster.archiveBytes()
	before, after, messages, err := t.lightLoad(ctx, time.Second/10)
	archiveAfter, afterErr := t.cluster.archiveBytes()
	if err := errors.Join(beforeErr, err, afterErr); err != nil {
		return err
	}
	t.addFootprint(before, after)
	if t.target == archived {
		t.add("added to the archive for each", kibibytes, float64(archiveAfter-archiveBefore)/float64(messages*replicas))
	}
	return nil
}

func (t *turn) wear(ctx context.Context) error { return t.wearEvery(ctx, time.Second) }

func (t *turn) wearEvery(ctx context.Context, interval time.Duration) error {
	before, after, messages, err := t.lightLoad(ctx, interval)
	if err == nil {
		t.add("written for each", kibibytes, float64(after.written-before.written)/float64(messages*t.nodes()))
	}
	return err
}

// lightLoad makes a round trip in each interval. The first one is not measured.
func (t *turn) lightLoad(ctx context.Context, interval time.Duration) (before, after usage, messages int, err error) {
	trip, err := t.newRoundTrip(ctx)
	if err != nil {
		return before, after, 0, err
	}
	_, _, firstErr := trip.every(ctx, interval, interval)
	before, beforeErr := t.cluster.usage()
	times, _, err := trip.every(ctx, interval, lightFactor*t.length)
	after, afterErr := t.cluster.usage()
	return before, after, len(times), errors.Join(firstErr, beforeErr, err, afterErr)
}
