// Pipeline is a worker that turns each order into exactly one invoice, however often it is killed or too slow.
//
//	go run ./examples/pipeline nats://127.0.0.1:4222
//
// It works off the orders that wait on the subject orders.new, and then ends.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// jobNotOpen is the code of the error for a job that needs no result any more.
const jobNotOpen = 20001

func main() {
	url := nats.DefaultURL
	if len(os.Args) > 1 {
		url = os.Args[1]
	}
	if err := run(url); err != nil {
		log.Fatal(err)
	}
}

func run(url string) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	nc, err := nats.Connect(url)
	if err != nil {
		return err
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		return err
	}
	consumer, err := setUp(ctx, js)
	if err != nil {
		return err
	}
	jobs, err := consumer.FetchNoWait(100)
	if err != nil {
		return err
	}
	for job := range jobs.Messages() {
		if err := bill(ctx, js, job); err != nil {
			return err
		}
	}
	return jobs.Error()
}

func setUp(ctx context.Context, js jetstream.JetStream) (jetstream.Consumer, error) {
	for _, config := range []jetstream.StreamConfig{
		{Name: "ORDERS", Subjects: []string{"orders.>"}, Retention: jetstream.WorkQueuePolicy},
		{Name: "INVOICES", Subjects: []string{"invoices.>"}},
	} {
		if _, err := js.CreateOrUpdateStream(ctx, config); err != nil {
			return nil, fmt.Errorf("create stream %s: %w", config.Name, err)
		}
	}
	return js.CreateOrUpdateConsumer(ctx, "ORDERS", jetstream.ConsumerConfig{
		Durable: "billing", Metadata: map[string]string{"holdfast.ack_in_publish": "true"},
	})
}

func bill(ctx context.Context, js jetstream.JetStream, job jetstream.Msg) error {
	invoice := nats.NewMsg("invoices.new")
	invoice.Data = fmt.Appendf(nil, "invoice for %s", job.Data())
	invoice.Header.Set("Holdfast-Ack", job.Reply())
	response, err := js.Conn().RequestMsgWithContext(ctx, invoice) // and no job.Ack()
	if err != nil {
		return err
	}
	var ack struct { // the PubAck of js.PublishMsg lacks the field acked
		Acked bool
		Error *jetstream.APIError
	}
	if err := json.Unmarshal(response.Data, &ack); err != nil {
		return err
	}
	if ack.Error != nil && ack.Error.ErrorCode == jobNotOpen {
		return nil // another worker, or an earlier attempt, was first
	}
	if !ack.Acked {
		return fmt.Errorf("the job is not acknowledged: %s", response.Data)
	}
	return nil
}
