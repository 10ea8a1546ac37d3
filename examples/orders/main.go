// Orders publishes a message with retries, and consumes it.
//
//	go run ./examples/orders
//
// docs/develop/applications.md describes the variables and the stream ORDERS that it needs.
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

var temporary = []jetstream.ErrorCode{10008, 10023, 10167}

// retry repeats a request until it succeeds, or JetStream refuses it for good.
func retry[T any](request func(context.Context) (T, error)) (result T, err error) {
	for range 20 {
		ctx, cancel := context.WithTimeout(context.Background(), 4*time.Second)
		result, err = request(ctx)
		cancel()
		var refusal *jetstream.APIError
		if err == nil || (errors.As(err, &refusal) && !slices.Contains(temporary, refusal.ErrorCode)) {
			break
		}
		time.Sleep(250 * time.Millisecond)
	}
	return result, err
}

func main() {
	user := os.Getenv("NATS_USER")
	nc, err := nats.Connect(os.Getenv("NATS_URL"), nats.MaxReconnects(-1), nats.RootCAs(os.Getenv("NATS_CA")),
		nats.UserInfo(user, os.Getenv("NATS_PASSWORD")), nats.CustomInboxPrefix("_REPLY."+user))
	check(err)
	defer nc.Close()
	js, err := jetstream.New(nc)
	check(err)

	ack, err := retry(func(ctx context.Context) (*jetstream.PubAck, error) {
		return js.Publish(ctx, "orders.new", []byte("eggs"), jetstream.WithMsgID("order-17"))
	})
	check(err)
	log.Println("stored as", ack.Sequence)

	worker, err := retry(func(ctx context.Context) (jetstream.Consumer, error) {
		return js.CreateOrUpdateConsumer(ctx, "ORDERS", jetstream.ConsumerConfig{Durable: "sample"})
	})
	check(err)
	message, err := retry(func(ctx context.Context) (jetstream.Msg, error) {
		return worker.Next(jetstream.FetchContext(ctx))
	})
	check(err)
	log.Println("received", string(message.Data()))
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	check(message.DoubleAck(ctx))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
