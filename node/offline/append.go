package offline

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"maps"
	"slices"
	"sync"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
)

// contents has the sequences of the messages in a range of a stream, by a hash of subject, payload and ID.
type contents struct {
	present map[uint64][]uint64
	removed uint64 // sequences without a message
}

func (t *target) contentHash(m *nats.Msg) uint64 {
	id := m.Header.Get(server.JSMsgId)
	if t.config.AllowMsgCounter || t.purged { // an import removes these IDs
		id = ""
	}
	if t.follows(m) { // this header has the sequence in the origin, so it tells equal messages apart
		id = m.Header.Get(server.JSStreamSource)
	}
	// The stream sends its subjects in JSON, which is UTF-8.
	return maphash.Comparable(hashSeed, [3]string{string([]rune(m.Subject)), string(m.Data), id})
}

func (t *target) storedHash(m *server.StoredMsg) uint64 {
	header, _ := decodeHeader(m.Header) // there may be none
	return t.contentHash(&nats.Msg{Subject: m.Subject, Header: header, Data: m.Data})
}

// claim returns the sequence of the first message with that hash, or 0. Each stored message is claimed only once.
func (c *contents) claim(hash uint64) uint64 {
	sequences := c.present[hash]
	if len(sequences) == 0 {
		return 0
	}
	c.present[hash] = sequences[1:]
	if len(sequences) == 1 {
		delete(c.present, hash)
	}
	return sequences[0]
}

// readContents adds the sequences after one and up to another to c.
func (i *importer) readContents(c *contents, t *target, after, last uint64) error {
	if c.present == nil {
		c.present = map[uint64][]uint64{}
	}
	c.removed += last - after
	for step := uint64(1); after < last; {
		next := make([]seen, min(step, lookStep, last-after))
		var asked sync.WaitGroup
		for n := range next {
			asked.Go(func() {
				next[n].message, next[n].err = i.get(t.name, server.JSApiMsgGetRequest{Seq: after + 1 + uint64(n), NextFor: ">"})
			})
		}
		asked.Wait()
		step = 1 // in a sparse stream, many requests would return the same message
		for _, found := range next {
			if found.err != nil || found.message == nil || found.message.Sequence > last {
				return found.err
			}
			if m := found.message; m.Sequence > after {
				hash := t.storedHash(m)
				c.present[hash] = append(c.present[hash], m.Sequence)
				after, c.removed, step = m.Sequence, c.removed-1, step+1
			}
		}
	}
	return nil
}

// readUnlisted adds the sequences after one and up to another to the possible copies, except those that the record lists.
func (i *importer) readUnlisted(t *target, after, last uint64) error {
	byFirst := func(a, b *block) int { return cmp.Compare(a.First, b.First) }
	for _, b := range slices.SortedFunc(maps.Values(t.record.Copies), byFirst) {
		if err := i.readContents(&t.held.copies, t, after, max(after, min(b.First-1, last))); err != nil {
			return err
		}
		after = max(after, b.First+b.Count-1)
	}
	return i.readContents(&t.held.copies, t, after, max(after, last))
}

// hasForAdd is importer.has with Choice.Add. A stream has a message either as the original, which it
// never lost, or as a copy behind the start of an earlier import.
func (i *importer) hasForAdd(t *target, line *Line, m *nats.Msg) (bool, error) {
	h := &t.held
	if began, ok := t.record.Starts[lineID(line)]; ok && began.Last < h.last {
		if !t.record.complete {
			if err := i.readUnlisted(t, began.Last, h.last); err != nil {
				return false, err
			}
		}
		t.begun, h.last, h.time = true, began.Last, began.Time
		t.hadOtherExports = false // also if this import has already published earlier lines
	}
	if listed, err := i.findListed(t, line, m); listed || err != nil {
		return listed, err
	}
	if had, err := i.hadOriginal(t, line, m); had || err != nil {
		return had, err
	}
	if sequence := h.copies.claim(t.contentHash(m)); sequence != 0 {
		t.foundCopy(sequence, m)
		t.record.unlisted[sequence] = true
		return true, nil
	}
	// A value needs no guess: mayAppend sees whether its subject still lacks it.
	if h.copies.removed == 0 || t.record.Skipped[line.Sequence] || t.hasValues() {
		return false, nil
	}
	h.copies.removed--
	h.unsure++
	return true, nil
}

// hadOriginal reports whether a stream has a message under its own sequence and date, or may have had
// it. Such a message is named as missing: behind newer ones it could undo them, or be processed twice.
func (i *importer) hadOriginal(t *target, line *Line, m *nats.Msg) (bool, error) {
	h := &t.held
	switch {
	case h.last == 0 || line.Sequence > h.last || line.Sequence == 0 && line.Time == nil:
		return false, nil
	case line.Sequence == 0:
		return i.hadUnnumbered(t, line, m)
	}
	stored, err := i.look(t, line.Sequence)
	switch {
	case err != nil:
		return false, err
	case stored == nil && !t.begun && !t.purged: // a stream that has lost one message has lost all later ones too
		t.lose(fmt.Sprintf("message %d is not in the stream, which has had newer messages: it was removed or lost", line.Sequence))
	case stored != nil && line.Time != nil && stored.Time.Equal(*line.Time):
		h.same, h.original = h.same+1, line.Sequence
		t.noteValue(m.Subject, line.Sequence)
	default:
		return false, nil
	}
	return true, nil
}

// hadUnnumbered is hadOriginal for a message without a sequence. Its date alone proves nothing, because
// the clocks may have been set back since.
func (i *importer) hadUnnumbered(t *target, line *Line, m *nats.Msg) (bool, error) {
	h := &t.held
	if h.unmatched.present == nil {
		last := h.last
		for _, began := range t.record.Starts {
			last = min(last, began.Last)
		}
		if err := i.readContents(&h.unmatched, t, min(h.original, last), last); err != nil {
			return false, err
		}
	}
	sequence := h.unmatched.claim(t.contentHash(m))
	if sequence != 0 {
		t.noteValue(m.Subject, sequence)
	}
	had := sequence != 0 || !line.Time.After(h.time)
	if had {
		t.lose("the export has no sequence numbers for them, and the stream has had equal or newer messages: cannot determine whether the stream had them")
	}
	return had, nil
}

// findUnpublishable looks for a message that no publish can restore, and reports whether it has counted that message.
func (i *importer) findUnpublishable(t *target, line *Line, m *nats.Msg) (bool, error) {
	follows := t.follows(m)
	isPublishable := !follows && !t.config.NoAck && t.config.SubjectTransform == nil
	if !t.adds || t.held.end == 0 || isPublishable {
		return false, nil
	}
	found, err := i.hasUnchanged(t, line, m)
	switch {
	case err != nil:
		return false, err
	case found:
		t.kept++
	case follows && t.purged: // sources and mirrors keep their positions after a purge
		t.lose("they were copied from another stream, and neither a source nor a mirror copies a message twice; to get those that the origin " +
			"still has, create a new stream with the same sources or mirror; keep the export, which has them all")
	default:
		return false, nil
	}
	return true, nil
}

// hasUnchanged reports whether a stream has a message as the export shows it.
func (i *importer) hasUnchanged(t *target, line *Line, m *nats.Msg) (bool, error) {
	h := &t.held
	if line.Sequence != 0 && line.Sequence <= h.end {
		stored, err := i.look(t, line.Sequence)
		if err != nil {
			return false, err
		}
		if stored != nil && t.matches(stored, m) {
			h.unchanged = line.Sequence
			t.guard.protect(line.Sequence)
			return true, nil
		}
	}
	if t.config.Mirror != nil || !t.follows(m) {
		return false, nil
	}
	// A restored stream copies its sources again, and can give the messages other sequences.
	if h.sourced.present == nil {
		if err := i.readContents(&h.sourced, t, h.unchanged, h.end); err != nil {
			return false, err
		}
	}
	return h.sourced.claim(t.contentHash(m)) != 0, nil
}
