package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

const (
	orderKeys     = 10_000
	keyMessages   = 200_000
	stuckMessages = 1_000_000
	workerCount   = 16
	workTime      = 10 * time.Millisecond
)

var consumerWithKeys = jetstream.ConsumerConfig{
	Durable: "keys", AckPolicy: jetstream.AckExplicitPolicy, Metadata: map[string]string{"holdfast.ordered_by": "subject"},
}

// keys compares a consumer with order per key with a plain one.
func (t *turn) keys(ctx context.Context) error {
	if err := errors.Join(t.fillKeys(ctx, "stuck", keyMessages, stuckMessages/keyMessages), t.fillKeys(ctx, "keys", keyMessages, 0)); err != nil {
		return err
	}
	plain, plainErr := t.drainRate(ctx, "keys", plainConsumer)
	defer t.profile(ctx)()
	ordered, orderedErr := t.drainRate(ctx, "keys", consumerWithKeys)
	beside, besideErr := t.drainRate(ctx, "stuck", consumerWithKeys)
	if err := errors.Join(plainErr, orderedErr, besideErr); err != nil {
		return err
	}
	t.add("", perSecond, ordered)
	t.add("of a plain consumer's rate", share, ordered/plain)
	t.add("the same beside a stuck key", share, beside/plain)
	js, err := t.connect(t.cluster.nodes[0])
	if err != nil {
		return err
	}
	return errors.Join(js.DeleteStream(ctx, "keys"), js.DeleteStream(ctx, "stuck")) // the other systems lack them in later loads
}

// fillKeys creates a stream with messages of random keys. Before each of them come some of the stuck key.
func (t *turn) fillKeys(ctx context.Context, stream string, messages, stuckEach int) error {
	leader, err := t.stream(ctx, streamConfig(stream))
	if err != nil {
		return err
	}
	js, err := t.connect(leader)
	if err != nil {
		return err
	}
	const window = 2000
	data, total := payload(small.size), messages*(1+stuckEach)
	for n := 1; n <= total && err == nil; n++ {
		subject := stream + ".stuck"
		if n%(1+stuckEach) == 0 {
			subject = stream + "." + strconv.Itoa(rand.IntN(orderKeys))
		}
		if n%window == 0 || n == total {
			_, err = js.Publish(ctx, subject, data, jetstream.WithExpectLastSequence(uint64(n-1)))
		} else {
			err = js.Conn().Publish(subject, data)
		}
	}
	return err
}

// drainRate returns the rate at which a new consumer gets the keyMessages. It never acknowledges the stuck key.
func (t *turn) drainRate(ctx context.Context, stream string, config jetstream.ConsumerConfig) (float64, error) {
	consumer, err := t.consumer(ctx, stream, config)
	if err != nil {
		return 0, err
	}
	var count atomic.Int64
	began, done := time.Now(), make(chan struct{})
	consuming, err := consumer.Consume(func(m jetstream.Msg) {
		if !strings.HasSuffix(m.Subject(), ".stuck") && m.Ack() == nil && count.Add(1) == keyMessages {
			close(done)
		}
	})
	if err != nil {
		return 0, err
	}
	defer consuming.Stop()
	ctx, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()
	select {
	case <-done:
		return keyMessages / time.Since(began).Seconds(), nil
	case <-ctx.Done():
		return 0, fmt.Errorf("consumer %s got %d of %d messages: %w", config.Durable, count.Load(), keyMessages, ctx.Err())
	}
}

// workers measures slow workers, with the means that each system has for keeping the order of a key.
func (t *turn) workers(ctx context.Context) error {
	if err := t.fillKeys(ctx, "workers", 2*workerCount*int(1+t.length/workTime), 0); err != nil {
		return err
	}
	config := consumerWithKeys
	if !onlyHoldfast(t) {
		config.Metadata, config.MaxAckPending = nil, 1
	}
	consumer, err := t.consumer(ctx, "workers", config)
	if err != nil {
		return err
	}
	return t.repeat(ctx, 1, slices.Repeat([]request{func() error {
		m, err := consumer.Next()
		if err != nil {
			return err
		}
		time.Sleep(workTime)
		return m.Ack()
	}}, workerCount))
}
