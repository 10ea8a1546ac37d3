package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/internal/benchmark/must"
	"holdfast/test/servers"
)

const (
	// singleName stands for all loads of a single node.
	singleName = "single"
	// singleClients is the number of clients in the loads that have several.
	singleClients = 32
	// asyncBatch is the number of messages that `nats bench js pub async` sends before it waits.
	asyncBatch = 500
)

// singleLoads run on one node. Each uses nats.go as the command of `nats bench` in its title does.
var singleLoads = []load{
	{"single-sync1", "`js pub sync`", synchronous(1, false), storing},
	{"single-sync32", "`js pub sync --clients 32`", synchronous(singleClients, false), storing},
	{"single-async", "`js pub async`", (*turn).publishInBatches, storing},
	{"single-consume", "`js consume`", (*turn).consume, storing},
	{"single-ordered", "`js ordered`", (*turn).readOnce, onlyReads},
	{"single-kvput", "`kv put --clients 32`", (*turn).putNewKeys, storing},
	{"single-kvget", "`kv get`", keyValue(1, true), onlyReads},
	{"single-async16k", "`js pub async --size 16KB`", bursts(16 << 10), anyDisk},
	{"single-async128k", "`js pub async --size 128KB`", bursts(128 << 10), anyDisk},
}

// onlyReads leaves out `sync_interval: always`, which changes nothing for a read and makes its preparation slow.
func onlyReads(t *turn) bool { return storing(t) && t.target != servers.Named("always") }

// batches creates a stream. The result sends a batch of asynchronous publishes to it, and waits for all of them.
func (t *turn) batches(stream string, size int) request {
	js := t.connect(t.stream(streamConfig(stream)))
	subjects, data := slices.Repeat([]string{stream + ".load"}, asyncBatch), payload(size)
	return func() error { return publishBatch(js, subjects, data) }
}

func (t *turn) publishInBatches() { t.repeat(asyncBatch, t.batches(small.stream, small.size)) }

// bursts is publishInBatches for large messages. A batch may outlast the load's time, so it measures whole batches.
func bursts(size int) func(*turn) {
	return func(t *turn) {
		publish := t.batches(fmt.Sprint("burst", size), size)
		used := t.meter()
		batches := repeatFor(t.Length, func() { must.Do(publish()) })
		t.addRate(used(), batches*asyncBatch)
	}
}

// repeatFor repeats an operation for some time and at least once. It returns how often.
func repeatFor(length time.Duration, operation func()) (count int) {
	for end := time.Now().Add(length); count == 0 || time.Now().Before(end); count++ {
		operation()
	}
	return count
}

// publishBatch publishes to each subject asynchronously, and waits for all acknowledgements.
func publishBatch(js jetstream.JetStream, subjects []string, data []byte) error {
	futures := make([]jetstream.PubAckFuture, 0, len(subjects))
	for _, subject := range subjects {
		future, err := js.PublishAsync(subject, data)
		if err != nil {
			return fmt.Errorf("publish to %s: %w", subject, err)
		}
		futures = append(futures, future)
	}
	<-js.PublishAsyncComplete()
	for _, future := range futures {
		select {
		case <-future.Ok():
		case err := <-future.Err():
			return fmt.Errorf("publish to %s: %w", future.Msg().Subject, err)
		}
	}
	return nil
}

// readOnce reads a new stream with an ordered consumer. Unlike the load "replay", it finds no message cached by an earlier read.
func (t *turn) readOnce() {
	load := small
	load.stream = "ordered"
	leader := t.stream(streamConfig(load.stream))
	published := t.publishFor(leader, load, t.Length)
	js := t.connect(leader)
	ctx, cancel := context.WithTimeout(t.Ctx, ackTime+10*t.Length)
	defer cancel()
	used := t.meter()
	replayOnce(ctx, js, load.stream, uint64(published))
	t.addRate(used(), published)
}

// putNewKeys adds a key to a bucket with each put.
func (t *turn) putNewKeys() {
	name, value := "growing", payload(small.size)
	var keys atomic.Int64
	prepare := func(js jetstream.JetStream) request {
		kv := must.Get(js.KeyValue(t.Ctx, name))
		return func() error {
			_, err := kv.Put(context.Background(), strconv.FormatInt(keys.Add(1), 10), value)
			return err
		}
	}
	t.repeat(1, t.clients(singleClients, prepare, t.filledBucket(name, 0, value))...)
}
