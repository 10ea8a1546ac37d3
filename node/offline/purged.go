package offline

import (
	"fmt"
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
	messages, bytes uint64 // that the stream holds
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

// mayRefill prepares a removed message, and reports whether to publish it.
func (t *target) mayRefill(line *Line, m *nats.Msg) bool {
	if !t.protectsSubjects() { // it would remove newer messages
		m.Header.Del(server.JSMsgRollup)
	}
	if line.Time != nil && time.Since(*line.Time) < t.config.Duplicates+clockMargin { // a purge leaves the IDs in that window
		m.Header.Del(server.JSMsgId)
	}
	if !t.reserveSpace(m) {
		t.absent = "they would push out newer messages; raise max_msgs or max_bytes, and repeat the import"
		t.lose(t.absent)
		return false
	}
	return true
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
