package main

import (
	"context"
	"slices"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/tier"
)

// drawing is a server that keeps each consumer on another node.
type drawing struct {
	jetstream.JetStream
	nodes   []string // of the next consumers
	deleted []string
}

// drawn is a consumer with the name of its node.
type drawn struct {
	jetstream.Consumer
	node string
}

func (d drawn) CachedInfo() *jetstream.ConsumerInfo {
	return &jetstream.ConsumerInfo{Name: "on " + d.node, Cluster: &jetstream.ClusterInfo{Leader: d.node}}
}

func (d *drawing) CreateConsumer(context.Context, string, jetstream.ConsumerConfig) (jetstream.Consumer, error) {
	node := d.nodes[0]
	d.nodes = append(d.nodes[1:], node)
	return drawn{node: node}, nil
}

func (d *drawing) DeleteConsumer(_ context.Context, _, name string) error {
	d.deleted = append(d.deleted, name)
	return nil
}

// TestEachNodeIsReadItself: a stream is judged by what each node has of it, not by what
// one has that the server draws.
func TestEachNodeIsReadItself(t *testing.T) {
	tier.Long(t)
	js := &drawing{nodes: []string{"n3", "n1", "n2"}}
	consumer, err := consumerOn(t.Context(), js, ledgerStream, "n2")
	if err != nil || consumer.CachedInfo().Cluster.Leader != "n2" || !slices.Equal(js.deleted, []string{"on n3", "on n1"}) {
		t.Errorf("got %v, %v, and these are deleted: %q", consumer, err, js.deleted)
	}
	if consumer, err := consumerOn(t.Context(), js, ledgerStream, "n4"); err == nil {
		t.Errorf("got %v for a node that leads none", consumer)
	}
}
