package main

import (
	"bytes"
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/internal/benchmark"
	"holdfast/test/internal/benchmark/must"
)

const (
	listedKeys       = 30
	replayedMessages = 50_000
)

// read is one operation of a reader. It fails unless it gets exactly the stored data.
type read func(context.Context)

// readResult says how many reads a load made, how long they took, and what each node wrote meanwhile.
type readResult struct{ count, seconds, writtenBytes float64 }

// readAtEachNode gives each node a client. These clients repeat their read one after the other,
// each for an equal part of the load's length and at least once.
func (t *turn) readAtEachNode(prepare func(jetstream.JetStream) read) (result readResult) {
	var reads []func()
	for i, n := range t.cluster.Nodes {
		r := prepare(t.connect(n))
		reads = append(reads, func() {
			ctx, cancel := context.WithTimeout(t.Ctx, ackTime)
			defer cancel()
			r(ctx)
		})
		repeatFor(t.warmUp()/replicas, reads[i])
	}
	t.Sleep(quietTime)
	used := t.measure(func() {
		began := time.Now()
		for _, r := range reads {
			result.count += float64(repeatFor(t.Length/replicas, r))
		}
		result.seconds = time.Since(began).Seconds()
		t.Sleep(quietTime)
	})
	result.writtenBytes = float64(used.Written) / replicas
	return result
}

func (t *turn) listKeys() {
	t.filledBucket(t.load.name, listedKeys, payload(small.size))
	result := t.readAtEachNode(func(js jetstream.JetStream) read {
		kv := must.Get(js.KeyValue(t.Ctx, t.load.name))
		return func(ctx context.Context) {
			if keys := must.Get(kv.Keys(ctx)); len(keys) != listedKeys {
				must.Fail("the listing has %d keys instead of %d", len(keys), listedKeys)
			}
		}
	})
	t.add("", benchmark.PerSecond, result.count/result.seconds)
	if t.countsWrites() {
		t.add("written by each node for one listing", benchmark.Kibibytes, result.writtenBytes/result.count)
	}
}

func getObject(size int) func(*turn) {
	return func(t *turn) {
		name, stored := t.load.name, payload(size)
		t.putObject(name, stored)
		var got bytes.Buffer // reused, so that the client's allocations do not limit the rate
		result := t.readAtEachNode(func(js jetstream.JetStream) read {
			store := must.Get(js.ObjectStore(t.Ctx, name))
			return func(ctx context.Context) {
				object := must.Get(store.Get(ctx, name))
				defer object.Close()
				got.Reset()
				must.Get(got.ReadFrom(object))
				if !bytes.Equal(got.Bytes(), stored) {
					must.Fail("the %d bytes that were read differ from the %d that were stored", got.Len(), size)
				}
			}
		})
		t.add("", fewPerSecond, result.count/result.seconds)
	}
}

// putObject creates an object store with one object. Both have the given name.
func (t *turn) putObject(name string, data []byte) {
	leader := t.stream(jetstream.StreamConfig{
		Name: "OBJ_" + name, Subjects: []string{"$O." + name + ".C.>", "$O." + name + ".M.>"},
		Discard: jetstream.DiscardNew, AllowRollup: true, AllowDirect: true,
	})
	ctx, cancel := context.WithTimeout(t.Ctx, startTime)
	defer cancel()
	store := must.Get(t.connect(leader).ObjectStore(ctx, name))
	// A put begins with a direct get, which JetStream serves only some time after it has a leader.
	t.Await(startTime, pollTime, func() error {
		_, err := store.GetInfo(ctx, name)
		if errors.Is(err, jetstream.ErrObjectNotFound) {
			return nil
		}
		return err
	})
	must.Get(store.PutBytes(ctx, name, data))
	t.Sleep(quietTime) // JetStream's followers answer gets before they have the object
}

func (t *turn) replayInOrder() {
	t.fillKeys(t.load.name, replayedMessages, 0)
	result := t.readAtEachNode(func(js jetstream.JetStream) read {
		return func(ctx context.Context) { replayOnce(ctx, js, t.load.name, replayedMessages) }
	})
	t.add("", benchmark.PerSecond, result.count*replayedMessages/result.seconds)
}

// replayOnce reads the first messages of a stream with a new ordered consumer. It deletes the consumer, which would
// otherwise stay for five minutes and burden later loads.
func replayOnce(ctx context.Context, js jetstream.JetStream, stream string, count uint64) {
	consumer := must.Get(js.OrderedConsumer(ctx, stream, jetstream.OrderedConsumerConfig{}))
	messages := must.Get(consumer.Messages())
	defer messages.Stop()
	for want := uint64(1); want <= count; want++ {
		m, err := messages.Next(jetstream.NextContext(ctx))
		if err != nil {
			must.Fail("wait for message %d: %w", want, err)
		}
		if got := must.Get(m.Metadata()).Sequence.Stream; got != want {
			must.Fail("got message %d instead of %d", got, want)
		}
	}
	messages.Stop()
	must.Do(js.DeleteConsumer(ctx, stream, consumer.CachedInfo().Name))
}
