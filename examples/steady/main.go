// Steady publishes ten messages a second through any node of a cluster, reads
// each of them back, and says when that took long: something to look at while
// you stop, kill and wipe nodes. It is an ordinary NATS client and knows nothing
// of Holdfast. It publishes as anybody should who wants each message stored
// once: under an ID, again and again until there is an answer.
//
//	go run ./examples/steady nats://127.0.0.1:4221,nats://127.0.0.1:4222
//
// Without an argument, it connects to NATS_URL. For a secure site, set NATS_CA, and name an administrator in NATS_USER and
// NATS_PASSWORD.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const (
	stream = "STEADY"
	pace   = 100 * time.Millisecond
	slow   = 100 * time.Millisecond
	answer = 500 * time.Millisecond // after which a request is tried again
)

func main() {
	log.SetFlags(log.Ltime | log.Lmicroseconds)
	flag.Usage = func() { fmt.Fprintln(flag.CommandLine.Output(), "usage: steady [URL,URL...]") }
	flag.Parse()
	servers := cmp.Or(flag.Arg(0), os.Getenv("NATS_URL"), nats.DefaultURL)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, servers); err != nil {
		log.Fatal(err)
	}
}

// login returns the options for a secure site from NATS_USER, NATS_PASSWORD and NATS_CA.
func login() (options []nats.Option) {
	user, authority := os.Getenv("NATS_USER"), os.Getenv("NATS_CA")
	if user != "" {
		options = append(options, nats.UserInfo(user, os.Getenv("NATS_PASSWORD")), nats.CustomInboxPrefix("_REPLY."+user))
	}
	if authority != "" {
		options = append(options, nats.RootCAs(authority))
	}
	return options
}

// run publishes until ctx ends.
func run(ctx context.Context, servers string) error {
	nc, err := nats.Connect(servers, append(login(), nats.MaxReconnects(-1), nats.ReconnectWait(50*time.Millisecond))...)
	if err != nil {
		return fmt.Errorf("connect to %s: %w", servers, err)
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		return err
	}
	var s jetstream.Stream
	err = insist(ctx, "create the stream", func(ctx context.Context) (err error) {
		s, err = js.CreateOrUpdateStream(ctx, jetstream.StreamConfig{Name: stream, Subjects: []string{"steady.>"}, Replicas: 3, MaxAge: time.Hour})
		return err
	})
	if err != nil {
		return fmt.Errorf("create stream: %w", err)
	}
	started := time.Now().UnixMilli()
	ticks := time.NewTicker(pace)
	defer ticks.Stop()
	for count := 1; ; count++ {
		select {
		case <-ctx.Done():
			return nil
		case <-ticks.C:
		}
		began := time.Now()
		ack, err := publish(ctx, js, fmt.Sprintf("message %d of %d", count, started))
		if err != nil && ctx.Err() == nil {
			return fmt.Errorf("message %d is refused: %w", count, err)
		}
		if err == nil {
			err = read(ctx, s, ack.Sequence)
		}
		took := time.Since(began).Round(time.Millisecond)
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil:
			return fmt.Errorf("message %d is acknowledged but cannot be read: %w", count, err)
		case took > slow:
			log.Printf("message %d is stored as %d and read back, which took %v", count, ack.Sequence, took)
		case count%50 == 0:
			log.Printf("message %d is stored as %d and read back through %s", count, ack.Sequence, nc.ConnectedAddr())
		}
	}
}

// publish stores a message once, however often it has to be sent.
func publish(ctx context.Context, js jetstream.JetStream, text string) (ack *jetstream.PubAck, err error) {
	err = insist(ctx, text, func(ctx context.Context) (err error) {
		ack, err = js.Publish(ctx, "steady.count", []byte(text), jetstream.WithMsgID(text))
		return err
	})
	return ack, err
}

// read reads a message back, however often it has to ask.
func read(ctx context.Context, s jetstream.Stream, seq uint64) error {
	return insist(ctx, fmt.Sprintf("read %d", seq), func(ctx context.Context) error {
		_, err := s.GetMsg(ctx, seq)
		return err
	})
}

// temporary are the errors of JetStream that say nothing about the next attempt: no leader, no free space, or too many
// waiting publishes.
var temporary = []jetstream.ErrorCode{10008, 10023, 10167}

// insist repeats a request until it succeeds, or JetStream refuses it for good, as with jetstream.ErrMsgNotFound.
// A missing response says nothing about a message.
func insist(ctx context.Context, what string, request func(context.Context) error) error {
	for {
		attempt, cancel := context.WithTimeout(ctx, answer)
		err := request(attempt)
		cancel()
		var refusal *jetstream.APIError
		refused := errors.As(err, &refusal) && !slices.Contains(temporary, refusal.ErrorCode)
		if err == nil || refused || ctx.Err() != nil {
			return err
		}
		log.Printf("%s: %v, trying again", what, err)
	}
}
