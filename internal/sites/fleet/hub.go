package fleet

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/internal/sites/sitelink"
)

const (
	// StreamName is the name of the stream that CreateStream creates. Any other stream of PREFIX.> works too.
	StreamName = sitelink.ReportStreamName
	// maxStored bounds the reports in that stream, and those that are read from any stream.
	maxStored = sitelink.MaxReports

	requestTimeout = 5 * time.Second
	// pendingBytes bounds the messages that wait for the table.
	pendingBytes = 16 << 20
)

// ErrNoStream means that the hub has no stream with the reports.
var ErrNoStream = errors.New("no stream keeps the reports")

// Hub is the connection on which the reports arrive. It is safe for concurrent use.
type Hub struct {
	conn   *nats.Conn
	js     jetstream.JetStream
	prefix string // with a dot at the end
	table  *Table
	stream atomic.Value // string: the name of the stream that was read last
}

// NewHub returns a Hub that puts the reports below a subject into a table.
func NewHub(conn *nats.Conn, prefix string, table *Table) (*Hub, error) {
	js, err := jetstream.New(conn)
	return &Hub{conn: conn, js: js, prefix: prefix + ".", table: table}, err
}

// View judges every site.
func (h *Hub) View() *View {
	v := h.table.View(time.Now())
	v.Connected = h.conn.IsConnected()
	v.Stream, _ = h.stream.Load().(string)
	return v
}

// Subscribe takes the reports from now on, until the connection is closed. It does not depend on the hub's JetStream.
func (h *Hub) Subscribe() error {
	sub, err := h.conn.Subscribe(h.prefix+">", func(m *nats.Msg) {
		if !isResponse(m) {
			h.take(m.Subject, m.Data, time.Now())
		}
	})
	if err == nil {
		err = errors.Join(sub.SetPendingLimits(maxStored, pendingBytes), h.flush())
	}
	if err != nil {
		return fmt.Errorf("subscribe to %s>: %w", h.prefix, err)
	}
	return nil
}

// responseStart matches the beginning of a response of the JetStream API, and of the acknowledgement of a publish.
var responseStart = regexp.MustCompile(`^\{"(type|stream|error)":`)

// isResponse reports whether the hub itself has sent a message. No permission covers reply subjects, so a site can
// have a response sent to the subject of another site.
func isResponse(m *nats.Msg) bool {
	return m.Header.Get("Status") != "" || responseStart.Match(m.Data)
}

// flush returns the server's refusal of what was sent.
func (h *Hub) flush() error {
	if err := h.conn.FlushTimeout(requestTimeout); err != nil {
		return err
	}
	if err := h.conn.LastError(); errors.Is(err, nats.ErrPermissionViolation) {
		return err
	}
	return nil
}

func (h *Hub) take(subject string, payload []byte, received time.Time) {
	h.table.Take(strings.TrimPrefix(subject, h.prefix), payload, received)
}

// findStream returns ErrNoStream if the hub says that there is none, or has no JetStream.
func (h *Hub) findStream(ctx context.Context) (jetstream.Stream, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	name, err := h.js.StreamNameBySubject(ctx, h.prefix+"*.*")
	switch {
	case errors.Is(err, jetstream.ErrStreamNotFound):
		return nil, ErrNoStream
	case errors.Is(err, nats.ErrNoResponders):
		return nil, fmt.Errorf("%w: the hub does not serve JetStream to this user now", ErrNoStream)
	case err != nil:
		return nil, fmt.Errorf("look for the stream of the reports, which needs permission for $JS.API.>: %w", err)
	}
	return h.js.Stream(ctx, name)
}

// Load reads the last report of each member from the stream. It has also done so if it returns ErrFull.
func (h *Hub) Load(ctx context.Context) error { return h.load(ctx, h.read) }

// Peek is Load without a consumer. It writes nothing to the hub's log, but takes a request for each report.
func (h *Hub) Peek(ctx context.Context) error { return h.load(ctx, h.getEach) }

func (h *Hub) load(ctx context.Context, read func(context.Context, jetstream.Stream) error) error {
	stream, err := h.findStream(ctx)
	if err != nil {
		return err
	}
	info := stream.CachedInfo()
	if err := read(ctx, stream); err != nil {
		return fmt.Errorf("read the stream %s: %w", info.Config.Name, err)
	}
	h.noteInvited(ctx, stream)
	if h.stream.Store(info.Config.Name); isFull(info) {
		return ErrFull
	}
	return nil
}

// noteInvited takes the list of invited sites, which a Holdfast hub keeps in the metadata of the stream. It also
// asks which of them have reached their limit.
func (h *Hub) noteInvited(ctx context.Context, stream jetstream.Stream) {
	metadata := stream.CachedInfo().Config.Metadata
	h.table.SetInvited(strings.Fields(metadata[sitelink.InvitedKey]))
	h.table.SetAtLimit(h.sitesAtLimit(ctx, metadata))
}

// storedTaker returns a function that takes a report of the stream, whose info is new.
func (h *Hub) storedTaker(stream jetstream.Stream) func(subject string, payload []byte, stored time.Time) {
	// Ages are measured on the hub's clock, which may differ from this machine's.
	now, hubNow := time.Now(), stream.CachedInfo().TimeStamp
	if hubNow.IsZero() {
		hubNow = now
	}
	return func(subject string, payload []byte, stored time.Time) {
		if stream.CachedInfo().Config.SubjectTransform != nil {
			subject = publishedSubject(subject, payload)
		}
		h.take(subject, payload, now.Add(min(stored.Sub(hubNow), 0)))
	}
}

// getEach reads to the end of the stream, because a report moves there when its member sends the next.
func (h *Hub) getEach(ctx context.Context, stream jetstream.Stream) error {
	take := h.storedTaker(stream)
	for seq, left := uint64(1), 2*maxStored; left > 0; left-- {
		m, err := stream.GetMsg(ctx, seq, jetstream.WithGetMsgSubject(h.prefix+"*.*"))
		if errors.Is(err, jetstream.ErrMsgNotFound) {
			return nil
		}
		if err != nil {
			return err
		}
		take(m.Subject, m.Data, m.Time)
		seq = m.Sequence + 1
	}
	return errors.New("it has too many reports; run `holdfast fleet`")
}

func (h *Hub) read(ctx context.Context, stream jetstream.Stream) error {
	take := h.storedTaker(stream)
	request, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	consumer, err := stream.CreateConsumer(request, jetstream.ConsumerConfig{
		FilterSubject: h.prefix + "*.*", DeliverPolicy: jetstream.DeliverLastPerSubjectPolicy, AckPolicy: jetstream.AckNonePolicy,
		InactiveThreshold: 2 * requestTimeout,
	})
	if err != nil {
		return err
	}
	defer func() { // the account may have few consumers; after a failure this one expires
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_ = stream.DeleteConsumer(ctx, consumer.CachedInfo().Name)
	}()
	// A report that replaces a stored one meanwhile also arrives through the subscription.
	for left, got := min(consumer.CachedInfo().NumPending, maxStored), 1; left > 0 && got > 0 && ctx.Err() == nil; left -= uint64(got) {
		batch, err := consumer.FetchNoWait(int(min(left, 256)))
		if err != nil {
			return err
		}
		got = 0
		for m := range batch.Messages() {
			stored, err := m.Metadata()
			if err != nil {
				return err
			}
			take(m.Subject(), m.Data(), stored.Timestamp)
			got++
		}
		if err := batch.Error(); err != nil {
			return err
		}
		if got == 0 { // the response may also have been lost
			if info, err := consumer.Info(ctx); err != nil || info.NumPending > 0 {
				return errors.Join(errors.New("the hub has not sent all reports"), err)
			}
		}
	}
	return ctx.Err()
}

// KeepLoading reads the stream again after each reconnect, and tries again until a read succeeds. In between it
// follows the list of invited sites. It returns when ctx ends.
func (h *Hub) KeepLoading(ctx context.Context, loaded bool) {
	ticker := time.NewTicker(requestTimeout)
	defer ticker.Stop()
	for reconnects := h.conn.Stats().Reconnects; ; {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		if count := h.conn.Stats().Reconnects; (!loaded || count != reconnects) && h.conn.IsConnected() {
			err := h.Load(ctx)
			reconnects, loaded = count, err == nil || err == ErrFull
		} else if stream, err := h.findStream(ctx); err == nil {
			h.noteInvited(ctx, stream)
		}
	}
}

// CreateStream creates a stream that keeps the last report of each member, unless the hub has one. It
// returns the stream's name. A stream that an earlier release has created gets the bound for each site.
func (h *Hub) CreateStream(ctx context.Context) (name string, created bool, err error) {
	stream, err := h.findStream(ctx)
	if err == nil {
		config := stream.CachedInfo().Config
		if strings.HasPrefix(config.Name, StreamName) && config.SubjectTransform == nil {
			config.SubjectTransform = reportStream(h.prefix).SubjectTransform
			if _, err := h.js.UpdateStream(ctx, config); err != nil {
				return "", false, fmt.Errorf("bound the share of each site in the stream %s: %w", config.Name, err)
			}
		}
		return config.Name, false, nil
	}
	if err != ErrNoStream { // it is wrapped if the hub has no JetStream
		return "", false, err
	}
	config := reportStream(h.prefix)
	if _, err := h.js.CreateStream(ctx, config); err != nil {
		return "", false, fmt.Errorf("create the stream %s: %w", config.Name, err)
	}
	return config.Name, true, nil
}

// Forget removes a site from the stream, and from the tables of all commands that are connected now.
func (h *Hub) Forget(ctx context.Context, site string) error {
	stream, err := h.findStream(ctx)
	if err == nil {
		err = purge(ctx, stream, h.prefix+site+".*")
	}
	if err != nil && !errors.Is(err, ErrNoStream) {
		return fmt.Errorf("forget the site %s: %w", site, err)
	}
	return errors.Join(h.conn.Publish(h.prefix+site, nil), h.flush())
}

func purge(ctx context.Context, stream jetstream.Stream, subject string) error {
	info, err := stream.Info(ctx, jetstream.WithSubjectFilter(subject))
	if err != nil {
		return err
	}
	if len(info.State.Subjects) == 0 {
		return errors.New("the stream has no report of it; `holdfast fleet` lists the names")
	}
	return stream.Purge(ctx, jetstream.WithPurgeSubject(subject))
}
