package main

import (
	"os"
	"sync"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestMain(m *testing.M) { os.Exit(servers.RunTests(m)) }

func TestCompetingDepositsAddUpToTheBalance(t *testing.T) {
	ctx := t.Context()
	n := inprocess.Start(t, servers.Cluster{})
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
