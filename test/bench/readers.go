package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/servers"
)

const (
	listedKeys       = 30
	replayedMessages = 50_000
)

// read is one operation of a reader. It fails unless it gets exactly the stored data.
type read func(context.Context) error

// readResult says how many reads a load made, how long they took, and what each node wrote meanwhile.
type readResult struct{ count, seconds, writtenBytes float64 }

// readAtEachNode gives each node a client. These clients repeat their read one after the other,
// each for an equal part of the load's length and at least once.
func (t *turn) readAtEachNode(ctx context.Context, prepare func(jetstream.JetStream) (read, error)) (readResult, error) {
	var reads []read
	for _, n := range t.cluster.nodes {
		js, err := t.connect(n)
		if err != nil {
			return readResult{}, err
		}
		r, err := prepare(js)
		if err == nil {
			_, err = r.repeatFor(ctx, t.warmUp()/replicas)
		}
		if err != nil {
			return readResult{}, fmt.Errorf("warm up at %s: %w", n.Name, err)
		}
		reads = append(reads, r)
	}
	servers.Wait(ctx, quietTime)
	defer t.profile(ctx)()
	before, beforeErr := t.cluster.usage()
	var result readResult
	for i, r := range reads {
		count, err := r.repeatFor(ctx, t.length/replicas)
		if err != nil {
			return readResult{}, fmt.Errorf("read at %s: %w", t.cluster.nodes[i].Name, err)
		}
		result.count += float64(count)
	}
	result.seconds = time.Since(before.at).Seconds()
	servers.Wait(ctx, quietTime)
	after, afterErr := t.cluster.usage()
	result.writtenBytes = float64(after.written-before.written) / replicas
	return result, errors.Join(beforeErr, afterErr)
}

func (r read) repeatFor(ctx context.Context, length time.Duration) (count int, err error) {
	for end := time.Now().Add(length); count == 0 || time.Now().Before(end); count++ {
		ctx, cancel := context.WithTimeout(ctx, ackTime)
		err := r(ctx)
		cancel()
		if err != nil {
			return count, err
		}
	}
	return count, nil
}

func (t *turn) listKeys(ctx context.Context) error {
	if _, err := t.filledBucket(ctx, t.load.name, listedKeys, payload(small.size)); err != nil {
		return err
	}
	result, err := t.readAtEachNode(ctx, func(js jetstream.JetStream) (read, error) {
		kv, err := js.KeyValue(ctx, t.load.name)
		return func(ctx context.Context) error {
			keys, err := kv.Keys(ctx)
			if err == nil && len(keys) != listedKeys {
				return fmt.Errorf("the listing has %d keys instead of %d", len(keys), listedKeys)
			}
			return err
		}, err
	})
	if err != nil {
		return err
	}
	t.add("", perSecond, result.count/result.seconds)
	if t.countsWrites() {
		t.add("written by each node for one listing", kibibytes, result.writtenBytes/result.count)
	}
	return nil
}

func getObject(size int) func(*turn, context.Context) error {
	return func(t *turn, ctx context.Context) error {
		name, stored := t.load.name, payload(size)
		if err := t.putObject(ctx, name, stored); err != nil {
			return fmt.Errorf("put the object: %w", err)
		}
		var got bytes.Buffer // reused, so that the client's allocations do not limit the rate
		result, err := t.readAtEachNode(ctx, func(js jetstream.JetStream) (read, error) {
			store, err := js.ObjectStore(ctx, name)
			return func(ctx context.Context) error {
				object, err := store.Get(ctx, name)
				if err != nil {
					return err
				}
				defer object.Close()
				got.Reset()
				_, err = got.ReadFrom(object)
				if err == nil && !bytes.Equal(got.Bytes(), stored) {
					return fmt.Errorf("the %d bytes that were read differ from the %d that were stored", got.Len(), size)
				}
				return err
			}, err
		})
		if err == nil {
			t.add("", fewPerSecond, result.count/result.seconds)
		}
		return err
	}
}

// putObject creates an object store with one object. Both have the given name.
func (t *turn) putObject(ctx context.Context, name string, data []byte) error {
	ctx, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()
	leader, err := t.stream(ctx, jetstream.StreamConfig{
		Name: "OBJ_" + name, Subjects: []string{"$O." + name + ".C.>", "$O." + name + ".M.>"},
		Discard: jetstream.DiscardNew, AllowRollup: true, AllowDirect: true,
	})
	if err != nil {
		return err
	}
	js, err := t.connect(leader)
	if err != nil {
		return err
	}
	store, err := js.ObjectStore(ctx, name)
	if err != nil {
		return err
	}
	// A put begins with a direct get, which JetStream serves only some time after it has a leader.
	err = servers.Await(ctx, startTime, pollTime, func() error {
		_, err := store.GetInfo(ctx, name)
		if errors.Is(err, jetstream.ErrObjectNotFound) {
			return nil
		}
		return err
	})
	if err != nil {
		return err
	}
	_, err = store.PutBytes(ctx, name, data)
	servers.Wait(ctx, quietTime) // JetStream's followers answer gets before they have the object
	return err
}

func (t *turn) replayInOrder(ctx context.Context) error {
	if err := t.fillKeys(ctx, t.load.name, replayedMessages, 0); err != nil {
		return err
	}
	result, err := t.readAtEachNode(ctx, func(js jetstream.JetStream) (read, error) {
		return func(ctx context.Context) error { return replayOnce(ctx, js, t.load.name, replayedMessages) }, nil
	})
	if err == nil {
		t.add("", perSecond, result.count*replayedMessages/result.seconds)
	}
	return err
}

// replayOnce reads the first messages of a stream with a new ordered consumer. It deletes the consumer, which would
// otherwise stay for five minutes and burden later loads.
func replayOnce(ctx context.Context, js jetstream.JetStream, stream string, count uint64) error {
	consumer, err := js.OrderedConsumer(ctx, stream, jetstream.OrderedConsumerConfig{})
	if err != nil {
		return err
	}
	messages, err := consumer.Messages()
	if err != nil {
		return err
	}
	defer messages.Stop()
	for want := uint64(1); want <= count; want++ {
		m, err := messages.Next(jetstream.NextContext(ctx))
		if err != nil {
			return fmt.Errorf("wait for message %d: %w", want, err)
		}
		metadata, err := m.Metadata()
		if err != nil {
			return err
		}
		if got := metadata.Sequence.Stream; got != want {
			return fmt.Errorf("got message %d instead of %d", got, want)
		}
	}
	messages.Stop()
	return js.DeleteConsumer(ctx, stream, consumer.CachedInfo().Name)
}
