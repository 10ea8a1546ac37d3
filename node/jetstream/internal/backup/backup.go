package backup

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/klauspost/compress/s2"
	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats-server/v2/server/archive"

	"holdfast/internal/reserved"
	"holdfast/node/jetstream/internal/describe"
	"holdfast/node/jetstream/internal/request"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

// Bounds of a backup's flow control, as in nats-server.
const (
	defaultChunk, minChunk, maxChunk    = 128 << 10, 1 << 10, 1 << 20
	defaultWindow, minWindow, maxWindow = 8 << 20, 1 << 10, 32 << 20
	// AckTimeout is how long a backup waits for the next acknowledgement.
	AckTimeout = int64(5 * time.Second)
	// interestTimeout is how long a backup waits for a subscription to exactly its subject. A wildcard
	// subscription does not end the wait: the nats command has one that covers the subject, but
	// subscribes to the chunks only after it has got the response.
	interestTimeout = int64(2 * time.Second)
	// StartDelay gives all members time to subscribe to the acknowledgements before the first chunk.
	StartDelay = int64(500 * time.Millisecond)
	// backupSlice is how many bytes of a backup are produced before other work gets a turn.
	backupSlice = 512 << 10
	// maxBackups bounds the running backups, and the running restores. Each takes a few megabytes of
	// memory.
	maxBackups = 64
)

// Bounds for a client beyond a leaf connection, whose line may be slow. All other traffic of that line waits behind the window.
// With them, a stream's backup or restore needs a line of about 32 kbit/s.
const (
	leafChunk, leafWindow = 16 << 10, 64 << 10
	// LeafTimeout replaces AckTimeout and ChunkTimeout.
	LeafTimeout = int64(time.Minute)
)

// backup sends a stream to a client in chunks, of which a bounded number is unacknowledged. A new
// leader does not continue it.
type backup struct {
	stream  *machine.Stream
	state   server.StreamState // at the start of the backup
	deliver []byte             // subject of the chunks
	acks    string             // prefix of the subjects on which the client acknowledges chunks
	begun   time.Time

	consumers []*machine.Consumer // still to be written, before the messages

	next     uint64 // sequence of the next message
	retryAt  int64  // not 0 while that message is unreadable; see frontend.Reader
	finished bool   // the rest of the backup is in the buffer
	archive  *archive.Writer
	packer   *s2.Writer
	buffer   bytes.Buffer // compressed bytes that are not sent yet

	chunk  int // size of a chunk in bytes
	slots  int // chunks that may be sent before the next acknowledgement
	index  int // of the next chunk, from 1
	moved  int64
	heard  bool // the deliver subject has had a subscriber
	status string

	timeout int64 // for the next acknowledgement
}

// CanSend reports whether a backup has chunks to send once the bus takes them.
func (bs *Service) CanSend() bool {
	return slices.ContainsFunc(bs.backups, func(b *backup) bool { return b.heard && b.slots > 0 && b.retryAt == 0 })
}

// StartBackup serves STREAM.SNAPSHOT and returns the response.
func (bs *Service) StartBackup(r *request.Request) any {
	resp := &server.JSApiStreamSnapshotResponse{ApiResponse: wire.ResponseOf(server.JSApiStreamSnapshotResponseType)}
	b, apiErr := bs.snapshotRequest(r)
	if apiErr != nil {
		resp.Error = apiErr
		return resp
	}
	s := b.stream
	bs.backups = append(bs.backups, b)
	bs.Subscriptions.Add(b.acks + ".>")
	bs.advisor.Emit(server.JSAdvisoryStreamSnapshotCreatePre+"."+s.Name(), func() any {
		return server.JSSnapshotCreateAdvisory{
			TypedEvent: bs.advisor.NewEvent(server.JSSnapshotCreatedAdvisoryType), Stream: s.Name(), State: b.state, Client: bs.advisor.Client(), Domain: bs.Domain,
		}
	})
	resp.Config, resp.State = s.Config(), &b.state
	return resp
}

// snapshotRequest checks a request, and prepares its backup.
func (bs *Service) snapshotRequest(r *request.Request) (*backup, *server.ApiError) {
	var body server.JSApiStreamSnapshotRequest
	s, bodyErr := bs.Account.Stream(r.Args[0]), bs.Decoder.ReadBody(r, &body, true)
	switch {
	case s == nil && !request.IsEmpty(r.Payload):
		return nil, cmp.Or(r.CheckLevel(), server.NewJSStreamNotFoundError())
	case bodyErr != nil:
		return nil, bodyErr
	case !server.IsValidPublishSubject(body.DeliverSubject) || reserved.Destination([]byte(body.DeliverSubject)):
		return nil, server.NewJSSnapshotDeliverSubjectInvalidError()
	case len(bs.backups) >= maxBackups:
		return nil, server.NewJSStreamSnapshotError(fmt.Errorf("%d other backups are in progress, try again later", maxBackups))
	}
	b, err := bs.newBackup(s, &body)
	if err != nil {
		return nil, server.NewJSStreamSnapshotError(err)
	}
	return b, nil
}

// clamp returns the requested value within the bounds. 0 requests the fallback.
func clamp(wish, fallback, least, most int) int { return min(max(cmp.Or(wish, fallback), least), most) }

func (bs *Service) newBackup(s *machine.Stream, body *server.JSApiStreamSnapshotRequest) (*backup, error) {
	now := bs.Node.Now()
	b := &backup{
		stream: s, state: s.State(), deliver: []byte(body.DeliverSubject), begun: bs.Time(),
		acks:  backupAcks + s.Name() + "." + wire.RandomName(bs.Random, wire.IdentifierSize),
		chunk: clamp(body.ChunkSize, defaultChunk, minChunk, maxChunk), index: 1, moved: now, timeout: AckTimeout,
	}
	b.slots = max(clamp(body.WindowSize, defaultWindow, minWindow, maxWindow), b.chunk) / b.chunk
	b.next = b.state.FirstSeq
	b.packer = s2.NewWriter(&b.buffer, s2.WriterConcurrency(1), s2.WriterBlockSize(256<<10))
	b.archive = archive.NewWriter(b.packer)
	if !body.NoConsumers {
		b.consumers = describe.PublicConsumers(s)
	}
	b.state.Consumers = len(b.consumers)
	if _, err := b.describe("state.json", &b.state); err != nil {
		return nil, err
	}
	return b, nil
}

// describe adds an entry that describes the stream or a consumer, and returns its size.
func (b *backup) describe(name string, what any) (int, error) {
	body, err := json.Marshal(what)
	if err != nil {
		return 0, fmt.Errorf("encode %s: %w", name, err)
	}
	return len(body), b.add(&archive.Header{Name: name, Timestamp: b.begun.UnixNano(), PayloadSize: int64(len(body))}, body)
}

func (b *backup) add(header *archive.Header, parts ...[]byte) error {
	if err := b.archive.WriteHeader(header); err != nil {
		return err
	}
	for _, part := range parts {
		if _, err := b.archive.Write(part); err != nil {
			return err
		}
	}
	return nil
}

// handleAck takes the acknowledgement of a chunk.
func (bs *Service) handleAck(subject []byte) {
	for _, b := range bs.backups {
		if rest, ok := bytes.CutPrefix(subject, []byte(b.acks)); ok && len(rest) > 0 && rest[0] == '.' {
			b.slots++
			return
		}
	}
}

// continueBackups produces and sends a slice of each running backup.
func (bs *Service) continueBackups() {
	if len(bs.backups) == 0 {
		return
	}
	now := bs.Node.Now()
	bs.backups = slices.DeleteFunc(bs.backups, func(b *backup) bool {
		done, err := bs.continueBackup(b, now)
		if done {
			bs.endBackup(b, err)
		}
		return done
	})
}

var (
	errNoInterest = errors.New("no interest")
	errNoFlow     = errors.New("no flow response")
)

// continueBackup sends a slice of a backup. It reports whether the backup has ended, and why.
func (bs *Service) continueBackup(b *backup, now int64) (done bool, err error) {
	if waited := now - b.moved; b.index == 1 && !b.heard && (waited < StartDelay || waited < interestTimeout && !bs.subscribed(string(b.deliver))) {
		return false, nil
	}
	listens := bs.Bus.Interest(string(b.deliver))
	switch {
	case listens:
		b.heard = true
	case b.heard || b.retryAt != 0:
		b.status = "NATS/1.0 408 No Interest\r\n\r\n"
		return true, errNoInterest
	}
	if b.index == 1 {
		bs.fitLine(b)
	}
	if b.slots <= 0 && now-b.moved > b.timeout {
		b.status = "NATS/1.0 408 No Flow Response\r\n\r\n"
		return true, errNoFlow
	}
	if now < b.retryAt {
		return false, nil
	}
	b.retryAt = 0
	for slice := backupSlice; slice > 0 && b.slots > 0 && bs.Bus.Pending() <= bs.MaxOutbound; {
		made, err := bs.fillBackup(b, slice)
		if err != nil {
			b.status = wire.Status("500 " + err.Error())
			return true, err
		}
		slice -= max(made, b.chunk)
		if b.buffer.Len() < b.chunk {
			if !b.finished {
				return false, nil
			}
			if b.buffer.Len() > 0 {
				bs.Bus.Publish(b.deliver, nil, nil, b.buffer.Bytes())
			}
			return true, nil
		}
		ack := fmt.Appendf(nil, "%s.%d.%d", b.acks, b.chunk, b.index)
		bs.Bus.Publish(b.deliver, ack, nil, b.buffer.Next(b.chunk))
		b.slots--
		b.index++
		b.moved = now
		b.status = "NATS/1.0 204\r\n\r\n"
	}
	return false, nil
}

// fitLine narrows a backup that has sent nothing yet, if its client is beyond a leaf connection.
func (bs *Service) fitLine(b *backup) {
	if _, beyond := bs.LeafPeer(string(b.deliver)); beyond {
		window := min(b.slots*b.chunk, leafWindow)
		b.chunk = min(b.chunk, leafChunk)
		b.slots, b.timeout = window/b.chunk, LeafTimeout
	}
}

// fillBackup extends the backup until the buffer has a chunk, or until it has read "most" bytes of
// consumers and messages. It returns the bytes that it read.
func (bs *Service) fillBackup(b *backup, most int) (made int, err error) {
	for b.buffer.Len() < b.chunk && !b.finished && made < most {
		if bs.Machine.StreamOf(b.stream.Incarnation()) == nil {
			return made, errors.New("the stream was deleted")
		}
		if len(b.consumers) > 0 {
			c := b.consumers[0]
			b.consumers = b.consumers[1:]
			size, err := b.describe("consumers/"+c.Name(), c.Backup())
			if err != nil {
				return made, err
			}
			made += size
			continue
		}
		stored, found := b.stream.Next(b.next, "")
		if !found || stored.Seq > b.state.LastSeq {
			b.finished = true
			if err := b.add(&archive.Header{}); err != nil {
				return made, err
			}
			return made, b.packer.Close()
		}
		m, ok := bs.Reader.Read(stored.Location)
		if !ok {
			b.retryAt = bs.Node.Now() + frontend.RepairPoll
			break
		}
		b.next = stored.Seq + 1
		made += len(m.Subject) + len(m.Header) + len(m.Payload)
		if err := b.add(&archive.Header{
			Name: string(m.Subject), HeaderSize: int64(len(m.Header)), PayloadSize: int64(len(m.Payload)), Timestamp: stored.Stamp, Sequence: stored.Seq,
		}, m.Header, m.Payload); err != nil {
			return made, err
		}
	}
	return made, nil
}

// endBackup sends the final status to the client.
func (bs *Service) endBackup(b *backup, err error) {
	bs.Subscriptions.Remove(b.acks + ".>")
	bs.Bus.Publish(b.deliver, nil, []byte(b.status), nil)
	cause := ""
	if err != nil {
		cause = err.Error()
		bs.Logger.Warn("backup failed", "stream", b.stream.Name(), "error", err)
	}
	bs.advisor.Emit(server.JSAdvisoryStreamSnapshotCompletePre+"."+b.stream.Name(), func() any {
		return server.JSSnapshotCompleteAdvisory{
			TypedEvent: bs.advisor.NewEvent(server.JSSnapshotCompleteAdvisoryType), Stream: b.stream.Name(),
			Start: b.begun, End: bs.Time(), Client: bs.advisor.Client(), Domain: bs.Domain, Error: cause,
		}
	})
}
