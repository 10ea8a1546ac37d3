package streaming

import (
	"context"
	"errors"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/cli/internal/migrate/jsclient"
	"holdfast/internal/migrateapi"
	"holdfast/internal/stan/stanmap"
	"holdfast/internal/stan/stanpb"
)

// A read has at most maxWindow messages in flight, and about windowBytes.
const (
	maxWindow   = 1024
	windowBytes = 8 << 20
)

func (s *Source) convert(channel string, m *stanpb.MsgProto) *migrateapi.Message {
	return &migrateapi.Message{Seq: m.Sequence, Timestamp: m.Timestamp, Subject: []byte(s.subjectOf(channel)), Header: stanmap.ReplyHeader(m.Reply), Payload: m.Data}
}

// first returns the first message from a start position, which must exist.
func (s *Source) first(ctx context.Context, start stanpb.SubscriptionRequest) (*migrateapi.Message, error) {
	start.MaxInFlight = 1
	d, err := s.session.subscribe(start)
	if err != nil {
		return nil, err
	}
	m, err := d.next(ctx, jsclient.Timeout)
	if err = errors.Join(err, d.close()); err != nil {
		return nil, err
	}
	return s.convert(start.Subject, m), nil
}

// Message returns the first message at or after a sequence, or nil.
func (s *Source) Message(ctx context.Context, stream string, seq uint64) (*migrateapi.Message, error) {
	c, err := s.monitor.channel(ctx, s.channels[stream])
	if err != nil || c.Msgs == 0 || seq > c.LastSeq {
		return nil, err
	}
	return s.first(ctx, stanpb.SubscriptionRequest{Subject: s.channels[stream], StartPosition: stanpb.StartSequence, StartSequence: max(seq, 1)})
}

// Read calls emit for the messages from a sequence up to info.State.LastSeq, in order.
func (s *Source) Read(ctx context.Context, info *server.StreamInfo, first uint64, emit jsclient.Emit) error {
	channel, next := s.channels[info.Config.Name], max(first, info.State.FirstSeq, 1)
	c, err := s.monitor.channel(ctx, channel)
	if err != nil || c.Msgs == 0 || next > info.State.LastSeq {
		return err
	}
	window := min(windowBytes/(c.Bytes/c.Msgs+1), maxWindow) >> s.stalls.Load()
	d, err := s.session.subscribe(stanpb.SubscriptionRequest{Subject: channel, MaxInFlight: int32(max(window, 1)), StartPosition: stanpb.StartSequence, StartSequence: next})
	if err != nil {
		return err
	}
	for err == nil && next <= info.State.LastSeq {
		var m *stanpb.MsgProto
		if m, err = d.next(ctx, jsclient.Timeout); err != nil {
			break
		}
		if m.Sequence > next {
			err = s.checkDropped(ctx, channel, m.Sequence)
		}
		if err == nil && m.Sequence >= next && m.Sequence <= info.State.LastSeq {
			err = emit(s.convert(channel, m))
		}
		if next = max(next, m.Sequence+1); err == nil {
			err = d.ack(m.Sequence)
		}
	}
	if errors.Is(err, jsclient.ErrInterrupted) {
		s.stalls.Add(1)
	}
	return errors.Join(err, d.close())
}

// checkDropped verifies that the channel's limits have dropped all messages before a sequence.
// Otherwise deliveries were lost.
func (s *Source) checkDropped(ctx context.Context, channel string, seq uint64) error {
	c, err := s.monitor.channel(ctx, channel)
	if err == nil && c.Msgs > 0 && c.FirstSeq < seq {
		err = fmt.Errorf("%w: the messages before sequence %d did not arrive", jsclient.ErrInterrupted, seq)
	}
	return err
}
