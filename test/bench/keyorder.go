package main

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/internal/benchmark"
	"holdfast/test/internal/benchmark/must"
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
func (t *turn) keys() {
	t.fillKeys("stuck", keyMessages, stuckMessages/keyMessages)
	t.fillKeys("keys", keyMessages, 0)
	plain := t.drainRate("keys", plainConsumer)
	defer t.profile()()
	ordered := t.drainRate("keys", consumerWithKeys)
	beside := t.drainRate("stuck", consumerWithKeys)
	t.add("", benchmark.PerSecond, ordered)
	t.add("of a plain consumer's rate", benchmark.Share, ordered/plain)
	t.add("the same beside a stuck key", benchmark.Share, beside/plain)
	js := t.connect(t.cluster.Nodes[0])
	must.Do(errors.Join(js.DeleteStream(t.Ctx, "keys"), js.DeleteStream(t.Ctx, "stuck"))) // the other systems lack them in later loads
}

// fillKeys creates a stream with messages of random keys. Before each of them come some of the stuck key.
func (t *turn) fillKeys(stream string, messages, stuckEach int) {
	const window = 2000
	js := t.connect(t.stream(streamConfig(stream)))
	data, total := payload(small.size), messages*(1+stuckEach)
	for n := 1; n <= total; n++ {
		subject := stream + ".stuck"
		if n%(1+stuckEach) == 0 {
			subject = stream + "." + strconv.Itoa(rand.IntN(orderKeys))
		}
		if n%window == 0 || n == total {
			must.Get(js.Publish(t.Ctx, subject, data, jetstream.WithExpectLastSequence(uint64(n-1))))
		} else {
			must.Do(js.Conn().Publish(subject, data))
		}
	}
}

// drainRate returns the rate at which a new consumer gets the keyMessages. It never acknowledges the stuck key.
func (t *turn) drainRate(stream string, config jetstream.ConsumerConfig) float64 {
	consumer := t.consumer(stream, config)
	ctx, done := context.WithTimeout(t.Ctx, startTime)
	defer done()
	var count atomic.Int64
	began := time.Now()
	consuming := must.Get(consumer.Consume(func(m jetstream.Msg) {
		if !strings.HasSuffix(m.Subject(), ".stuck") && m.Ack() == nil && count.Add(1) == keyMessages {
			done()
		}
	}))
	defer consuming.Stop()
	<-ctx.Done()
	if count.Load() < keyMessages {
		must.Fail("consumer %s got %d of %d messages: %w", config.Durable, count.Load(), keyMessages, ctx.Err())
	}
	return keyMessages / time.Since(began).Seconds()
}

// workers measures slow workers, with the means that each system has for keeping the order of a key.
func (t *turn) workers() {
	t.fillKeys("workers", 2*workerCount*int(1+t.Length/workTime), 0)
	config := consumerWithKeys
	if !onlyHoldfast(t) {
		config.Metadata, config.MaxAckPending = nil, 1
	}
	consumer := t.consumer("workers", config)
	work := func() error {
		m := must.Get(consumer.Next())
		time.Sleep(workTime)
		return m.Ack()
	}
	t.repeat(1, slices.Repeat([]request{work}, workerCount)...)
}
