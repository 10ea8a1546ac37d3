package offline

import (
	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// An import with Choice.Add puts old messages behind newer ones. They must neither override these nor push them out.

// A message counts against max_bytes with these bytes beside its own.
const messageOverheadBytes, headerOverheadBytes = 30, 4

const anySubject = ">"

// guard is what an import has learned about the newer messages of a stream.
type guard struct {
	messages, bytes uint64            // that the stream holds, with those that the import has sent
	discarded       uint64            // the sequence of the last older message that these push out
	firstExported   uint64            // the lowest sequence under which the stream has a message of the export; 0: none so far
	olderUpTo       map[string]uint64 // by filter: no message up to this sequence is newer than the current line
	holdsNewer      *bool             // nil until a limit makes it matter
}

// protect keeps the limits from discarding a message of the export, which the report counts as present.
func (g *guard) protect(sequence uint64) {
	if g.firstExported == 0 || sequence < g.firstExported {
		g.firstExported = sequence
	}
}

// isNewer reports whether a stored message, which may be nil, was written after a line.
// It never compares contents, because a key can get the same value again.
func (t *target) isNewer(stored *server.StoredMsg, line *Line) bool {
	if stored == nil || stored.Sequence == t.previous[stored.Subject] || t.record.unlisted[stored.Sequence] {
		return false
	}
	if b := t.record.blockOf(stored.Sequence); b != nil { // the date of a copy is that of its import
		return b.Until >= line.logTime()
	}
	if t.hasSequencesOf(line) && stored.Sequence > line.Sequence {
		return true
	}
	// A stream that has lost its end can still have a message that the export no longer has.
	predatesImport := stored.Sequence <= t.held.last
	return !(predatesImport && line.Time != nil && stored.Time.Before(*line.Time))
}

// hasSequencesOf reports whether the stream's sequences can be compared with that of a line. A purge leaves them, and no clock can falsify them.
func (t *target) hasSequencesOf(line *Line) bool { return t.purged && line.Sequence != 0 }

// hasNewer reports whether a message that matches the filter was written after a line.
func (i *importer) hasNewer(t *target, line *Line, filter string) (bool, error) {
	if err := i.settleSubject(t, filter); err != nil {
		return false, err
	}
	last, err := i.get(t.name, server.JSApiMsgGetRequest{LastFor: filter})
	if last == nil || last.Sequence <= t.held.original {
		return false, err
	}
	if t.isNewer(last, line) {
		return true, nil
	}
	if t.record.blockOf(last.Sequence) == nil && !t.record.unlisted[last.Sequence] {
		return false, nil
	}
	// The last message is a copy, so a newer one can lie before it.
	passed := max(t.guard.olderUpTo[filter], t.held.original)
	if !t.hasSequencesOf(line) && line.Time != nil && t.held.time.Before(*line.Time) {
		passed = max(passed, t.held.last)
	}
	for passed < last.Sequence {
		next, err := i.get(t.name, server.JSApiMsgGetRequest{Seq: passed + 1, NextFor: filter})
		if next == nil || t.isNewer(next, line) {
			return next != nil, err
		}
		passed = next.Sequence
		if b := t.record.blockOf(passed); b != nil {
			passed = b.First + b.Count - 1
		}
		t.guard.olderUpTo[filter] = passed
	}
	return false, nil
}

// holdsNewer is hasNewer for the whole stream. It asks only once, because a limit concerns every message.
func (i *importer) holdsNewer(t *target, line *Line) (bool, error) {
	if t.guard.holdsNewer == nil {
		found, err := i.hasNewer(t, line, anySubject)
		if err != nil {
			return false, err
		}
		t.guard.holdsNewer = &found
	}
	return *t.guard.holdsNewer, nil
}

// keepNewer makes a message harmless to the newer ones, and reports whether to publish it. It counts a message that it refuses.
func (i *importer) keepNewer(t *target, line *Line, m *nats.Msg) (may bool, err error) {
	if t.held.end == 0 && !t.purged { // the checks cost requests, and a stream that has never had a message needs none
		return true, nil
	}
	checksSubject := t.protectsSubjects()
	if checksSubject && !t.hasValues() && !t.purged {
		if checksSubject, err = i.holdsNewer(t, line); err != nil {
			return false, err
		}
	}
	if checksSubject {
		if may, err := i.mayAppend(t, line, m); !may {
			return false, err
		}
	}
	if !t.adds { // the stream has only the earlier lines
		return true, nil
	}
	if err := i.dropOverridingRollup(t, line, m); err != nil {
		return false, err
	}
	return i.reserveSpace(t, line, m)
}

// dropOverridingRollup removes the header with which a message would replace a newer one.
func (i *importer) dropOverridingRollup(t *target, line *Line, m *nats.Msg) error {
	rollup, filter := m.Header.Get(server.JSMsgRollup), m.Subject
	removesAll := rollup == server.JSMsgRollupAll
	switch {
	case rollup == "":
		return nil
	case t.purged && (removesAll || !t.protectsSubjects()): // clients go on writing, also after a check
		m.Header.Del(server.JSMsgRollup)
		return nil
	case removesAll:
		filter = anySubject
	case t.hasValues(): // mayAppend has checked the subject
		return nil
	}
	newer, err := i.hasNewer(t, line, filter)
	if newer {
		m.Header.Del(server.JSMsgRollup)
	}
	return err
}

// reserveSpace reports whether the stream can take a message without discarding a newer or an exported one, and counts it otherwise.
// A stream without newer messages discards as it would have done without the loss.
func (i *importer) reserveSpace(t *target, line *Line, m *nats.Msg) (bool, error) {
	g := &t.guard
	g.messages++
	g.bytes += storedBytes(m.Size(), len(m.Header) > 0)
	for t.discardsOld() {
		if newer, err := i.holdsNewer(t, line); !newer {
			return err == nil, err
		}
		first, err := i.get(t.name, server.JSApiMsgGetRequest{Seq: g.discarded + 1, NextFor: anySubject})
		if err != nil {
			return false, err
		}
		if first == nil || t.isNewer(first, line) || g.firstExported != 0 && first.Sequence >= g.firstExported {
			t.absent = "they would push out newer messages, or others of the export; raise max_msgs or max_bytes, and repeat the import"
			t.lose(t.absent)
			return false, nil
		}
		g.discarded = first.Sequence
		g.messages--
		g.bytes -= min(g.bytes, storedBytes(len(first.Subject)+len(first.Header)+len(first.Data), len(first.Header) > 0))
	}
	return true, nil
}

// storedBytes is how much a message counts against max_bytes.
func storedBytes(messageBytes int, hasHeader bool) uint64 {
	if hasHeader {
		messageBytes += headerOverheadBytes
	}
	return uint64(messageBytes) + messageOverheadBytes
}

// discardsOld reports whether the stream must discard a message to take those that the guard has counted.
func (t *target) discardsOld() bool {
	g, c := &t.guard, &t.config
	exceeds := func(value uint64, limit int64) bool { return limit > 0 && value > uint64(limit) }
	return c.Discard != jetstream.DiscardNew && (exceeds(g.messages, c.MaxMsgs) || exceeds(g.bytes, c.MaxBytes))
}
