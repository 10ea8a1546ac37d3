package migrate

import (
	"context"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"holdfast/cli/internal/migrate/jsclient"
	"holdfast/internal/migrateapi"
	"holdfast/node/machine"
)

// target is the Holdfast cluster.
type target struct{ *jsclient.Client }

func (t target) step(ctx context.Context, step, stream string, request any) (*migrateapi.Response, error) {
	response := &migrateapi.Response{}
	return response, t.Request(ctx, migrateapi.Subject(step, stream), request, response)
}

// state sends Inspect or Begin for a stream of the source.
func (t target) state(ctx context.Context, step string, info *server.StreamInfo) (*migrateapi.State, error) {
	response, err := t.step(ctx, step, info.Config.Name, migrateapi.StreamRequest{Config: info.Config, Created: info.Created})
	if err == nil && (response.State == nil || step == migrateapi.Begin && response.State.Stream == nil) {
		err = fmt.Errorf("the response to %s has no state", step)
	}
	return response.State, err
}

func (t target) deleteStream(ctx context.Context, stream string) error {
	err := t.Request(ctx, fmt.Sprintf(server.JSApiStreamDeleteT, stream), nil, &server.JSApiStreamDeleteResponse{})
	if jsclient.HasCode(err, server.JSStreamNotFoundErr) {
		return nil
	}
	return err
}

func (t target) deleteConsumer(ctx context.Context, stream, name string) error {
	err := t.Request(ctx, fmt.Sprintf(server.JSApiConsumerDeleteT, stream, name), nil, &server.JSApiConsumerDeleteResponse{})
	if jsclient.HasCode(err, server.JSConsumerNotFoundErr) {
		return nil
	}
	return err
}

// itemsPerRequest returns how many ranges or unacknowledged messages fit into a request.
func (t target) itemsPerRequest() int {
	const itemBytes = 200 // with a margin for the rest of the request
	return int(max(min(t.Conn().MaxPayload()/itemBytes, migrateapi.MaxItems), 1))
}

// replaceConsumer creates a consumer with a state, which may be nil.
func (t target) replaceConsumer(ctx context.Context, stream string, info *server.ConsumerInfo, state *server.ConsumerState) error {
	parts := []*machine.ConsumerBackup{{}}
	if state != nil {
		parts = (&machine.ConsumerBackup{State: state}).Parts(t.itemsPerRequest())
	}
	for i, part := range parts {
		request := migrateapi.ConsumerRequest{Config: info.Config, State: part.State, Created: info.Created, More: i > 0}
		if _, err := t.step(ctx, migrateapi.Consumer, stream, request); err != nil {
			return fmt.Errorf("consumer %q: %w", info.Name, err)
		}
	}
	return nil
}

// eachSequence calls f for the sequences in a range that match the filters.
func (t target) eachSequence(ctx context.Context, stream string, request migrateapi.SequencesRequest, f func(seq uint64)) error {
	for request.First > 0 {
		response, err := t.step(ctx, migrateapi.Sequences, stream, request)
		if err != nil {
			return err
		}
		for _, seq := range response.Sequences {
			f(seq)
		}
		request.First = response.Next
	}
	return nil
}

// isProtected reports whether the target has refused a step because the stream is sealed, or denies
// deletes or purges.
func isProtected(err error) bool { return jsclient.HasCode(err, server.JSStreamSealedErr) }

// remover collects ascending ranges of sequences, and removes their messages from a stream.
type remover struct {
	target target
	stream string
	ranges [][2]uint64
	denied error // why the stream has kept some of them; see isProtected
}

func (r *remover) add(ctx context.Context, first, last uint64) error {
	if n := len(r.ranges); n > 0 && r.ranges[n-1][1]+1 == first {
		r.ranges[n-1][1] = last
		return nil
	}
	if r.ranges = append(r.ranges, [2]uint64{first, last}); len(r.ranges) < r.target.itemsPerRequest() {
		return nil
	}
	return r.flush(ctx)
}

func (r *remover) flush(ctx context.Context) error {
	for len(r.ranges) > 0 {
		response, err := r.target.step(ctx, migrateapi.Remove, r.stream, migrateapi.RemoveRequest{Ranges: r.ranges})
		if isProtected(err) {
			r.ranges, r.denied = nil, err
			return nil
		}
		if err != nil {
			return err
		}
		for len(r.ranges) > 0 && (response.Next == 0 || r.ranges[0][1] < response.Next) {
			r.ranges = r.ranges[1:]
		}
	}
	return nil
}

// An uploader has at most uploadWindow requests of about chunkBytes in flight.
const (
	chunkBytes   = 256 << 10
	uploadWindow = 16
)

// uploader appends messages to a stream.
type uploader struct {
	target  target
	subject string
	replies *nats.Subscription
	stored  func(messages int) // reports progress
	limit   int                // of the records in one request

	previous uint64 // the sequence before the first of records
	last     uint64 // of the last message that was added
	records  []byte
	count    int    // of the messages in records
	body     []byte // of the request that is being sent
	inFlight []int  // the number of messages that each request completes
}

// upload starts to append after a sequence. The caller must call close.
func (t target) upload(stream string, after uint64, stored func(messages int)) (*uploader, error) {
	replies, err := t.Conn().SubscribeSync(t.Conn().NewInbox())
	return &uploader{
		target: t, subject: migrateapi.Subject(migrateapi.Store, stream), replies: replies, stored: stored,
		limit: int(max(min(t.Conn().MaxPayload()-migrateapi.MaxPrefix, chunkBytes), 1)), previous: after, last: after,
	}, err
}

func (u *uploader) close() { _ = u.replies.Unsubscribe() } // fails only if the connection is closed

func (u *uploader) add(ctx context.Context, m *migrateapi.Message) error {
	if limit := u.target.Conn().MaxPayload(); limit > 0 && int64(len(m.Payload)) > limit {
		return fmt.Errorf("message %d has %d bytes, but the target's max_payload is %d; raise it, and run the command again", m.Seq, len(m.Payload), limit)
	}
	if len(u.records)+m.MaxRecordSize() > u.limit {
		if err := u.send(ctx); err != nil {
			return err
		}
	}
	u.records, u.last = m.Append(u.records), m.Seq
	u.count++
	return nil
}

// send sends the collected records. They need several requests only if they are one large message.
func (u *uploader) send(ctx context.Context) error {
	for carried := 0; carried < len(u.records); carried += u.limit {
		if err := u.await(ctx, uploadWindow-1); err != nil {
			return err
		}
		end, completed := carried+u.limit, 0
		if end >= len(u.records) {
			end, completed = len(u.records), u.count
		}
		u.body = append(migrateapi.AppendPrefix(u.body[:0], u.previous, carried), u.records[carried:end]...)
		if err := u.target.Conn().PublishRequest(u.subject, u.replies.Subject, u.body); err != nil {
			return err
		}
		u.inFlight = append(u.inFlight, completed)
	}
	u.previous, u.records, u.count = u.last, u.records[:0], 0
	return nil
}

// await waits until at most that many requests are in flight.
func (u *uploader) await(ctx context.Context, most int) error {
	for len(u.inFlight) > most {
		m, err := u.target.Next(ctx, u.replies, u.subject)
		if err == nil {
			err = jsclient.Decode(m.Data, &migrateapi.Response{})
		}
		if err != nil {
			return fmt.Errorf("store messages: %w", err)
		}
		u.stored(u.inFlight[0])
		u.inFlight = u.inFlight[1:]
	}
	return nil
}

// flush returns when all messages are stored.
func (u *uploader) flush(ctx context.Context) error {
	if err := u.send(ctx); err != nil {
		return err
	}
	return u.await(ctx, 0)
}
