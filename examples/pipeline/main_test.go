package main

import (
	"os"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/servers/natsserver"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestMain(m *testing.M) { os.Exit(servers.RunTests(m)) }

// withOneOrder sets the streams up, and publishes an order.
func withOneOrder(t *testing.T, nc *nats.Conn) (jetstream.JetStream, jetstream.Consumer) {
	t.Helper()
	js, err := jetstream.New(nc)
	must(t, err)
	consumer, err := setUp(t.Context(), js)
	must(t, err)
	_, err = js.Publish(t.Context(), "orders.new", []byte("order 1"))
	must(t, err)
	return js, consumer
}

func TestAnOrderThatTwoWorkersGetHasOneInvoice(t *testing.T) {
	ctx := t.Context()
	n := inprocess.Start(t, servers.Cluster{})
	nc, err := nats.Connect(n.ClientURL())
	must(t, err)
	defer nc.Close()
	js, consumer := withOneOrder(t, nc)

	slow, err := consumer.Next()
	must(t, err)
	_, err = nc.Request(slow.Reply(), []byte("-NAK"), nats.DefaultTimeout) // as if its ack wait had passed
	must(t, err)
	must(t, run(n.ClientURL()))
	wantMessages := func(name string, want uint64) {
		stream, err := js.Stream(ctx, name)
		must(t, err)
		if got := stream.CachedInfo().State.Msgs; got != want {
			t.Errorf("%s has %d messages, want %d", name, got, want)
		}
	}
	wantMessages("ORDERS", 0)
	must(t, bill(ctx, js, slow))
	wantMessages("INVOICES", 1)
}

func TestTheManualShowsThisWorker(t *testing.T) {
	source, err := os.ReadFile("main.go")
	must(t, err)
	page, err := os.ReadFile("../../docs/develop/extensions.md")
	must(t, err)
	_, worker, _ := strings.Cut(string(source), "\nfunc bill(")
	if !strings.Contains(string(page), "```go\nfunc bill("+worker+"```") {
		t.Error("extensions.md does not show the function bill as it is")
	}
}

// A stream of nats-server stores the header like any other, as release 0.7 does.
func TestAResultThatAcknowledgesNothingIsAnError(t *testing.T) {
	ctx := t.Context()
	s := natsserver.StartOptions(t, &server.Options{DontListen: true, JetStream: true, StoreDir: t.TempDir()})
	nc, err := nats.Connect("", nats.InProcessServer(s))
	must(t, err)
	defer nc.Close()
	js, consumer := withOneOrder(t, nc)
	job, err := consumer.Next()
	must(t, err)
	if err := bill(ctx, js, job); err == nil || !strings.Contains(err.Error(), "not acknowledged") {
		t.Errorf("the worker gets the error %v", err)
	}
}
