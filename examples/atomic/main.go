// Atomic changes a key by compare-and-set and emits an event in the same step. The balance of an account
// is a key in the bucket "balances", and each deposit is an event in the stream DEPOSITS. Either both are
// stored or neither is, so the events always add up to the balance. It uses unmodified NATS libraries.
//
//	go run ./examples/atomic nats://127.0.0.1:4222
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
	"strconv"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/synadia-io/orbit.go/jetstreamext"
)

const (
	bucketName = "balances"
	streamName = "DEPOSITS"
)

// group is the metadata that lets one batch have messages for the bucket and for the stream.
var group = map[string]string{"holdfast.atomic_group": "bank"}

func main() {
	flag.Usage = func() { fmt.Fprintln(flag.CommandLine.Output(), "usage: atomic [URL,URL...]") }
	flag.Parse()
	if err := run(cmp.Or(flag.Arg(0), os.Getenv("NATS_URL"), nats.DefaultURL)); err != nil {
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

func run(servers string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	nc, err := nats.Connect(servers, login()...)
	if err != nil {
		return fmt.Errorf("connect to %s: %w", servers, err)
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		return err
	}
	bucket, err := setUp(ctx, js)
	if err != nil {
		return err
	}
	balance, ack, err := deposit(ctx, js, bucket, "alice", 10)
	if err != nil {
		return fmt.Errorf("deposit: %w", err)
	}
	fmt.Printf("the balance of alice is %d, and the deposit is message %d of %s\n", balance, ack.Sequence, ack.Stream)
	return nil
}

// setUp creates the stream and the bucket if they are missing, and puts both into the group.
func setUp(ctx context.Context, js jetstream.JetStream) (jetstream.KeyValue, error) {
	_, err := js.CreateOrUpdateStream(ctx, jetstream.StreamConfig{
		Name: streamName, Subjects: []string{"deposits.*"}, AllowAtomicPublish: true, Metadata: group,
	})
	if err != nil {
		return nil, fmt.Errorf("create the stream: %w", err)
	}
	// CreateOrUpdateKeyValue would turn allow_atomic off again, because a bucket has no such setting.
	bucket, err := js.KeyValue(ctx, bucketName)
	if errors.Is(err, jetstream.ErrBucketNotFound) {
		bucket, err = js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: bucketName})
	}
	if err != nil {
		return nil, fmt.Errorf("create the bucket: %w", err)
	}
	stream, err := js.Stream(ctx, "KV_"+bucketName)
	if err == nil {
		config := stream.CachedInfo().Config
		config.AllowAtomicPublish, config.Metadata = true, group
		_, err = js.UpdateStream(ctx, config)
	}
	if err != nil {
		return nil, fmt.Errorf("put the bucket into the group: %w", err)
	}
	return bucket, nil
}

// deposit adds to a balance and emits the event. It begins again if another client has changed the
// balance in between. After a timeout the outcome is unknown, so it does not try again then.
func deposit(ctx context.Context, js jetstream.JetStream, bucket jetstream.KeyValue, account string, amount int) (int, *jetstreamext.BatchAck, error) {
	for {
		balance, revision, err := readBalance(ctx, bucket, account)
		if err != nil {
			return 0, nil, err
		}
		batch, err := jetstreamext.NewBatchPublisher(js)
		if err != nil {
			return 0, nil, err
		}
		key := "$KV." + bucketName + "." + account
		if err := batch.Add(key, []byte(strconv.Itoa(balance+amount)), jetstreamext.WithBatchExpectLastSequencePerSubject(revision)); err != nil {
			return 0, nil, err
		}
		ack, err := batch.Commit(ctx, "deposits."+account, []byte(strconv.Itoa(amount)))
		var refusal *jetstream.APIError
		if !errors.As(err, &refusal) || refusal.ErrorCode != jetstream.JSErrCodeStreamWrongLastSequence {
			return balance + amount, ack, err
		}
	}
}

// readBalance returns a balance and its revision. Both are 0 for a new account.
func readBalance(ctx context.Context, bucket jetstream.KeyValue, account string) (balance int, revision uint64, err error) {
	entry, err := bucket.Get(ctx, account)
	if errors.Is(err, jetstream.ErrKeyNotFound) {
		return 0, 0, nil
	}
	if err != nil {
		return 0, 0, err
	}
	balance, err = strconv.Atoi(string(entry.Value()))
	return balance, entry.Revision(), err
}
