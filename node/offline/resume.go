package offline

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"holdfast/internal/header"
)

// otherMessages is why nothing is imported into a stream.
const otherMessages = "the stream has other messages; delete it first, or append these with --add"

// lookStep is how many messages of a stream are asked for at once.
const lookStep = 32

// held is what a stream had when the import came to it.
type held struct {
	last     uint64    // its last sequence, also if no message is left; 0: it never had one
	time     time.Time // of that message
	end      uint64    // like last, but it never goes back
	position uint64    // the sequence of the message that came last, if nobody else writes to the stream
	same     int       // messages that are there already
	gone     int       // that were there, before limits, consumers or clients removed them
	unsure   int       // since the last copy found; for each of them, a sequence of the stream is empty
	unknown  int       // were unsure when an import published later messages

	ahead   map[string]block // the record's blocks that the export has not reached yet
	entered []block          // the rests of those that it has reached; a block lies within another if its file has filled a hole

	// With Choice.Add, last and time go back to the start of an earlier import when its first message comes.
	copies    contents // behind that start, and not listed in the record
	original  uint64   // the last message that is there under its own sequence and date
	unmatched contents // between original and the first start
	unchanged uint64   // the last message that hasUnchanged has found under its own sequence
	sourced   contents // behind that message, as of the first one that was not found so

	from uint64 // the sequence of the first of seen
	seen []seen
}

// foundCopy counts a message that an earlier import has stored. Imports keep the order, so that one has
// stored the messages before it too.
func (t *target) foundCopy(sequence uint64, m *nats.Msg) {
	h := &t.held
	h.same, h.gone, h.unsure = h.same+1, h.gone+h.unsure, 0
	t.noteValue(m.Subject, sequence)
}

// stayUnsure keeps a later copy from vouching for so many of the unsure messages.
func (h *held) stayUnsure(count int) {
	count = min(count, h.unsure)
	h.unsure, h.unknown = h.unsure-count, h.unknown+count
}

// seen is a message of a stream; nil: it has none of that sequence.
type seen struct {
	message *server.StoredMsg
	err     error
}

// has reports whether a stream has or had a message already, or must not get it. In a stream
// that was new to an import, the n-th message that it took has sequence n. So an import that
// was cut short goes on where it stopped, and a stream with anything else in it stays as it is.
func (i *importer) has(t *target, line *Line, m *nats.Msg) (bool, error) {
	if t.held.unsure > 0 && len(t.record.Unsure) > 0 {
		t.held.stayUnsure(t.record.Unsure[lineID(line)])
	}
	if i.choice.Add {
		return i.hasForAdd(t, line, m)
	}
	if !t.begun {
		if began, ok := t.record.Starts[lineID(line)]; ok && began.Last < t.held.last {
			t.begun, t.held.position = true, max(began.Last, t.held.position)
		}
	}
	if listed, err := i.findListed(t, line, m); listed || err != nil {
		return listed, err
	}
	if t.begun && (t.record.Skipped[line.Sequence] || t.record.complete && t.held.position < t.held.last) {
		t.lose("the stream has stored later messages without them; append them with --add")
		return true, nil
	}
	if t.held.position++; t.held.position > t.held.last {
		if t.begun || t.held.same > 0 || t.held.unsure == 0 {
			return false, nil
		}
		t.lose(otherMessages) // nothing shows that the removed messages were these
		return true, nil
	}
	switch stored, err := i.look(t, t.held.position); {
	case err != nil:
		return false, err
	case stored == nil && t.hasValues(): // a bucket removes values all the time, so a later copy proves nothing
		t.lose("cannot determine whether an earlier import had stored these values; import them with --add")
	case stored == nil:
		t.held.unsure++
	case t.matches(stored, m):
		t.foundCopy(stored.Sequence, m)
	default:
		t.absent = otherMessages
		t.lose(t.absent)
	}
	return true, nil
}

// look returns a message that the stream had when the import came to it, and asks for those
// behind it, which come next.
func (i *importer) look(t *target, sequence uint64) (*server.StoredMsg, error) {
	h := &t.held
	if sequence < h.from || sequence >= h.from+uint64(len(h.seen)) {
		h.from, h.seen = sequence, make([]seen, min(lookStep, h.end-sequence+1))
		var asked sync.WaitGroup
		for n := range h.seen {
			asked.Go(func() {
				h.seen[n].message, h.seen[n].err = i.get(t.name, server.JSApiMsgGetRequest{Seq: sequence + uint64(n)})
			})
		}
		asked.Wait()
	}
	found := h.seen[sequence-h.from]
	return found.message, found.err
}

// get returns a message of a stream, or nil if it has no such message.
func (i *importer) get(stream string, request server.JSApiMsgGetRequest) (*server.StoredMsg, error) {
	body, err := json.Marshal(request)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(i.ctx, importPatience)
	defer cancel()
	answer, err := i.nc.RequestWithContext(ctx, "$JS.API.STREAM.MSG.GET."+stream, body)
	if err != nil {
		return nil, err
	}
	var found server.JSApiMsgGetResponse
	if err := json.Unmarshal(answer.Data, &found); err != nil {
		return nil, err
	}
	if found.Error != nil && found.Error.ErrCode != uint16(server.JSNoMessageFoundErr) {
		return nil, found.Error
	}
	return found.Message, nil
}

// matches reports whether a message was stored when this one was published.
func (t *target) matches(stored *server.StoredMsg, m *nats.Msg) bool {
	if !hasSameBody(stored, m) {
		return false
	}
	if t.config.AllowMsgCounter {
		return true // the total is the same, its increment need not be
	}
	var fields nats.Header
	if len(stored.Header) > 0 {
		fields, _ = decodeHeader(stored.Header)
	}
	delete(fields, header.Ack) // release 0.7 has stored it
	exported := maps.Clone(m.Header)
	for _, name := range expiryFields {
		delete(fields, name)
		delete(exported, name)
	}
	return maps.EqualFunc(fields, exported, slices.Equal[[]string])
}

func hasSameBody(stored *server.StoredMsg, m *nats.Msg) bool {
	subject := string([]rune(m.Subject)) // the stream sends its subjects in JSON, which is UTF-8
	return stored.Subject == subject && bytes.Equal(stored.Data, m.Data)
}

// compared names the messages that an earlier import may or may not have stored.
func (t *target) compared() {
	if h := &t.held; len(h.copies.present) > 0 { // clients have written too, so the removed messages may be theirs
		h.unsure, h.gone = h.unsure+h.gone, 0
	}
	if t.held.unsure += t.held.unknown; t.held.unsure > 0 {
		t.missing += t.held.unsure
		if !t.begun && t.held.same == 0 {
			t.why = cmp.Or(t.why, "the stream has none of them but has had messages; if those were different messages, delete the stream first, or append these with --add")
		}
		t.why = cmp.Or(t.why, "as many messages were removed from the stream: cannot determine whether an earlier import had stored these; "+
			"to append the whole export again, delete the bucket "+recordBucket+", and import this stream with --purged")
	}
}
