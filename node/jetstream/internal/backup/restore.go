package backup

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/request"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

const (
	// ChunkTimeout is how long a restore waits for the next chunk.
	ChunkTimeout = int64(5 * time.Second)
	// logTimeout is how long a restore waits for the log.
	logTimeout = int64(30 * time.Second)
	// MaxRestoreInFlight bounds the bytes that a restore has proposed and not seen applied. Chunks are
	// not acknowledged while there are more.
	MaxRestoreInFlight = 4 << 20
	// maxRestorePending bounds the bytes that a client may send without waiting for acknowledgements.
	maxRestorePending = 32 << 20
	// maxConsumerBackups bounds the bytes of the consumers' descriptions, which are kept until all
	// messages are stored.
	maxConsumerBackups = 64 << 20
	// RestoreSlice is how many bytes of one backup are read, compressed and decompressed bytes
	// together, before other work gets a turn.
	RestoreSlice = 1 << 20
	// maxUnacked is how many unacknowledged messages of a consumer one command carries.
	maxUnacked = 5000
	// maxHeader is the largest header that a stream stores. A message that did not come from a client
	// may exceed the size limit for clients by its header.
	maxHeader = math.MaxUint16
)

// restore loads a backup into a new stream (machine.Batch.BeginIntake). The stream is invisible until
// it is complete. If the restore ends early or the leader changes, nothing of it remains.
type restore struct {
	name    string
	subject string // on which the chunks arrive
	config  *server.StreamConfig
	begun   time.Time

	frames  frames
	entries entries
	state   *server.StreamState // of the stream that was backed up; nil until it was read
	left    int                 // consumers that are still to come
	decodes bool                // a consumer's description is being decoded
	starved bool                // all bytes that arrived have been read
	whole   bool                // the last entry was read
	ended   bool                // the client has sent everything

	stream    *machine.Stream // nil until the machine has created it
	consumers []*machine.ConsumerBackup
	kept      int // bytes of consumers
	previous  uint64
	inFlight  int // commands that are not applied yet
	bytes     int // of those commands
	closing   bool

	replies [][]byte // reply subjects of the unacknowledged chunks
	final   []byte   // reply subject for the outcome
	total   int64
	moved   int64
	timeout int64 // for the next chunk
	err     error
	given   bool // the restore was abandoned, and its stream is being removed
	done    bool
}

// StartRestore serves STREAM.RESTORE and returns the response.
func (bs *Service) StartRestore(r *request.Request) any {
	resp := &server.JSApiStreamRestoreResponse{ApiResponse: wire.ResponseOf(server.JSApiStreamRestoreResponseType)}
	config, apiErr := bs.restoreRequest(r)
	if apiErr != nil {
		resp.Error = apiErr
		return resp
	}
	rs := &restore{
		name: config.Name, config: config, begun: bs.Time(), moved: bs.Node.Now(), timeout: ChunkTimeout,
		subject: restoreChunks + config.Name + "." + wire.RandomName(bs.Random, wire.IdentifierSize),
	}
	if _, beyond := bs.LeafPeer(string(r.Reply)); beyond {
		rs.timeout = LeafTimeout
	}
	bs.restores = append(bs.restores, rs)
	bs.Subscriptions.Add(rs.subject)
	bs.Logger.Info("restoring a stream", "stream", config.Name)
	bs.advisor.Emit(server.JSAdvisoryStreamRestoreCreatePre+"."+rs.name, func() any {
		return server.JSRestoreCreateAdvisory{TypedEvent: bs.advisor.NewEvent(server.JSRestoreCreateAdvisoryType), Stream: rs.name, Client: bs.advisor.Client(), Domain: bs.Domain}
	})
	resp.DeliverSubject = rs.subject
	return resp
}

// restoreRequest decodes and checks the configuration of the new stream.
func (bs *Service) restoreRequest(r *request.Request) (*server.StreamConfig, *server.ApiError) {
	var body server.JSApiStreamRestoreRequest
	if apiErr := bs.Decoder.ReadBody(r, &body, true); apiErr != nil {
		return nil, apiErr
	}
	name := r.Args[0]
	body.Config.Name = cmp.Or(body.Config.Name, name)
	switch {
	case body.Config.Name != name:
		return nil, server.NewJSStreamMismatchError()
	case strings.ContainsAny(name, `\/`):
		return nil, server.NewJSStreamNameContainsPathSeparatorsError()
	}
	config, apiErr := machine.NormalizeStream(&body.Config, bs.Limits, false)
	if apiErr != nil {
		return nil, apiErr
	}
	if apiErr := cmp.Or(bs.Account.CheckNewStream(config), bs.CheckFileStore(config), bs.Account.CheckSenderLevel(config)); apiErr != nil {
		return nil, apiErr
	}
	switch s := bs.Account.Stream(name); {
	case slices.ContainsFunc(bs.restores, func(other *restore) bool { return other.name == name }):
		busy := *server.NewJSStreamNameExistRestoreFailedError() // the server shares the original
		busy.Description += ": another restore of it is in progress; if its client has gone, try again in a minute"
		return nil, &busy
	case s != nil && !s.YieldsToRestore():
		return nil, server.NewJSStreamNameExistRestoreFailedError()
	case len(bs.restores) >= maxBackups:
		return nil, server.NewJSStreamRestoreError(fmt.Errorf("%d other restores are in progress, try again later", maxBackups))
	}
	return config, machine.CheckFilters(config)
}

// Handle takes a chunk of a restore, or the acknowledgement of a chunk of a backup.
func (bs *Service) Handle(m *frontend.Message) {
	subject := string(m.Subject)
	if strings.HasPrefix(subject, backupAcks) {
		bs.handleAck(m.Subject)
		return
	}
	for _, rs := range bs.restores {
		if rs.subject == subject {
			bs.restoreChunk(rs, m)
			return
		}
	}
}

// restoreChunk takes the next chunk of a backup. An empty chunk marks the end.
func (bs *Service) restoreChunk(rs *restore, m *frontend.Message) {
	rs.moved = bs.Node.Now()
	if len(m.Reply) == 0 {
		rs.fail(fmt.Errorf("restore for stream '%s > %s' requires reply subject for each chunk", bs.AccountName, rs.name))
		return
	}
	if len(m.Payload) == 0 {
		rs.ended, rs.final = true, bytes.Clone(m.Reply)
		return
	}
	rs.replies = append(rs.replies, bytes.Clone(m.Reply))
	rs.total += int64(len(m.Payload))
	if rs.whole || rs.err != nil {
		return // ignore bytes after the end
	}
	if len(rs.frames.pending)+len(m.Payload) > maxRestorePending {
		rs.fail(errors.New("the client sends chunks without waiting for responses"))
		return
	}
	rs.frames.pending = append(rs.frames.pending, m.Payload...)
	rs.starved = false
}

// fail ends the restore. It keeps the first cause.
func (rs *restore) fail(err error) {
	if rs.err == nil {
		rs.err = err
	}
}

// continueRestores advances each running restore.
func (bs *Service) continueRestores() {
	if len(bs.restores) == 0 {
		return
	}
	now := bs.Node.Now()
	bs.restores = slices.DeleteFunc(bs.restores, func(rs *restore) bool { return bs.continueRestore(rs, now) })
}

// continueRestore reads a slice of a restore, and reports whether the restore has ended.
func (bs *Service) continueRestore(rs *restore, now int64) bool {
	for slice := RestoreSlice; slice > 0 && bs.readsOn(rs); {
		read, err := bs.restoreNext(rs)
		if err != nil {
			rs.fail(err)
		}
		slice -= read
	}
	timeout := rs.timeout
	if rs.inFlight > 0 {
		timeout = max(timeout, logTimeout)
	}
	switch {
	case rs.done:
		return true
	case rs.err != nil:
		bs.undo(rs)
		if len(rs.replies) == 0 && rs.final == nil && now-rs.moved <= timeout {
			return false // the next chunk gets the error as its response
		}
		bs.abandon(rs)
		return true
	case now-rs.moved > timeout:
		rs.fail(fmt.Errorf("restore for stream '%s > %s' is stalled", bs.AccountName, rs.name))
		bs.abandon(rs)
		return true
	case rs.ended && !rs.whole && rs.starved:
		rs.fail(errors.New("unexpected EOF"))
		bs.abandon(rs)
		return true
	case rs.ended && rs.whole && rs.inFlight == 0 && !rs.closing:
		bs.finishRestore(rs)
	}
	if (rs.starved || rs.whole) && rs.bytes < MaxRestoreInFlight {
		bs.ackChunks(rs)
	}
	return false
}

// ackChunks acknowledges the chunks that were accepted.
func (bs *Service) ackChunks(rs *restore) {
	for _, reply := range rs.replies {
		bs.Bus.Publish(reply, nil, nil, nil)
	}
	rs.replies = rs.replies[:0]
}

// waits reports whether the command that creates the stream is in flight. Later entries of the backup
// wait for it.
func (rs *restore) waits() bool { return rs.state != nil && rs.stream == nil }

// takesMore reports whether a restore may propose more.
func (bs *Service) takesMore(rs *restore) bool {
	return rs.bytes < MaxRestoreInFlight && !bs.Admission.QueueHalfFull()
}

// readsOn reports whether a restore has something to read now.
func (bs *Service) readsOn(rs *restore) bool {
	return rs.err == nil && !rs.whole && !rs.starved && !rs.decodes && !rs.waits() && bs.takesMore(rs)
}

// restoreNext takes the next entry or, if that is incomplete, the next frame. It returns how many
// bytes it has read.
func (bs *Service) restoreNext(rs *restore) (read int, err error) {
	var e entry
	got, err := rs.entries.next(&e, bs.MaxPayload+maxHeader)
	if err != nil {
		return 0, err
	}
	if got {
		return len(e.name) + len(e.header) + len(e.payload), bs.restoreEntry(rs, &e)
	}
	before := len(rs.frames.pending)
	content, got, err := rs.frames.next()
	rs.entries.add(content)
	rs.starved = !got
	return before - len(rs.frames.pending) + len(content), err
}

// restoreEntry takes one entry.
func (bs *Service) restoreEntry(rs *restore, e *entry) error {
	if !bs.Admission.TakeDisk(frontend.DiskBytes(len(e.header)+len(e.payload), len(e.name))) {
		return server.NewJSStorageResourcesExceededError()
	}
	switch {
	case rs.state == nil:
		return bs.restoreState(rs, e)
	case rs.left > 0:
		return bs.restoreConsumer(rs, e)
	case e.isEnd():
		rs.whole = true
		return nil
	case e.seq == 0:
		return errors.New("expected message sequence")
	case e.seq <= rs.previous:
		return fmt.Errorf("message sequence %d out of order", e.seq)
	}
	size := len(e.header) + len(e.payload)
	if limit := int(rs.config.MaxMsgSize); limit >= 0 && size > limit {
		return fmt.Errorf("message sequence %d exceeds maximum message size", e.seq)
	}
	if len(e.name) == 0 {
		return fmt.Errorf("message sequence %d has no subject", e.seq)
	}
	origin := machine.Origin{Previous: rs.previous, Seq: e.seq, Stamp: e.timestamp}
	origin = bs.publisher.CopySchedule(origin, e.name, e.header)
	size += len(e.name) + 3*frontend.CommandOverhead
	bs.Batcher.MakeRoom(size)
	if !bs.Admission.TakeMemory(frontend.MessageMemory(rs.stream, e.name, e.header), frontend.ForGrowth) {
		return server.NewJSMemoryResourcesExceededError()
	}
	bs.Batcher.Builder().StoreFrom(rs.stream.Incarnation(), &origin, e.name, e.header, e.payload)
	bs.proposeRestored(rs, size, nil)
	rs.previous = e.seq
	return nil
}

// restoreState takes the description of the stream, and proposes to create the stream.
func (bs *Service) restoreState(rs *restore, e *entry) error {
	if string(e.name) != "state.json" {
		return errors.New("expected state.json first")
	}
	var state server.StreamState
	if err := json.Unmarshal(e.payload, &state); err != nil {
		return fmt.Errorf("error in state.json: %w", err)
	}
	if err := checkRestored(&state); err != nil {
		return err
	}
	rs.state, rs.left = &state, state.Consumers
	rs.previous = state.FirstSeq - min(state.FirstSeq, 1)
	bs.Batcher.MakeRoom(frontend.CommandOverhead)
	if !bs.Admission.TakeMemory(machine.StreamMemory(rs.config), frontend.ForGrowth) {
		return server.NewJSMemoryResourcesExceededError()
	}
	bs.Batcher.Builder().BeginIntake(rs.config, state.FirstSeq)
	bs.proposeRestored(rs, 0, func(result *machine.Result) {
		if rs.stream = result.Stream; rs.given {
			bs.dropIntake(rs.stream) // the restore was abandoned in the meantime
		}
	})
	return nil
}

func checkRestored(state *server.StreamState) error {
	switch {
	case state.Consumers < 0:
		return errors.New("invalid stream state: negative consumer count")
	case state.FirstSeq == 0 && (state.LastSeq != 0 || state.Msgs != 0),
		state.FirstSeq > state.LastSeq && (state.FirstSeq-1 != state.LastSeq && state.FirstSeq > 0 || state.Msgs != 0):
		return errors.New("invalid stream state: inconsistent message count or sequence range")
	case state.FirstSeq > 0 && state.FirstSeq <= state.LastSeq && state.Msgs > state.LastSeq-state.FirstSeq+1:
		return errors.New("invalid stream state: message count exceeds sequence range")
	}
	return nil
}

// restoreConsumer takes the description of a consumer. It decodes the description in the background,
// because it lists every unacknowledged message.
func (bs *Service) restoreConsumer(rs *restore, e *entry) error {
	name, found := strings.CutPrefix(string(e.name), "consumers/")
	if !found {
		return fmt.Errorf("expected consumer, found %q", e.name)
	}
	if rs.kept += len(e.payload); rs.kept > maxConsumerBackups {
		return fmt.Errorf("the states of the consumers have more than %d bytes", maxConsumerBackups)
	}
	if int64(rs.kept)*decodedShare > bs.Admission.FreeMemory(frontend.ForGrowth) {
		return server.NewJSMemoryResourcesExceededError()
	}
	rs.left--
	rs.decodes = true // stops further reads, so that the payload stays valid
	var parts []*machine.ConsumerBackup
	var err error
	payload := e.payload
	bs.Node.Background(func() { parts, err = decodeConsumer(name, payload) }, func() {
		if rs.decodes = false; err != nil {
			rs.fail(err)
		}
		rs.consumers = append(rs.consumers, parts...)
	})
	return nil
}

func decodeConsumer(name string, payload []byte) ([]*machine.ConsumerBackup, error) {
	var backup machine.ConsumerBackup
	if err := json.Unmarshal(payload, &backup); err != nil {
		return nil, fmt.Errorf("failed to decode consumer %q state: %w", name, err)
	}
	switch {
	case backup.Config == nil:
		return nil, fmt.Errorf("consumer %q is missing config", name)
	case backup.State == nil:
		return nil, fmt.Errorf("consumer %q is missing state", name)
	}
	backup.Config.Name = cmp.Or(backup.Config.Name, name)
	return backup.Parts(maxUnacked), nil
}

// proposeRestored waits for the command that was added last, and calls then if the command succeeds.
func (bs *Service) proposeRestored(rs *restore, size int, then func(*machine.Result)) {
	rs.inFlight++
	rs.bytes += size
	bs.Batcher.Wait(frontend.Waiter{Completion: frontend.OnApplied(func(result *machine.Result) {
		rs.inFlight--
		rs.bytes -= size
		rs.moved = bs.Node.Now()
		if result.Err != nil {
			rs.fail(result.Err)
		} else if then != nil {
			then(result)
		}
	})}, nil)
}

// finishRestore creates the consumers, a few megabytes at a time, and then makes the stream visible.
func (bs *Service) finishRestore(rs *restore) {
	for slice := RestoreSlice; slice > 0 && len(rs.consumers) > 0 && bs.takesMore(rs); {
		backup := rs.consumers[0]
		rs.consumers = rs.consumers[1:]
		config, apiErr := machine.NormalizeConsumer(backup.Config, rs.config, bs.Limits, false)
		if apiErr != nil {
			rs.fail(fmt.Errorf("failed to add consumer %q: %w", backup.Config.Name, apiErr))
			return
		}
		if bs.Admission.FreeDisk() <= 0 {
			rs.fail(server.NewJSStorageResourcesExceededError())
			return
		}
		bs.Batcher.MakeRoom(frontend.CommandOverhead)
		if !bs.Admission.TakeMemory(restoredConsumerMemory(rs.stream, config, backup.State), frontend.ForGrowth) {
			rs.fail(server.NewJSMemoryResourcesExceededError())
			return
		}
		before := bs.Batcher.Builder().Len()
		bs.Batcher.Builder().TakeConsumer(rs.stream.Incarnation(), &machine.ConsumerBackup{Config: config, State: backup.State})
		size := bs.Batcher.Builder().Len() - before
		slice -= size
		bs.Admission.ChargeDisk(frontend.DiskBytes(size, 0))
		bs.proposeRestored(rs, size, nil)
	}
	if len(rs.consumers) > 0 || rs.inFlight > 0 {
		return
	}
	rs.closing = true
	bs.Batcher.MakeRoom(frontend.CommandOverhead)
	bs.Batcher.Builder().EndIntake(rs.stream.Incarnation(), rs.state.LastSeq)
	bs.proposeRestored(rs, 0, func(*machine.Result) { bs.restored(rs) })
}

// restored responds that the stream is restored.
func (bs *Service) restored(rs *restore) {
	if rs.err != nil {
		return // the restore was abandoned in the meantime, and the stream will be deleted
	}
	rs.done = true
	bs.Logger.Info("stream restored", "stream", rs.name, "bytes", rs.total)
	resp := &server.JSApiStreamCreateResponse{ApiResponse: wire.ResponseOf(server.JSApiStreamCreateResponseType), StreamInfo: bs.describer.Stream(rs.stream)}
	bs.endRestore(rs, resp)
}

// undo deletes the partly restored stream.
func (bs *Service) undo(rs *restore) {
	if rs.given {
		return
	}
	rs.given = true
	bs.Logger.Warn("stream restore failed", "stream", rs.name, "bytes", rs.total, "error", rs.err)
	if rs.stream != nil {
		bs.dropIntake(rs.stream)
	}
}

// abandon ends a restore and sends the error to the client.
func (bs *Service) abandon(rs *restore) {
	bs.undo(rs)
	rs.done = true
	resp := &server.JSApiStreamCreateResponse{ApiResponse: wire.ResponseOf(server.JSApiStreamCreateResponseType)}
	resp.Error = server.NewJSStreamRestoreError(rs.err, server.Unless(rs.err))
	bs.endRestore(rs, resp)
}

var ErrLeadershipChange = errors.New("the leader is changing; start the restore again")

// EndAll ends all backups and restores before a change of leader, and notifies their clients.
func (bs *Service) EndAll() {
	for _, b := range bs.backups {
		b.status = "NATS/1.0 500 Leadership Change\r\n\r\n"
		bs.endBackup(b, ErrLeadershipChange)
	}
	for _, rs := range bs.restores {
		if !rs.closing && !rs.done { // the log decides the outcome of a restore that is closing
			rs.fail(ErrLeadershipChange)
			bs.abandon(rs)
		}
		bs.Subscriptions.Remove(rs.subject)
	}
	bs.Reset()
}

func (bs *Service) dropIntake(s *machine.Stream) {
	bs.Batcher.MakeRoom(frontend.CommandOverhead)
	bs.Batcher.Builder().DeleteStream(s.Incarnation())
}

// endRestore sends the outcome to the client. A failure also goes to the unacknowledged chunks, so
// that the client learns of it at once.
func (bs *Service) endRestore(rs *restore, resp any) {
	bs.Subscriptions.Remove(rs.subject)
	if rs.err == nil {
		bs.ackChunks(rs)
	}
	for _, reply := range append(rs.replies, rs.final) {
		bs.respond(rs.subject, reply, resp)
	}
	rs.replies = nil
	bs.advisor.Emit(server.JSAdvisoryStreamRestoreCompletePre+"."+rs.name, func() any {
		return server.JSRestoreCompleteAdvisory{
			TypedEvent: bs.advisor.NewEvent(server.JSRestoreCompleteAdvisoryType), Stream: rs.name,
			Start: rs.begun, End: bs.Time(), Bytes: rs.total, Client: bs.advisor.Client(), Domain: bs.Domain,
		}
	})
}

// DropIntakes deletes the streams that an earlier leader had begun to restore.
func (bs *Service) DropIntakes() {
	for _, s := range bs.Account.Intakes() {
		bs.Logger.Warn("a leader change aborted the restore of a stream; restore it again", "stream", s.Name())
		bs.dropIntake(s)
	}
}

// decodedShare is how many bytes of memory a byte of a consumer's backup takes while it is decoded.
const decodedShare = 4

// restoredConsumerMemory returns the memory that a consumer of a backup, or one part of it, adds to
// the state.
func restoredConsumerMemory(s *machine.Stream, config *server.ConsumerConfig, state *server.ConsumerState) int64 {
	return machine.ConsumerMemory(s, config.Name, config) + int64(len(state.Pending)+len(state.Redelivered))*machine.DeliveryMemory
}
