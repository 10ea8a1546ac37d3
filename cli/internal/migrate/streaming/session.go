package streaming

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"

	"holdfast/cli/internal/migrate/jsclient"
	"holdfast/internal/stan/stanpb"
)

// session is a client of NATS Streaming that can only subscribe. It does not use the client of
// stan.go, which would bring gogo/protobuf into the program.
type session struct {
	conn       *nats.Conn
	id         string
	subjects   stanpb.ConnectResponse
	heartbeats *nats.Subscription
}

// call sends a request. Failure points to the error field of the response. The call takes no
// context, because a session must be closed after an interruption too.
func (s *session) call(subject string, in, out stanpb.Message, failure *string) error {
	m, err := s.conn.Request(subject, stanpb.Marshal(in), jsclient.Timeout)
	if err == nil {
		err = stanpb.Unmarshal(m.Data, out)
	}
	if err == nil && *failure != "" {
		err = errors.New(*failure)
	}
	if err != nil {
		return fmt.Errorf("request to %s: %w", subject, err)
	}
	return nil
}

func connect(o *Options, clientID string) (s *session, err error) {
	s = &session{conn: o.From, id: clientID}
	// The server closes a client that misses heartbeats, so a lost response needs no handling.
	if s.heartbeats, err = s.conn.Subscribe(s.conn.NewInbox(), func(m *nats.Msg) { _ = m.Respond(nil) }); err != nil {
		return nil, err
	}
	in := &stanpb.ConnectRequest{ClientID: clientID, HeartbeatInbox: s.heartbeats.Subject}
	if err := s.call(o.DiscoverPrefix+"."+o.ClusterID, in, &s.subjects, &s.subjects.Error); err != nil {
		return nil, errors.Join(err, s.heartbeats.Unsubscribe())
	}
	return s, nil
}

// close ends the session. Its durables stay.
func (s *session) close() error {
	var out stanpb.CloseResponse
	return errors.Join(s.call(s.subjects.CloseRequests, &stanpb.CloseRequest{ClientID: s.id}, &out, &out.Error), s.heartbeats.Unsubscribe())
}

// deliveries are those of one subscription.
type deliveries struct {
	session           *session
	channel, ackInbox string
	inbox             *nats.Subscription
}

// subscribe starts a subscription. Without an ack wait, it gets one that is too long to matter.
func (s *session) subscribe(in stanpb.SubscriptionRequest) (*deliveries, error) {
	inbox, err := s.conn.SubscribeSync(s.conn.NewInbox())
	if err != nil {
		return nil, err
	}
	if in.ClientID, in.Inbox = s.id, inbox.Subject; in.AckWaitInSecs <= 0 {
		in.AckWaitInSecs = 3600
	}
	var out stanpb.SubscriptionResponse
	// The window bounds the messages that wait.
	if err = inbox.SetPendingLimits(-1, -1); err == nil {
		err = s.call(s.subjects.SubRequests, &in, &out, &out.Error)
	}
	if err != nil {
		return nil, errors.Join(err, inbox.Unsubscribe())
	}
	return &deliveries{session: s, channel: in.Subject, ackInbox: out.AckInbox, inbox: inbox}, nil
}

// errSilent says that no message came in time.
var errSilent = fmt.Errorf("%w: NATS Streaming sends no more messages", jsclient.ErrInterrupted)

func (d *deliveries) next(ctx context.Context, limit time.Duration) (*stanpb.MsgProto, error) {
	const slice = 200 * time.Millisecond // after which an interruption is noticed
	for ; ctx.Err() == nil && limit > 0; limit -= slice {
		m, err := d.inbox.NextMsg(slice)
		if err == nil {
			message := &stanpb.MsgProto{}
			return message, stanpb.Unmarshal(m.Data, message)
		}
		if !errors.Is(err, nats.ErrTimeout) {
			return nil, err
		}
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	return nil, errSilent
}

func (d *deliveries) ack(seq uint64) error {
	return d.session.conn.Publish(d.ackInbox, stanpb.Marshal(&stanpb.Ack{Subject: d.channel, Sequence: seq}))
}

// close ends the subscription. A durable stays.
func (d *deliveries) close() error {
	var out stanpb.SubscriptionResponse
	s, in := d.session, &stanpb.UnsubscribeRequest{ClientID: d.session.id, Subject: d.channel, Inbox: d.ackInbox}
	return errors.Join(s.call(s.subjects.SubCloseRequests, in, &out, &out.Error), d.inbox.Unsubscribe())
}
