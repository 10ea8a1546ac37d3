package main

import (
	"context"
	"log/slog"
	"sync"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/node"
	"holdfast/node/config"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestCompetingDepositsAddUpToTheBalance(t *testing.T) {
	ctx := t.Context()
	cfg, err := config.Load("", config.Overrides{Store: t.TempDir(), Listen: "127.0.0.1:0", Monitor: "127.0.0.1:0"}, node.Check)
	must(t, err)
	n, err := node.Start(cfg, slog.New(slog.DiscardHandler))
	must(t, err)
	defer n.Stop(context.Background())
	must(t, n.WaitServing(ctx))

	must(t, run(n.ClientURL()))
	must(t, run(n.ClientURL())) // the stream and the bucket exist now

	nc, err := nats.Connect(n.ClientURL())
	must(t, err)
	defer nc.Close()
	js, err := jetstream.New(nc)
	must(t, err)
	bucket, err := js.KeyValue(ctx, bucketName)
	must(t, err)
	const clients, each = 4, 5
	var running sync.WaitGroup
	for range clients {
		running.Go(func() {
			for range each {
				if _, _, err := deposit(ctx, js, bucket, "alice", 10); err != nil {
					t.Error(err)
				}
			}
		})
	}
	running.Wait()

	balance, _, err := readBalance(ctx, bucket, "alice")
	must(t, err)
	stream, err := js.Stream(ctx, streamName)
	must(t, err)
	if events := stream.CachedInfo().State.Msgs; events != 2+clients*each || balance != 10*int(events) {
		t.Errorf("%d deposits of 10, and a balance of %d", events, balance)
	}
}
