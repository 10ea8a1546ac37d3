package httpapi

import (
	"fmt"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/internal/consumerfilter"
	natsheader "holdfast/internal/header"
	"holdfast/internal/reserved"
	"holdfast/node/httpapi/logins"
	"holdfast/node/machine"
)

// searchedCopies is how many of a subject's newest messages are searched for an earlier copy of a dead letter.
const searchedCopies = 256

// destination is where the original of a dead letter was stored.
type destination struct{ stream, subject string }

// resender stores the dead letters of one request in their first streams again.
//
// Each copy has a message ID that follows from its letter, so the stream drops a second copy within its duplicate window.
// An outage may outlast that window, so the resender also looks for the first copy.
type resender struct {
	stream string
	copies map[destination]map[string]bool // the message IDs among the newest messages
}

// send succeeds only if the letter's consumer can get a copy. That consumer must exist before and after the copy is
// stored, because an interest stream acknowledges a message that no consumer wants, and drops it.
func (s resender) send(r *request, letter *message) error {
	to := destination{letter.Headers.Get(letterPrefix + "Stream"), letter.Headers.Get(letterPrefix + "Subject")}
	consumer := letter.Headers.Get(letterPrefix + "Consumer")
	if !isName(to.stream) || !isName(consumer) || checkFilter(to.subject) != nil {
		return failf(http.StatusConflict, "its headers name no stream, consumer and subject to send it to")
	}
	created, err := checkReceiver(r, to, consumer)
	if err != nil {
		return r.api.explain(err, false)
	}
	id := fmt.Sprintf("%s%s:%d:%d", natsheader.ResentIDPrefix, s.stream, letter.Seq, letter.Time.UnixNano())
	if created.After(letter.Time) { // a copy for an earlier consumer of that name does not count
		id += fmt.Sprint(":", created.UnixNano())
	}
	if s.copies[to] == nil {
		s.copies[to], err = newestIDs(r, to)
		if err != nil {
			return err
		}
	}
	if s.copies[to][id] {
		return nil
	}
	m := copyOf(letter, to, id)
	if err := protectNewerValue(r, to, letter, m); err != nil {
		return r.api.explain(err, false)
	}
	err = storeCopy(r, to, m)
	if hasCode(err, server.JSStreamWrongLastSequenceErrF, server.JSStreamWrongLastSequenceConstantErr) {
		return failf(http.StatusConflict, "stream %q has a newer message on %q, which the letter would replace; "+
			"discard the letter, or publish its data yourself", to.stream, to.subject)
	}
	if err != nil {
		return err
	}
	createdNow, err := checkReceiver(r, to, consumer)
	if err == nil && !createdNow.Equal(created) {
		return failf(http.StatusConflict, "consumer %q was recreated meanwhile; send the letter again", consumer)
	}
	return err
}

// checkReceiver returns an error unless a consumer exists and wants the subject. It returns when the consumer was created.
func checkReceiver(r *request, to destination, consumer string) (created time.Time, err error) {
	var info server.ConsumerInfo
	err = r.tryIfAllowed(consumerInfoSubject(to.stream, consumer), func(r *request) error {
		return r.ask(consumerInfoSubject(to.stream, consumer), nil, &info)
	})
	if forbidden(err) { // sending a letter again needs no permission for its consumer
		info, err = inspect(r, func(a *machine.Account) (local server.ConsumerInfo) {
			if c := a.Consumer(to.stream, consumer); c != nil {
				local.Created, local.Config = c.Created(), c.Config()
			}
			return local
		})
	}
	if err != nil && !invisible(err) {
		return created, err
	}
	if info.Config == nil {
		return created, failf(http.StatusConflict, "stream %q has no consumer %q to get it; create that consumer first", to.stream, consumer)
	}
	filters := consumerfilter.Of(info.Config)
	covers := func(filter string) bool { return server.SubjectMatchesFilter(to.subject, filter) }
	if len(filters) > 0 && !slices.ContainsFunc(filters, covers) {
		return created, failf(http.StatusConflict, "consumer %q no longer gets the subject %q; widen its filter first", consumer, to.subject)
	}
	return info.Created, nil
}

func copyOf(letter *message, to destination, id string) *nats.Msg {
	m := &nats.Msg{Subject: to.subject, Header: nats.Header{}, Data: letter.Data}
	for name, values := range letter.Headers {
		if !strings.HasPrefix(name, letterPrefix) || name == letterPrefix+"Msg-Id" {
			m.Header[name] = values
		}
	}
	m.Header.Del(natsheader.Ack) // a letter of an earlier release may have it
	m.Header.Set(jetstream.MsgIDHeader, id)
	// After a transform, or in a copy of another stream, the stored subject may belong to a different stream.
	m.Header.Set(jetstream.ExpectedStreamHeader, to.stream)
	return m
}

// latest is the last message of a subject, in a stream where the next message replaces it.
type latest struct {
	seq           uint64 // 0 without a message
	streamCreated time.Time
}

// keepsValues reports whether a subject's last message is all that counts in a stream.
func keepsValues(config *server.StreamConfig) bool {
	return config.MaxMsgsPer == 1 || strings.HasPrefix(config.Name, bucketPrefix) || strings.HasPrefix(config.Name, objectsPrefix)
}

// latestAt returns nil if a further message replaces nothing at the destination.
func latestAt(r *request, to destination) (found *latest, err error) {
	err = r.tryIfAllowed(streamInfoSubject(to.stream), func(r *request) error {
		info, err := streamInfo(r, to.stream)
		if err != nil || !keepsValues(&info.Config) {
			return err
		}
		found = &latest{streamCreated: info.Created}
		return r.tryIfAllowed(messageGetSubject(to.stream), func(r *request) error {
			m, err := fetch(r, to.stream, server.JSApiMsgGetRequest{LastFor: to.subject})
			if m != nil {
				found.seq = m.Seq
			}
			return err
		})
	})
	if !forbidden(err) {
		return found, err
	}
	return inspect(r, func(a *machine.Account) *latest { // sending a letter again needs no permission to read its stream
		s := a.Stream(to.stream)
		if s == nil || !keepsValues(s.Config()) {
			return nil
		}
		stored, _ := s.LastOfLiteral(to.subject)
		return &latest{stored.Seq, s.Created()}
	})
}

// protectNewerValue lets the stream refuse the copy m if that would replace a later message than the letter's original.
func protectNewerValue(r *request, to destination, letter *message, m *nats.Msg) error {
	last, err := latestAt(r, to)
	if err != nil || last == nil {
		return err
	}
	original, _ := strconv.ParseUint(letter.Headers.Get(letterPrefix+"Sequence"), 10, 64)
	// All messages of a recreated stream are newer than the original.
	if last.streamCreated.After(letter.Time) {
		original = 0
	}
	expected := last.seq
	if last.seq > original {
		// That message may be the copy of an earlier attempt. The stream looks for its ID before it refuses.
		expected = noRevision
	}
	m.Header.Set(jetstream.ExpectedLastSubjSeqHeader, strconv.FormatUint(expected, 10))
	return nil
}

// storeCopy stores a message at its destination, under exactly that subject. If the user lacks the permission for the request
// that does so, it publishes the message where that has the same result.
func storeCopy(r *request, to destination, m *nats.Msg) error {
	if err := checkPublishable(to.subject); err != nil {
		return err
	}
	if !r.Permissions().MayPublish(to.subject) {
		return logins.Forbidden(to.subject)
	}
	subject := reserved.ResendPrefix + to.stream + "." + to.subject
	err := r.tryIfAllowed(subject, func(r *request) error {
		_, err := publishMessage(r, &nats.Msg{Subject: subject, Header: m.Header, Data: m.Data})
		return err
	})
	if !forbidden(err) {
		return err
	}
	keeps, err := inspect(r, func(a *machine.Account) bool { return keepsSubject(a, to) })
	if err != nil {
		return r.api.explain(err, false)
	}
	if !keeps {
		return failf(http.StatusConflict, "a publish would not reach stream %q under the subject %q; allow this user to publish to %q",
			to.stream, to.subject, subject)
	}
	_, err = store(r, m)
	return err
}

// keepsSubject reports whether a publish is stored in the destination's stream, and under its subject.
func keepsSubject(a *machine.Account, to destination) bool {
	s := a.Match([]byte(to.subject))
	if s == nil || s.Name() != to.stream {
		return false
	}
	config := s.Config().SubjectTransform
	if config == nil {
		return true
	}
	transform, err := server.NewSubjectTransform(config.Source, config.Destination)
	if err != nil || transform == nil {
		return true
	}
	stored, err := transform.Match(to.subject)
	return err != nil || stored == to.subject
}

// newestIDs returns the message IDs of the newest messages at a destination. It finds none that the caller may not read.
func newestIDs(r *request, to destination) (map[string]bool, error) {
	ids := map[string]bool{}
	err := r.tryIfAllowed(messageGetSubject(to.stream), func(r *request) error {
		visited, read := 0, 0
		w := &walk{request: r, stream: to.stream, filter: to.subject, visit: func(m *message) bool {
			ids[m.Headers.Get(jetstream.MsgIDHeader)] = true
			visited, read = visited+1, read+m.Size
			return visited < searchedCopies && read < maxReadBytes
		}}
		return w.backward(1, math.MaxInt64)
	})
	if invisible(err) {
		return ids, nil
	}
	return ids, err
}
