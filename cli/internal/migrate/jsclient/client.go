package jsclient

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"holdfast/internal/migrateapi"
)

// Timeout is the longest wait for a response, or for the next part of a transfer.
const Timeout = 10 * time.Second

// Client reads through one connection.
type Client struct {
	conn *nats.Conn
	// A way to read that got no response is not tried again. The user may lack the permission.
	noSnapshots, noConsumers atomic.Bool
}

// New returns a Client. The caller closes the connection.
func New(conn *nats.Conn) *Client { return &Client{conn: conn} }

// Conn returns the connection.
func (c *Client) Conn() *nats.Conn { return c.conn }

// ErrInterrupted marks a transfer that broke off, and that another attempt can continue.
var ErrInterrupted = errors.New("the transfer broke off")

// Temporary reports whether an error may pass by itself, as after a change of leader.
func Temporary(err error) bool {
	if api := (*server.ApiError)(nil); errors.As(err, &api) {
		return HasCode(err, server.JSClusterNotAvailErr, server.JSClusterNotLeaderErr, server.JSStreamSequenceNotMatchErr, server.JSStreamOfflineErr)
	}
	return errors.As(err, new(*net.OpError)) || slices.ContainsFunc([]error{
		ErrInterrupted, nats.ErrTimeout, nats.ErrNoResponders, nats.ErrSlowConsumer, nats.ErrReconnectBufExceeded, nats.ErrConnectionReconnecting,
	}, func(known error) bool { return errors.Is(err, known) })
}

// HasCode reports whether an error is an API error with one of the codes.
func HasCode(err error, codes ...server.ErrorIdentifier) bool {
	var api *server.ApiError
	return errors.As(err, &api) && slices.Contains(codes, server.ErrorIdentifier(api.ErrCode))
}

// Response is the response to an API request.
type Response interface{ ToError() error }

// Request sends an API request, with no body if request is nil. It returns the error of the response.
func (c *Client) Request(ctx context.Context, subject string, request any, response Response) error {
	var body []byte
	if request != nil {
		var err error
		if body, err = json.Marshal(request); err != nil {
			return err
		}
	}
	limited, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	m, err := c.conn.RequestWithContext(limited, subject, body)
	if err != nil {
		return c.explain(ctx, subject, err)
	}
	return Decode(m.Data, response)
}

// Decode decodes the response to an API request, and returns its error.
func Decode(data []byte, response Response) error {
	if err := json.Unmarshal(data, response); err != nil {
		return fmt.Errorf("the response is not one of the JetStream API: %w", err)
	}
	return response.ToError()
}

// Next waits for the next message of a subscription. Subject is that of the request, for errors.
func (c *Client) Next(ctx context.Context, sub *nats.Subscription, subject string) (*nats.Msg, error) {
	limited, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	m, err := sub.NextMsgWithContext(limited)
	if err != nil {
		return nil, c.explain(ctx, subject, err)
	}
	return m, nil
}

// explain names the cause of a missing response. The server reports a lack of permission only
// asynchronously.
func (c *Client) explain(ctx context.Context, subject string, err error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if errors.Is(err, context.DeadlineExceeded) {
		err = nats.ErrTimeout
		if last := c.conn.LastError(); errors.Is(last, nats.ErrPermissionViolation) && (strings.Contains(last.Error(), subject) || strings.Contains(last.Error(), nats.InboxPrefix)) {
			return last
		}
	}
	return fmt.Errorf("request to %s: %w", subject, err)
}

// Check verifies that the account has JetStream.
func (c *Client) Check(ctx context.Context) error {
	return c.Request(ctx, server.JSApiAccountInfo, nil, &server.JSApiAccountInfoResponse{})
}

// Streams returns the sorted names of all streams, including those that are offline.
func (c *Client) Streams(ctx context.Context) ([]string, error) {
	var names []string
	for {
		var page server.JSApiStreamNamesResponse
		if err := c.Request(ctx, server.JSApiStreams, server.ApiPagedRequest{Offset: len(names)}, &page); err != nil {
			return nil, err
		}
		if names = append(names, page.Streams...); len(names) >= page.Total || len(page.Streams) == 0 {
			slices.Sort(names)
			return slices.Compact(names), nil
		}
	}
}

// Stream describes a stream.
func (c *Client) Stream(ctx context.Context, name string) (*server.StreamInfo, error) {
	return c.stream(ctx, name, nil)
}

func (c *Client) stream(ctx context.Context, name string, request any) (*server.StreamInfo, error) {
	var response server.JSApiStreamInfoResponse
	if err := c.Request(ctx, fmt.Sprintf(server.JSApiStreamInfoT, name), request, &response); err != nil {
		return nil, err
	}
	if response.StreamInfo == nil {
		return nil, errors.New("the response does not describe the stream")
	}
	return response.StreamInfo, nil
}

// Consumers describes the consumers of a stream, sorted by name. It leaves out those that their
// owners create again: ordered consumers, watchers, and the consumers of mirrors and sources.
func (c *Client) Consumers(ctx context.Context, stream string) ([]*server.ConsumerInfo, error) {
	var all []*server.ConsumerInfo
	for offset := 0; ; {
		var page server.JSApiConsumerListResponse
		if err := c.Request(ctx, fmt.Sprintf(server.JSApiConsumerListT, stream), server.ApiPagedRequest{Offset: offset}, &page); err != nil {
			return nil, err
		}
		if missing := slices.DeleteFunc(page.Missing, func(name string) bool { return strings.HasPrefix(name, readerPrefix) }); len(missing) > 0 {
			return nil, fmt.Errorf("the consumers %q do not respond: %w", missing, nats.ErrTimeout)
		}
		for _, info := range page.Consumers {
			if config := info.Config; config != nil && !config.Direct && !config.Sourcing && (config.Durable != "" || config.AckPolicy != server.AckNone) {
				config.Name = info.Name
				all = append(all, info)
			}
		}
		if offset += len(page.Consumers); offset >= page.Total || len(page.Consumers) == 0 {
			slices.SortFunc(all, func(a, b *server.ConsumerInfo) int { return strings.Compare(a.Name, b.Name) })
			return all, nil
		}
	}
}

// Emit receives a message, which is valid only during the call.
type Emit = func(*migrateapi.Message) error

// Read calls emit for the messages from a sequence up to info.State.LastSeq, in order.
func (c *Client) Read(ctx context.Context, info *server.StreamInfo, first uint64, emit Emit) error {
	return c.read(ctx, info, &cursor{next: max(first, info.State.FirstSeq, 1), last: info.State.LastSeq, emit: emit}, false)
}

// cursor is the progress of one read.
type cursor struct {
	next, last uint64
	emit       Emit
	err        error // of emit
}

func (at *cursor) done() bool { return at.next > at.last || at.err != nil }

// take passes on a message, if it is in the rest of the range.
func (at *cursor) take(m *migrateapi.Message) {
	if m.Seq < at.next || at.done() {
		return
	}
	if at.next = m.Seq + 1; m.Seq <= at.last {
		at.err = at.emit(m)
	}
}

// Up to fewMessages with up to fewBytes are not worth a backup or a consumer.
const (
	fewMessages = 256
	fewBytes    = 1 << 20
)

// read uses the fast ways while they make progress. Only a request for the next message proves that
// none is left, so the last way always runs.
func (c *Client) read(ctx context.Context, info *server.StreamInfo, at *cursor, onlySequences bool) error {
	state := info.State
	many := func() bool {
		left := min(at.last-at.next+1, state.Msgs)
		return !at.done() && ctx.Err() == nil && left > 0 && (left > fewMessages || left*(state.Bytes/state.Msgs) > fewBytes)
	}
	limits := info.Config.Retention == server.LimitsPolicy
	// Without a consumer, it pays to pass over nine tenths of a backup.
	whole := at.next <= state.FirstSeq || !limits && (at.last-at.next)*10 > at.last-state.FirstSeq
	if many() && whole && !(limits && onlySequences) && c.hasArchives() && !c.noSnapshots.Load() {
		_ = c.readSnapshot(ctx, info.Config.Name, at) // the next way continues, and reports a lasting error
	}
	for before := uint64(0); limits && many() && before != at.next && !c.noConsumers.Load(); {
		before = at.next
		if c.readConsumer(ctx, info, at, onlySequences) == nil {
			break
		}
	}
	if err := c.readEach(ctx, info.Config.Name, at); err != nil {
		return err
	}
	return at.err
}

// maxListedGaps is the most deleted sequences that Gaps asks for in one response.
const maxListedGaps = 100_000

// Gaps calls emit for the ranges of sequences without messages, in order, between the first
// sequence of the stream and last.
func (c *Client) Gaps(ctx context.Context, info *server.StreamInfo, last uint64, emit func(first, last uint64) error) error {
	next := max(info.State.FirstSeq, 1)
	if info.State.NumDeleted <= maxListedGaps {
		now, err := c.stream(ctx, info.Config.Name, server.JSApiStreamInfoRequest{DeletedDetails: true})
		if err != nil {
			return err
		}
		if state := now.State; state.FirstSeq == next && state.FirstSeq+state.Msgs+uint64(len(state.Deleted)) == state.LastSeq+1 {
			slices.Sort(state.Deleted)
			for _, seq := range state.Deleted {
				if seq <= last && err == nil {
					err = emit(seq, seq)
				}
			}
			return err
		}
	}
	err := c.read(ctx, info, &cursor{next: next, last: last, emit: func(m *migrateapi.Message) (err error) {
		if m.Seq > next {
			err = emit(next, m.Seq-1)
		}
		next = m.Seq + 1
		return err
	}}, true)
	if err == nil && next <= last {
		err = emit(next, last)
	}
	return err
}
