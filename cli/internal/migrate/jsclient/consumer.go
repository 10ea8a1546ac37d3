package jsclient

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nuid"

	"holdfast/internal/migrateapi"
)

// readerPrefix begins the names of the temporary consumers.
const readerPrefix = "holdfast-migrate-"

// readConsumer reads through a temporary push consumer. It returns nil when the consumer seems to
// have nothing left.
func (c *Client) readConsumer(ctx context.Context, info *server.StreamInfo, at *cursor, onlySequences bool) error {
	stream, name, inbox := info.Config.Name, readerPrefix+nuid.Next(), c.conn.NewInbox()
	sub, err := subscribeRaw(ctx, c.conn, inbox)
	if err != nil {
		return err
	}
	defer sub.close()
	request := server.CreateConsumerRequest{Stream: stream, Config: server.ConsumerConfig{
		Name: name, DeliverSubject: inbox, DeliverPolicy: server.DeliverByStartSequence, OptStartSeq: at.next,
		AckPolicy: server.AckNone, MaxDeliver: 1, HeadersOnly: onlySequences, FlowControl: true, Heartbeat: time.Second,
		Replicas: 1, MemoryStorage: true,
	}}
	// The server removes the consumer by itself, five seconds after the subscription has ended.
	if err := c.Request(ctx, "$JS.API.CONSUMER.CREATE."+stream+"."+name, request, &server.JSApiConsumerCreateResponse{}); err != nil {
		if errors.Is(err, nats.ErrPermissionViolation) {
			c.noConsumers.Store(true)
		}
		return err
	}
	defer c.conn.PublishRequest(fmt.Sprintf(server.JSApiConsumerDeleteT, stream, name), inbox, nil)
	var m migrateapi.Message
	for expected := uint64(1); !at.done(); {
		reply, err := sub.next(&m)
		if err != nil {
			return err
		}
		consumerSeq, pending, ok := readDelivery(reply, &m)
		switch {
		case ok && consumerSeq != expected:
			return ErrInterrupted
		case ok:
			expected++
			if at.take(&m); pending == 0 {
				return nil
			}
		case len(reply) > 0 && len(m.Payload) == 0 && bytes.HasPrefix(m.Header, []byte("NATS/1.0 100")): // flow control
			if err := c.conn.Publish(string(reply), nil); err != nil {
				return err
			}
		default: // a heartbeat: the consumer is stalled or at its end
			return ErrInterrupted
		}
	}
	return nil
}

// readDelivery takes the sequence and the timestamp of a message from its reply subject:
//
//	$JS.ACK.[domain.account.]stream.consumer.deliveries.sequence.consumer sequence.timestamp.pending[.more]
func readDelivery(reply []byte, m *migrateapi.Message) (consumerSeq, pending uint64, ok bool) {
	if !bytes.HasPrefix(reply, []byte("$JS.ACK.")) {
		return 0, 0, false
	}
	skip := 5
	if bytes.Count(reply, []byte{'.'}) >= 10 {
		skip = 7
	}
	var numbers [4]uint64
	for i := -skip; i < len(numbers); i++ {
		var token []byte
		if token, reply, _ = bytes.Cut(reply, []byte{'.'}); i >= 0 {
			var err error
			if numbers[i], err = strconv.ParseUint(string(token), 10, 64); err != nil {
				return 0, 0, false
			}
		}
	}
	m.Seq, m.Timestamp = numbers[0], int64(numbers[2])
	return numbers[1], numbers[3], true
}
