package jsclient

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/migrateapi"
)

// A round of requests asks for at most maxRound messages, and for about roundBytes.
const (
	maxRound   = 128
	roundBytes = 4 << 20
)

// Message returns the first message at or after a sequence, or nil.
func (c *Client) Message(ctx context.Context, stream string, seq uint64) (*migrateapi.Message, error) {
	round, err := c.getRound(ctx, stream, max(seq, 1), 1)
	if err != nil {
		return nil, err
	}
	return round[0], nil
}

// readEach asks for the messages one by one, in rounds of concurrent requests. The rounds shrink
// where messages are large or far apart.
func (c *Client) readEach(ctx context.Context, stream string, at *cursor) error {
	for size := 1; !at.done(); {
		round, err := c.getRound(ctx, stream, at.next, int(min(uint64(size), at.last-at.next+1)))
		if err != nil {
			return err
		}
		found, largest := 0, 1
		for _, m := range round {
			if m != nil {
				found, largest = found+1, max(largest, len(m.Header)+len(m.Payload))
				at.take(m)
			}
		}
		if round[len(round)-1] == nil {
			return nil
		}
		size = max(min(4*found, maxRound, roundBytes/largest), 1)
	}
	return nil
}

// getRound asks for count sequences from first on. The result has nil for a sequence without a
// message. Its last element is the next message at or after the last of the sequences.
func (c *Client) getRound(ctx context.Context, stream string, first uint64, count int) ([]*migrateapi.Message, error) {
	subject, inbox := fmt.Sprintf(server.JSApiMsgGetT, stream), c.conn.NewInbox()+"."
	sub, err := c.conn.SubscribeSync(inbox + "*")
	if err != nil {
		return nil, err
	}
	defer sub.Unsubscribe()
	for i := range count {
		request := server.JSApiMsgGetRequest{Seq: first + uint64(i)}
		if i == count-1 {
			request.NextFor = ">"
		}
		body, err := json.Marshal(request)
		if err == nil {
			err = c.conn.PublishRequest(subject, inbox+strconv.Itoa(i), body)
		}
		if err != nil {
			return nil, err
		}
	}
	round, answered := make([]*migrateapi.Message, count), make([]bool, count)
	for left := count; left > 0; {
		m, err := c.Next(ctx, sub, subject)
		if err != nil {
			return nil, err
		}
		i, err := strconv.Atoi(strings.TrimPrefix(m.Subject, inbox))
		if err != nil || i < 0 || i >= count || answered[i] {
			continue
		}
		answered[i], left = true, left-1
		var response server.JSApiMsgGetResponse
		switch err := Decode(m.Data, &response); {
		case HasCode(err, server.JSNoMessageFoundErr):
		case err != nil:
			return nil, err
		case response.Message == nil || response.Message.Sequence < first+uint64(i):
			return nil, errors.New("the server responded with another message than was requested")
		default:
			stored := response.Message
			round[i] = &migrateapi.Message{Seq: stored.Sequence, Timestamp: stored.Time.UnixNano(), Subject: []byte(stored.Subject), Header: stored.Header, Payload: stored.Data}
		}
	}
	return round, nil
}
