package offline

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net/textproto"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/internal/header"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/sites/sitelink"
)

const (
	// importStep and importBytes bound the messages that are on their way at once.
	importStep  = 1024
	importBytes = 8 << 20
	// importPatience bounds the wait for answers.
	importPatience = 30 * time.Second
)

// ErrIncomplete: the import went through, and messages are missing.
var ErrIncomplete = errors.New("messages are missing")

// sessionStreams have the sessions of MQTT clients. Without its consumers, which no
// export has, a session gets no messages, also if its client subscribes again. The
// second one has what a client was sending with QoS 2: there it would take the place of
// a later message with the same packet identifier. The next two have what waits for
// these consumers. The broker's own two streams follow, which no client can publish to.
var sessionStreams = []string{"$MQTT_sess", "$MQTT_qos2in", "$MQTT_msgs", "$MQTT_out", "$MQTT_queue", "$MQTT_retained"}

// Choice says what of an export is imported.
type Choice struct {
	Account string // "": the only one that the export has; "$G" is the default one
	Stream  string // "*": all but those of MQTT sessions and of the sites' reports
	// Add puts messages behind those that a stream has from elsewhere. It skips a value whose subject has a newer one.
	// It stops where the stream's limits would discard a newer message. It removes MQTT's retain flag.
	Add bool
	// Purged is Add, and also brings back the messages that a stream has removed.
	Purged bool
}

// Import publishes the messages of an export in their order over a connection,
// and creates the streams that are not there. Messages get new sequences and
// times. An import can be repeated, and then stores only the messages that the earlier ones have not.
// For that it writes to the key-value bucket holdfast_imports. What a stream cannot take is passed over and named at the end:
// ErrIncomplete, if nothing brings it back.
//
// Connect with nats.NoReconnect. A connection that returns would store the later messages without those that it has lost.
// When ctx ends, the import still waits for the responses to the messages that it has sent.
func Import(ctx context.Context, out io.Writer, export Export, nc *nats.Conn, choice Choice) error {
	js, err := jetstream.New(nc)
	if err != nil {
		return fmt.Errorf("import: %w", err)
	}
	choice.Add = choice.Add || choice.Purged
	connected, disconnect := context.WithCancelCause(context.WithoutCancel(ctx))
	defer disconnect(nil)
	closed := nc.StatusChanged(nats.CLOSED)
	defer nc.RemoveStatusListener(closed)
	go func() {
		<-closed
		disconnect(nats.ErrConnectionClosed)
	}()
	i := importer{ctx: ctx, connected: connected, out: out, nc: nc, js: js, choice: choice, targets: map[string]*target{}}
	err = export(i.line)
	if err == nil {
		err = i.open()
	}
	err = errors.Join(err, i.settle())
	i.saveRecords(true)
	if err != nil {
		return errors.Join(fmt.Errorf("import: %w", err), i.report())
	}
	if len(i.order) == 0 {
		return errors.New("import: nothing in the export matches the selection")
	}
	return errors.Join(i.finish(), i.report())
}

// importer is an import under way.
type importer struct {
	ctx     context.Context
	out     io.Writer
	nc      *nats.Conn
	js      jetstream.JetStream
	choice  Choice
	account string             // of the lines so far
	named   []*Line            // streams that were not looked for yet
	targets map[string]*target // by the name of the stream
	order   []*target          // as they came
	flying  []flight
	bytes   int // of the messages in flying
	sent    int // messages since the records were saved

	retained int // messages with MQTT's retain flag

	// connected outlasts ctx, so that an interrupted import learns and records what it has stored.
	connected context.Context

	sessions   bool // of MQTT clients were passed over
	unrecorded bool // the bucket of records cannot be used
}

type flight struct {
	target *target
	line   Line
	index  uint64 // of the line among those of its stream
	ack    jetstream.PubAckFuture
}

func (i *importer) line(line *Line) error {
	account := cmp.Or(line.Account, server.DEFAULT_GLOBAL_ACCOUNT)
	switch {
	case i.ctx.Err() != nil:
		return fmt.Errorf("%w; run the import again to continue it", context.Cause(i.ctx))
	case i.choice.Account != "" && i.choice.Account != account, i.choice.Stream != "*" && i.choice.Stream != line.Stream:
		return nil
	case i.account != "" && i.account != account:
		return fmt.Errorf("the export has streams of the accounts %s and %s; import one account at a time, with --account, as a user of that account", i.account, account)
	}
	i.account = account
	if line.Stream == "KV_"+recordBucket { // it describes the streams of the exported cluster
		return nil
	}
	if i.choice.Stream == "*" && strings.HasPrefix(line.Stream, sitelink.ReportStreamName) { // the sites report again
		return nil
	}
	if i.choice.Stream == "*" && slices.Contains(sessionStreams, line.Stream) {
		i.sessions = true
		return nil
	}
	if line.Config != nil {
		i.named = append(i.named, line)
		return nil
	}
	// The streams come first, so that nothing is changed if they are of two accounts.
	if err := i.open(); err != nil {
		return err
	}
	t, err := i.target(line.Stream, nil)
	if err != nil {
		return err
	}
	return i.publish(t, line)
}

// open looks for the streams that were named, and creates those that are not there.
func (i *importer) open() error {
	for _, line := range i.named {
		if _, err := i.target(line.Stream, line.Config); err != nil {
			return err
		}
	}
	i.named = nil
	return nil
}

func (i *importer) publish(t *target, line *Line) error {
	t.lines++
	m := nats.NewMsg(cmp.Or(line.Subject, string(line.RawSubject)))
	m.Data = line.Data
	var wrong error
	if len(line.Header) > 0 {
		m.Header, wrong = decodeHeader(line.Header)
	}
	if counted, err := i.findUnpublishable(t, line, m); err != nil {
		return fmt.Errorf("stream %s: read the stored messages: %w", line.Stream, err)
	} else if counted {
		return nil
	}
	if !t.takes(line, m) {
		return nil
	}
	if wrong != nil {
		t.lose(fmt.Sprintf("message %d has headers that this client cannot send: %v", line.Sequence, wrong))
		return nil
	}
	if m.Header.Get(natsmap.FieldRetain) != "" {
		i.retained++
	}
	t.prepare(m, line.Sequence != 0)
	if there, err := i.has(t, line, m); err != nil {
		return fmt.Errorf("stream %s: read the stored messages: %w", line.Stream, err)
	} else if there {
		return nil
	}
	if t.purged {
		t.dropRecentID(line, m)
	}
	t.shortenExpiry(line, m)
	if may, err := i.keepNewer(t, line, m); err != nil {
		return fmt.Errorf("stream %s, message %d: %w", line.Stream, line.Sequence, err)
	} else if !may {
		return nil
	}
	i.recordStart(t, line)
	if t.config.AllowMsgCounter {
		if err := i.count(t, m); err != nil {
			return fmt.Errorf("stream %s, message %d: %w", line.Stream, line.Sequence, err)
		}
	}
	// A message that was sent again would come after those that followed it.
	ack, err := i.js.PublishMsgAsync(m, jetstream.WithRetryAttempts(0))
	if errors.Is(err, nats.ErrMaxPayload) {
		t.lose(fmt.Sprintf("message %d is larger than the server's max_payload", line.Sequence))
		t.record.noteOutcome(line.Sequence, false)
		return nil
	}
	if err != nil {
		return fmt.Errorf("stream %s, message %d: %w", line.Stream, line.Sequence, err)
	}
	i.flying = append(i.flying, flight{t, *line, t.lines, ack})
	i.bytes += len(line.Header) + len(line.Data)
	i.sent++
	if i.sent < importStep && i.bytes < importBytes {
		return nil
	}
	if err := i.settle(); err != nil {
		return err
	}
	i.saveRecords(false)
	return nil
}

// decodeHeader reads a header block, with the values as the client sends them. It fails for a line that the client
// would leave out without a word, and for a block that is no header.
func decodeHeader(block []byte) (nats.Header, error) {
	if !bytes.HasPrefix(block, []byte("NATS/1.0")) {
		return nil, nats.ErrBadHeaderMsg
	}
	fields := nats.Header{}
	for s := header.Scan(block); s.NextLine(); {
		if !s.IsField() || !header.IsToken(s.Name()) {
			return nil, fmt.Errorf("the name %q", s.Name())
		}
		fields.Add(string(s.Name()), lineBreaks.Replace(textproto.TrimString(string(s.Value()))))
	}
	return fields, nil
}

var lineBreaks = strings.NewReplacer("\r", " ", "\n", " ")

// settle waits for the answers that are missing. An error: the import cannot go on.
func (i *importer) settle() (err error) {
	ctx, cancel := context.WithTimeout(i.connected, importPatience)
	defer cancel()
	for _, f := range i.flying {
		before := f.target.stored
		failed := f.land(ctx)
		f.target.record.noteOutcome(f.line.Sequence, f.target.stored > before)
		if failed != nil { // the stream may have stored it nevertheless
			f.target.record.complete = false
		}
		if failed != nil && err == nil {
			err = fmt.Errorf("stream %s, message %d: %w; remove that cause, and import it again: the import resumes after the stored messages, "+
				"and needs --add if later messages were stored without this one", f.target.name, f.line.Sequence, failed)
		}
	}
	i.flying, i.bytes = nil, 0
	return err
}

func (f *flight) land(ctx context.Context) error {
	stored, failed, ended := f.ack.Ok(), f.ack.Err(), ctx.Done()
	if len(stored)+len(failed) > 0 { // a response that has arrived counts, also after the end of the connection
		ended = nil
	}
	select {
	case ack := <-stored:
		switch {
		case ack.Stream != f.target.name:
			return fmt.Errorf("the stream %s stored it instead: the streams were changed during the import", ack.Stream)
		case ack.Duplicate:
			f.target.known++
		default:
			f.target.stored++
			if f.ack.Msg().Header.Get(natsmap.FieldExpired) != "" {
				f.target.expired++
			}
			f.target.record.listCopy(&f.line, f.index, ack.Sequence)
			f.target.noteValue(f.ack.Msg().Subject, ack.Sequence)
		}
		if f.target.config.AllowMsgCounter {
			f.target.totals[f.ack.Msg().Subject], _ = new(big.Int).SetString(ack.Value, 10)
		}
		return nil
	case err := <-failed:
		// What is wrong with this message says nothing about the next.
		var refused *jetstream.APIError
		if errors.As(err, &refused) && refused.ErrorCode != tooMany && (refused.Code < 500 || refused.ErrorCode == storeFailed) {
			f.target.lose(refused.Description)
			return nil
		}
		return err
	case <-ended:
		return fmt.Errorf("no response: %w", context.Cause(ctx))
	}
}

const (
	// storeFailed is the error code of a stream that is full and refuses what is new.
	storeFailed = jetstream.ErrorCode(server.JSStreamStoreFailedF)
	// tooMany is that of a server that has too much to do just now.
	tooMany = jetstream.ErrorCode(server.JSStreamTooManyRequests)
)

func (i *importer) report() error {
	missing := 0
	for _, t := range i.order {
		missing += t.missing
		if t.hadOtherExports {
			fmt.Fprintf(i.out, "warning: stream %s has had an import of other exports; a message that is in both may be stored twice\n", t.name)
		}
		if _, err := fmt.Fprintln(i.out, t); err != nil {
			return err
		}
	}
	if i.sessions {
		if _, err := fmt.Fprintln(i.out, "MQTT sessions are not imported: a client is notified that its session is gone, and subscribes again; only a backup brings back the retained messages of the MQTT broker"); err != nil {
			return err
		}
	}
	if i.retained > 0 {
		if _, err := fmt.Fprintf(i.out, "%d exported messages have MQTT's retain flag, but an import does not restore retained messages; "+
			"subscribed devices may have got old values, so publish the current value of each such topic again, or clear the topic again\n", i.retained); err != nil {
			return err
		}
	}
	if missing > 0 {
		return fmt.Errorf("import: %d %w; see the lines above", missing, ErrIncomplete)
	}
	return nil
}
