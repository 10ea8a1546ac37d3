package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"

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

// publishInBatches sends a batch of asynchronous publishes, and waits for all of them before the next.
func (t *turn) publishInBatches(ctx context.Context) error {
	leader, err := t.stream(ctx, streamConfig(small.stream))
	if err != nil {
		return err
	}
	js, err := t.connect(leader)
	if err != nil {
		return err
	}
	subjects, data := slices.Repeat([]string{small.stream + ".load"}, asyncBatch), payload(small.size)
	return t.repeat(ctx, asyncBatch, []request{func() error { return publishBatch(js, subjects, data) }})
}

// bursts is publishInBatches for large messages. A batch may outlast the load's time, so it measures whole batches.
func bursts(size int) func(*turn, context.Context) error {
	return func(t *turn, ctx context.Context) error {
		name := fmt.Sprint("burst", size)
		leader, err := t.stream(ctx, streamConfig(name))
		if err != nil {
			return err
		}
		js, err := t.connect(leader)
		if err != nil {
			return err
		}
		subjects, data := slices.Repeat([]string{name + ".load"}, asyncBatch), payload(size)
		before, err := t.cluster.usage()
		if err != nil {
			return err
		}
		var published int64
		for end := time.Now().Add(t.length); published == 0 || time.Now().Before(end); published += asyncBatch {
			if err := publishBatch(js, subjects, data); err != nil {
				return err
			}
		}
		return t.addRate(before, published)
	}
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
func (t *turn) readOnce(ctx context.Context) error {
	load := small
	load.stream = "ordered"
	leader, err := t.stream(ctx, streamConfig(load.stream))
	if err != nil {
		return err
	}
	published, err := t.publishFor(ctx, leader, load, t.length)
	if err != nil {
		return err
	}
	js, err := t.connect(leader)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, ackTime+10*t.length)
	defer cancel()
	before, err := t.cluster.usage()
	if err != nil {
		return err
	}
	if err := replayOnce(ctx, js, load.stream, uint64(published)); err != nil {
		return err
	}
	return t.addRate(before, published)
}

// putNewKeys adds a key to a bucket with each put.
func (t *turn) putNewKeys(ctx context.Context) error {
	name, value := "growing", payload(small.size)
	leader, err := t.filledBucket(ctx, name, 0, value)
	if err != nil {
		return err
	}
	var keys atomic.Int64
	requests, err := t.clients(singleClients, []*node{leader}, func(js jetstream.JetStream) (request, error) {
		kv, err := js.KeyValue(ctx, name)
		return func() error {
			_, err := kv.Put(context.Background(), strconv.FormatInt(keys.Add(1), 10), value)
			return err
		}, err
	})
	if err != nil {
		return err
	}
	return t.repeat(ctx, 1, requests)
}
