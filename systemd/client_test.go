package systemd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

var (
	connect   = flag.String("connect", "", "run no test, but connect to these URLs")
	authority = flag.String("ca", "", "the authority's certificate for -connect")
	user      = flag.String("user", "", "the user for -connect")
	password  = flag.String("password", "", "the password for -connect")
	inbox     = flag.String("inbox", "_INBOX", "the prefix of its inboxes")
	next      = flag.Uint64("next", 0, "after -connect, publish to orders.new, and expect this sequence")
	steady    = flag.Bool("steady", false, "after -connect, publish to orders.new until SIGTERM")
)

// TestMain lets the machines use this binary as their NATS client.
func TestMain(m *testing.M) {
	flag.Parse()
	if *connect == "" {
		m.Run()
		return
	}
	if err := runClient(); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
}

func runClient() error {
	options := []nats.Option{nats.UserInfo(*user, *password), nats.CustomInboxPrefix(*inbox), nats.Timeout(time.Minute)}
	if *authority != "" {
		options = append(options, nats.RootCAs(*authority))
	}
	connection, err := nats.Connect(*connect, options...)
	if err != nil {
		return err
	}
	defer connection.Close()
	if *next > 0 {
		return publishNext(connection)
	}
	if !*steady {
		fmt.Println("connected")
		return nil
	}
	return publishSteadily(connection)
}

func publishNext(connection *nats.Conn) error {
	js, err := jetstream.New(connection, jetstream.WithDefaultTimeout(time.Minute))
	if err != nil {
		return err
	}
	ack, err := js.Publish(context.Background(), "orders.new", nil)
	if err == nil && ack.Sequence != *next {
		return fmt.Errorf("the message got the sequence %d, want %d", ack.Sequence, *next)
	}
	return err
}

// publishSteadily returns the first failure of a publish. A gap or a repetition in the stream is a failure too.
func publishSteadily(connection *nats.Conn) error {
	stopped, release := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer release()
	js, err := jetstream.New(connection, jetstream.WithDefaultTimeout(15*time.Second))
	if err != nil {
		return err
	}
	var count, cutOff uint64
	for stopped.Err() == nil {
		count++
		id, reconnects := jetstream.WithMsgID(strconv.FormatUint(count, 10)), connection.Stats().Reconnects
		ack, err := js.Publish(context.Background(), "orders.new", nil, id)
		// A stopping node waits 150 ms for its clients. The manual says that a slower client loses the response, and
		// a loaded machine can make this one that slow. Every other error is the fault of the deployment.
		if errors.Is(err, context.DeadlineExceeded) && connection.Stats().Reconnects > reconnects {
			cutOff++
			ack, err = js.Publish(context.Background(), "orders.new", nil, id)
		}
		if err != nil {
			return fmt.Errorf("publish %d: %w", count, err)
		}
		if ack.Sequence != count {
			return fmt.Errorf("publish %d got the sequence %d", count, ack.Sequence)
		}
		if count == 1 {
			fmt.Println("publishing")
		}
		time.Sleep(20 * time.Millisecond)
	}
	fmt.Printf("%d publishes and %d reconnects; %d responses were lost with a connection\n", count, connection.Stats().Reconnects, cutOff)
	return nil
}
