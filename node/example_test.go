package node_test

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"os"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/node"
	"holdfast/node/config"
)

// A program or a test runs a durable one-node cluster on free ports, and uses it through nats.go.
func Example() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	store, err := os.MkdirTemp("", "holdfast-example-")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(store)

	cfg, err := config.Load("", config.Overrides{Store: store, Listen: "127.0.0.1:0", Monitor: "127.0.0.1:0"}, node.Check)
	if err != nil {
		log.Fatal(err)
	}
	n, err := node.Start(cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		log.Fatal(err)
	}
	defer n.Stop(ctx)
	if err := n.WaitServing(ctx); err != nil {
		log.Fatal(err)
	}

	connection, err := nats.Connect(n.ClientURL())
	if err != nil {
		log.Fatal(err)
	}
	defer connection.Close()
	js, err := jetstream.New(connection)
	if err != nil {
		log.Fatal(err)
	}
	if _, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}}); err != nil {
		log.Fatal(err)
	}
	ack, err := js.Publish(ctx, "orders.new", []byte("hello"))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(ack.Stream, ack.Sequence)
	// Output: ORDERS 1
}
