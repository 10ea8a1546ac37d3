package offline

import (
	"slices"
	"strconv"
	"strings"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"holdfast/internal/sites/sitelink"
)

// hasValues reports whether an old message behind a newer one of its subject would falsify a key, a counter or an object.
func (t *target) hasValues() bool {
	return sitelink.IsBucket(t.name) || t.config.MaxMsgsPerSubject == 1 || t.config.AllowMsgCounter
}

// protectsSubjects reports whether an old message must not come behind a newer one of its subject.
func (t *target) protectsSubjects() bool {
	return t.hasValues() || t.adds && t.config.MaxMsgsPerSubject > 0
}

// noteValue records the sequence under which the stream has the export's current message.
func (t *target) noteValue(subject string, sequence uint64) {
	t.guard.protect(sequence)
	if t.protectsSubjects() {
		t.previous[subject] = sequence
	}
}

// mayAppend reports whether a message may come behind those of its subject, and counts it otherwise.
func (i *importer) mayAppend(t *target, line *Line, m *nats.Msg) (bool, error) {
	last, err := i.lastOf(t, m.Subject)
	if err != nil {
		return false, err
	}
	if t.isNewer(last, line) {
		t.skipSuperseded(m)
		return false, nil
	}
	// Clients go on writing while a purge is undone, so the stream must refuse the message if one of them comes first.
	// Other imports do without that header, because it counts against the stream's limits. A counter takes no conditions.
	if t.purged && !t.config.AllowMsgCounter {
		var sequence uint64
		if last != nil {
			sequence = last.Sequence
		}
		m.Header.Set(server.JSExpectedLastSubjSeq, strconv.FormatUint(sequence, 10))
	}
	return true, nil
}

// skipSuperseded counts a message whose subject has a newer one. Only a value is worthless then.
func (t *target) skipSuperseded(m *nats.Msg) {
	bucket, isObjectStore := strings.CutPrefix(t.name, "OBJ_")
	switch {
	case isObjectStore && strings.HasPrefix(m.Subject, "$O."+bucket+".C."):
		t.lose("they are chunks of objects whose later chunks are stored, so those objects cannot be read; " +
			"put the objects again, or import the export into a new object store that accepts all chunks")
	case t.hasValues():
		t.superseded++
	default:
		t.lose("they could push out newer messages of their subjects; remove max_msgs_per_subject, and repeat the import")
	}
}

// lastOf returns the last message of a subject, or nil.
func (i *importer) lastOf(t *target, subject string) (*server.StoredMsg, error) {
	if err := i.settleSubject(t, subject); err != nil {
		return nil, err
	}
	last, err := i.get(t.name, server.JSApiMsgGetRequest{LastFor: subject})
	if last != nil && last.Subject != subject { // a subject that reads like a filter finds others
		return nil, nil
	}
	return last, err
}

// settleSubject waits for the responses if a message of that subject, which may be anySubject, is in flight.
func (i *importer) settleSubject(t *target, subject string) error {
	matches := func(f flight) bool { return f.target == t && (subject == anySubject || f.ack.Msg().Subject == subject) }
	if slices.ContainsFunc(i.flying, matches) {
		return i.settle()
	}
	return nil
}
