package offline

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const (
	// A message counts against max_bytes with these bytes beside its own.
	messageOverheadBytes, headerOverheadBytes = 30, 4
	// clockMargin is how far this machine's clock may be ahead of the cluster's.
	clockMargin = time.Minute
)

// refill is the state of a stream that gets removed messages back (Choice.Purged). They come behind newer messages,
// and must neither override these nor push them out.
type refill struct {
	messages, bytes uint64            // that the stream holds
	previous        map[string]uint64 // by subject: the contentHash of the export's last message that the stream has got
	// hasCopied is false for a stream that has never had a message, so that its sources begin at their start.
	hasCopied bool
}

// findCopied counts a message that a source or a mirror has brought. These keep their positions, so a removed one is missing.
func (i *importer) findCopied(t *target, line *Line, m *nats.Msg) (err error) {
	var stored *server.StoredMsg
	if line.Sequence != 0 {
		stored, err = i.get(t.name, server.JSApiMsgGetRequest{Seq: line.Sequence})
	}
	switch {
	case err != nil:
		return fmt.Errorf("stream %s: read the stored messages: %w", line.Stream, err)
	case stored != nil && t.matches(stored, m):
		t.kept++
	default:
		t.lose("they were copied from another stream, and neither a source nor a mirror copies a message twice; to get those that the origin " +
			"still has, create a new stream with the same sources or mirror; keep the export, which has them all")
	}
	return nil
}

// hasValues reports whether the last message of a subject replaces the earlier ones, as in a bucket.
func (t *target) hasValues() bool {
	isBucket := strings.HasPrefix(t.name, "KV_") || strings.HasPrefix(t.name, "OBJ_")
	return isBucket || t.config.MaxMsgsPerSubject == 1 || t.config.AllowMsgCounter
}

// protectsSubjects reports whether an old message must not come behind a newer one of its subject.
func (t *target) protectsSubjects() bool { return t.hasValues() || t.config.MaxMsgsPerSubject > 0 }

// noteValue records that the stream has a message of the export, or is about to get it.
func (t *target) noteValue(m *nats.Msg) {
	if t.refill != nil && t.protectsSubjects() {
		t.refill.previous[m.Subject] = t.contentHash(m)
	}
}

// mayRefill prepares a removed message, and reports whether to publish it.
func (i *importer) mayRefill(t *target, line *Line, m *nats.Msg) (bool, error) {
	if m.Header.Get(server.JSMsgRollup) == server.JSMsgRollupAll || !t.protectsSubjects() {
		m.Header.Del(server.JSMsgRollup)
	}
	if line.Time != nil && time.Since(*line.Time) < t.config.Duplicates+clockMargin { // a purge leaves the IDs in that window
		m.Header.Del(server.JSMsgId)
	}
	if t.protectsSubjects() {
		superseded, err := i.isSuperseded(t, m)
		switch {
		case err != nil:
			return false, err
		case superseded && t.hasValues():
			t.superseded++
			return false, nil
		case superseded:
			t.lose("they could push out newer messages of their subjects; remove max_msgs_per_subject, and repeat the import")
			return false, nil
		}
	}
	if !t.reserveSpace(m) {
		t.absent = "they would push out newer messages; raise max_msgs or max_bytes, and repeat the import"
		t.lose(t.absent)
		return false, nil
	}
	t.noteValue(m)
	return true, nil
}

// isSuperseded reports whether the message's subject has a newer value. Otherwise it makes the stream refuse the message
// if a client writes that subject first.
func (i *importer) isSuperseded(t *target, m *nats.Msg) (bool, error) {
	if err := i.settleSubject(t, m.Subject); err != nil {
		return false, err
	}
	last, err := i.get(t.name, server.JSApiMsgGetRequest{LastFor: m.Subject})
	if err != nil {
		return false, err
	}
	var sequence uint64
	if last != nil {
		if t.storedHash(last) != t.refill.previous[m.Subject] {
			delete(t.refill.previous, m.Subject) // the client's next value may equal that one
			return true, nil
		}
		sequence = last.Sequence
	}
	if !t.config.AllowMsgCounter { // a counter takes no conditions
		m.Header.Set(server.JSExpectedLastSubjSeq, strconv.FormatUint(sequence, 10))
	}
	return false, nil
}

// settleSubject waits for the responses if a message of that subject is in flight.
func (i *importer) settleSubject(t *target, subject string) error {
	if slices.ContainsFunc(i.flying, func(f flight) bool { return f.target == t && f.ack.Msg().Subject == subject }) {
		return i.settle()
	}
	return nil
}

// reserveSpace reports whether the stream can take the message without discarding another.
func (t *target) reserveSpace(m *nats.Msg) bool {
	r, c := t.refill, &t.config
	r.messages, r.bytes = r.messages+1, r.bytes+uint64(m.Size())+messageOverheadBytes
	if len(m.Header) > 0 {
		r.bytes += headerOverheadBytes
	}
	exceeds := func(value uint64, limit int64) bool { return limit > 0 && value > uint64(limit) }
	return c.Discard == jetstream.DiscardNew || !(exceeds(r.messages, c.MaxMsgs) || exceeds(r.bytes, c.MaxBytes))
}
