package offline

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"math/big"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/internal/header"
	"holdfast/internal/mqtt/natsmap"
)

// target is a stream that messages are imported into.
type target struct {
	name         string
	config       jetstream.StreamConfig // as it is there
	consumers    int
	absent       string               // why there is no such stream; "": there is one
	final        *server.StreamConfig // what it becomes when everything is in it; nil: what it is
	held         held
	created      time.Time
	clockOffset  time.Duration // how far the cluster's clock is ahead of this machine's
	record       record
	guard        guard
	adds, purged bool              // Choice.Add and Choice.Purged
	lines        uint64            // of the export so far
	previous     map[string]uint64 // by subject: the stream's sequence of the last line so far that it has
	begun        bool              // this import has published here, or has reached the start of an earlier one

	hadOtherExports bool // this import has published here, and has not reached the start of any earlier one

	stored, known, copied, kept, missing int
	superseded                           int                 // skipped, because their subjects have newer values
	expired                              int                 // of the stored ones, for MQTT devices
	why                                  string              // the first of the missing ones is
	ids                                  map[uint64]struct{} // hashes of the message IDs that were published
	totals                               map[string]*big.Int // of a counter's subjects, as acknowledged
}

var hashSeed = maphash.MakeSeed()

// target returns the stream of a name, which is created if there is a configuration
// for it and it is not there.
func (i *importer) target(name string, config *server.StreamConfig) (*target, error) {
	if t := i.targets[name]; t != nil {
		return t, nil
	}
	t := &target{name: name, ids: map[uint64]struct{}{}, totals: map[string]*big.Int{}, previous: map[string]uint64{}}
	t.adds, t.purged = i.choice.Add, i.choice.Purged
	s, err := i.js.Stream(i.ctx, name)
	if errors.Is(err, jetstream.ErrStreamNotFound) && config != nil {
		if err := i.create(t, config); err != nil {
			return nil, fmt.Errorf("create stream %s: %w", name, err)
		}
		if t.absent == "" {
			s, err = i.js.Stream(i.ctx, name)
		}
	}
	switch {
	case err == nil:
		t.config, t.consumers = s.CachedInfo().Config, s.CachedInfo().State.Consumers
		if now := s.CachedInfo().TimeStamp; !now.IsZero() {
			t.clockOffset = time.Until(now)
		}
		t.held.position = max(t.config.FirstSeq, 1) - 1
		if state := s.CachedInfo().State; state.LastSeq > t.held.position {
			t.held.last, t.held.end, t.held.time = state.LastSeq, state.LastSeq, state.LastTime
		}
		if mark := t.config.Metadata[unfinished]; mark == acking || t.config.NoAck && t.held.last == 0 && config != nil && config.NoAck {
			if err := i.turnAcksOn(t); err != nil {
				return nil, fmt.Errorf("update stream %s: %w", name, err)
			}
		} else if mark != "" {
			t.final = config
		}
		state := s.CachedInfo().State
		t.guard = guard{messages: state.Msgs, bytes: state.Bytes, olderUpTo: map[string]uint64{}}
		t.created = s.CachedInfo().Created
		if err := i.loadRecord(t); err != nil {
			return nil, fmt.Errorf("stream %s: %w", name, err)
		}
	case t.absent != "":
	case errors.Is(err, jetstream.ErrStreamNotFound), errors.Is(err, jetstream.ErrInvalidStreamName):
		t.absent = "the export has no configuration for this stream; create a stream that captures its subjects, and put that stream's name into the export"
	default:
		return nil, fmt.Errorf("stream %s: %w", name, err)
	}
	i.targets[name] = t
	i.order = append(i.order, t)
	return t, nil
}

// unfinished is in the metadata of a stream until all messages are in it, so that an
// import that is repeated closes what the one before left open, and nothing else.
const unfinished = "holdfast.import"

// acking is the value of unfinished in a stream that existed, and only has to get no_ack back.
const acking = "acknowledging"

// turnAcksOn lets a stream with no_ack take an import. The stream has held no message before, as when the
// cluster has created it from a definition.
func (i *importer) turnAcksOn(t *target) error {
	response, err := i.nc.Request("$JS.API.STREAM.INFO."+t.name, nil, importPatience) // with fields that the client lacks
	if err != nil {
		return err
	}
	info := server.JSApiStreamInfoResponse{StreamInfo: new(server.StreamInfo)}
	if err := cmp.Or(json.Unmarshal(response.Data, &info), info.ToError()); err != nil {
		return err
	}
	open, final := info.Config, info.Config
	open.NoAck, open.Metadata = false, map[string]string{unfinished: acking}
	maps.Copy(open.Metadata, final.Metadata)
	final.NoAck = true
	delete(final.Metadata, unfinished)
	refused, err := i.configure("UPDATE", &open)
	if refused == nil { // otherwise takes reports the messages as missing
		t.config.NoAck, t.final = false, &final
	}
	return err
}

// create makes a stream with the very configuration, or with one that finish replaces.
func (i *importer) create(t *target, config *server.StreamConfig) error {
	if config.Sealed || config.NoAck {
		open := *config
		open.Sealed, open.NoAck = false, false // it has to take messages first, and to say so
		open.Metadata = map[string]string{unfinished: "under way"}
		maps.Copy(open.Metadata, config.Metadata)
		config = &open
	}
	refused, err := i.configure("CREATE", config)
	if refused != nil {
		t.absent = fmt.Sprintf("it cannot be created: %s (%d); create a stream that captures its subjects, and import it with --stream", refused.Description, refused.ErrCode)
	}
	return err
}

// finish judges what was imported, and gives streams the configuration with which they could
// not take messages.
func (i *importer) finish() error {
	for _, t := range i.order {
		t.compared()
		if t.final == nil || t.stillOpen() {
			continue
		}
		refused, err := i.configure("UPDATE", t.final)
		if refused != nil {
			err = refused
		}
		if err != nil {
			return fmt.Errorf("update stream %s: %w", t.name, err)
		}
	}
	return nil
}

// stillOpen: the stream was sealed, which nothing takes back, and misses messages.
func (t *target) stillOpen() bool { return t.final != nil && t.final.Sealed && t.missing > 0 }

// configure asks for a change of a stream; the configuration goes as it is in the
// export, which may have more fields than the client knows.
func (i *importer) configure(action string, config *server.StreamConfig) (refused *server.ApiError, err error) {
	body, err := json.Marshal(config)
	if err != nil {
		return nil, err
	}
	answer, err := i.nc.Request("$JS.API.STREAM."+action+"."+config.Name, body, importPatience)
	if err != nil {
		return nil, err
	}
	var changed server.JSApiStreamCreateResponse
	err = json.Unmarshal(answer.Data, &changed)
	return changed.Error, err
}

// follows reports whether the stream gets such a message by copying it from another stream.
func (t *target) follows(m *nats.Msg) bool {
	return t.config.Mirror != nil || len(t.config.Sources) > 0 && m.Header.Get(server.JSStreamSource) != ""
}

// takes reports whether a message can be published to the stream as it is, and takes
// note of one that cannot.
func (t *target) takes(line *Line, m *nats.Msg) bool {
	c, copied := &t.config, line.Copied
	follows := t.follows(m)
	matches := func(filter string) bool { return server.SubjectsCollide(filter, m.Subject) }
	switch {
	case t.absent != "":
		t.lose(t.absent)
	case follows && copied && t.held.last == 0 && startOf(c, m) > 1:
		t.lose(fmt.Sprintf("the stream copies another stream from sequence %d, but that stream restarts at 1; create it without opt_start_seq", startOf(c, m)))
	case follows && copied:
		t.copied++
	case follows:
		t.lose("they were copied from another stream, which no longer has them according to the export")
	case c.NoAck:
		t.lose("the stream does not acknowledge publishes; remove no_ack from its configuration, and import it with --stream")
	case c.SubjectTransform != nil:
		t.lose("the stream transforms subjects, and would transform them twice; remove the transform from its configuration, add the transformed subjects to it, and import it with --stream")
	case c.Retention == jetstream.InterestPolicy && t.consumers == 0:
		t.lose("the stream retains only messages that a consumer is interested in, and has no consumers; create them, and import it with --stream")
	case !slices.ContainsFunc(c.Subjects, matches):
		t.lose(fmt.Sprintf("the stream does not capture the subject %s", m.Subject))
		if t.record.leftOut == "" {
			t.record.leftOut = lineID(line)
		}
	default:
		return true
	}
	return false
}

// startOf returns from which sequence on a stream copies the one that a message came from;
// 0: from the first.
func startOf(c *jetstream.StreamConfig, m *nats.Msg) uint64 {
	if c.Mirror != nil {
		return c.Mirror.OptStartSeq
	}
	name, _, _ := strings.Cut(m.Header.Get(server.JSStreamSource), " ")
	for _, source := range c.Sources {
		if source.Name == name {
			return source.OptStartSeq
		}
	}
	return 0
}

func (t *target) lose(why string) {
	if t.missing++; t.missing == 1 {
		t.why = why
	}
}

// prepare takes out of a message what the server would act upon once more. It was
// stored; conditions and batches are those of another time. numbered: it is known to
// have been in the stream.
func (t *target) prepare(m *nats.Msg, numbered bool) {
	for name := range m.Header {
		if strings.HasPrefix(name, "Nats-Expected-") || strings.HasPrefix(name, "Nats-Batch-") {
			delete(m.Header, name)
		}
	}
	for _, name := range []string{server.JSStreamSource, server.JSScheduler, server.JSScheduleNext, header.Ack} {
		delete(m.Header, name)
	}
	if t.adds { // sites and bridges would retain the old value, while this cluster keeps its own
		delete(m.Header, natsmap.FieldRetain)
	}
	if m.Header.Get(server.JSMarkerReason) != "" && !server.IsValidLiteralSubject(m.Subject) {
		delete(m.Header, server.JSMsgRollup) // it would remove all that the subject matches
	}
	id := m.Header.Get(server.JSMsgId)
	if id == "" || !numbered {
		return
	}
	// Two messages with one ID were further apart than they are now.
	hash := maphash.String(hashSeed, id)
	if _, again := t.ids[hash]; again {
		delete(m.Header, server.JSMsgId)
	}
	t.ids[hash] = struct{}{}
}

// count makes a message of a counter one that leads to the same total, whatever the
// stream has counted, refused, or stored under the same message ID.
func (i *importer) count(t *target, m *nats.Msg) error {
	total, err := readTotal(m.Data)
	if err != nil {
		return err
	}
	// What the one before it led to has to be known.
	if err := i.settleSubject(t, m.Subject); err != nil {
		return err
	}
	before := t.totals[m.Subject]
	if before == nil {
		before = new(big.Int)
		s, err := i.js.Stream(i.ctx, t.name)
		if err != nil {
			return err
		}
		last, err := s.GetLastMsgForSubject(i.ctx, m.Subject)
		if err == nil && last.Subject == m.Subject { // one that reads like a filter finds others
			before, err = readTotal(last.Data)
		}
		if err != nil && !errors.Is(err, jetstream.ErrMsgNotFound) {
			return err
		}
	}
	delete(m.Header, server.JSMessageCounterSources)
	delete(m.Header, server.JSMsgId)
	m.Header.Set(server.JSMessageIncr, fmt.Sprintf("%+d", new(big.Int).Sub(total, before)))
	m.Data = nil
	return nil
}

func readTotal(data []byte) (*big.Int, error) {
	var value server.CounterValue
	if err := json.Unmarshal(data, &value); err != nil {
		return nil, fmt.Errorf("the total of a counter: %w", err)
	}
	total, ok := new(big.Int).SetString(value.Value, 10)
	if !ok {
		return nil, fmt.Errorf("the total of a counter is %q", value.Value)
	}
	return total, nil
}

// String is what became of the stream's messages.
func (t *target) String() string {
	text := fmt.Sprintf("stream %s: %d messages imported", t.name, t.stored)
	if t.expired > 0 {
		text += fmt.Sprintf(" (%d have expired, so MQTT devices do not get them)", t.expired)
	}
	if present := t.held.same + t.kept; present > 0 {
		text += fmt.Sprintf(", %d already present", present)
	}
	if t.held.gone > 0 {
		text += fmt.Sprintf(", %d were present and have been removed", t.held.gone)
	}
	if t.known > 0 {
		text += fmt.Sprintf(", %d skipped as duplicates by message ID", t.known)
	}
	if t.superseded > 0 {
		text += fmt.Sprintf(", %d skipped because their subjects have newer values", t.superseded)
	}
	if t.copied > 0 {
		text += fmt.Sprintf(", %d will be copied from the stream's sources", t.copied)
	}
	if t.missing > 0 {
		text += fmt.Sprintf(", %d MISSING: %s", t.missing, t.why)
	}
	if t.stillOpen() {
		text += "; it is not sealed yet"
	}
	return text
}
