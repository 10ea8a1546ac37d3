package differential

import (
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
)

// A script that expects no message does not wait for a silence, which a slow machine would also produce. It causes a
// marker: a later message that takes the same way. Once the marker is there, it calls [ear.hearNoMore].

// hearNoMore writes down the messages that have arrived and were not heard.
func (e *ear) hearNoMore() {
	for _, m := range e.arrived() {
		e.session.told = append(e.session.told, telling{"unexpected", delivered(m)})
	}
}

// arrived takes the messages that the client has already received.
func (e *ear) arrived() (all []*nats.Msg) {
	for {
		m, err := e.sub.NextMsg(0)
		if errors.Is(err, nats.ErrTimeout) {
			return all
		}
		if errors.Is(err, nats.ErrNoResponders) { // the client has taken a status 503 for an error
			m, err = &nats.Msg{Subject: e.sub.Subject, Header: nats.Header{"Status": {"503"}}}, nil
		}
		e.session.must(err)
		all = append(all, m)
	}
}

// apiThatJetStreamIgnores is [session.api] for a request to which only Holdfast responds.
func (s *session) apiThatJetStreamIgnores(subject string, body any) {
	if s.side.settler == nil {
		s.api(subject, body)
		return
	}
	subject, payload := "$JS.API."+subject, s.encode(body)
	responses := s.listen(nats.NewInbox())
	s.must(s.nc.PublishRequest(subject, responses.sub.Subject, payload))
	s.awaitLaterAdvisory()
	s.note(describe(subject, payload, nil), "no response")
	responses.hearNoMore()
}

// awaitMarker waits for one message, and does not write it down.
func (e *ear) awaitMarker() {
	if _, err := e.sub.NextMsg(answerLimit); err != nil {
		e.session.fail("no marker on %s: %v", e.sub.Subject, err)
	}
}

// newMarkerName returns a name that none of the session's streams has had.
func (s *session) newMarkerName() string { return fmt.Sprint(s.name, "_MARKER", len(s.made)) }

func (s *session) createMarkerStream(name string) {
	s.request("$JS.API.STREAM.CREATE."+name, s.encode(object{"name": name}), nil)
}

// awaitLaterAdvisory returns when the advisory of a new stream has arrived.
func (s *session) awaitLaterAdvisory() {
	name := s.newMarkerName()
	created := s.listen("$JS.EVENT.ADVISORY.STREAM.CREATED." + name)
	s.createMarkerStream(name)
	created.awaitMarker()
}

// awaitLaterBackup returns when a new backup has given up waiting for its receiver.
func (s *session) awaitLaterBackup() {
	name := s.newMarkerName()
	s.createMarkerStream(name)
	ended := s.listen("$JS.EVENT.ADVISORY.STREAM.SNAPSHOT_COMPLETE." + name)
	s.request("$JS.API.STREAM.SNAPSHOT."+name, s.encode(object{"deliver_subject": "nobody"}), nil)
	ended.awaitMarker()
}

// awaitLaterPull returns when the consumer has responded to a new pull request, with a status or with a message.
func (s *session) awaitLaterPull(changes ...object) {
	s.pull(with(append(changes, object{"batch": 1, "expires": millisecond})...)).awaitMarker()
}

// awaitLaterPush returns when a new push consumer has noticed its subscriber.
func (s *session) awaitLaterPush() {
	to := "marker." + s.name
	s.createMarkerConsumer(object{"deliver_subject": to})
	s.listen(to).awaitMarker()
}

// awaitLaterInactivity returns when a new consumer was deleted because nobody used it for that long.
func (s *session) awaitLaterInactivity(threshold time.Duration) {
	deleted := s.listen("$JS.EVENT.ADVISORY.CONSUMER.DELETED." + s.name + ".MARKER")
	s.createMarkerConsumer(object{"inactive_threshold": threshold})
	deleted.awaitMarker()
}

func (s *session) createMarkerConsumer(change object) {
	config := s.consumer(change, object{"durable_name": "MARKER"})
	s.request(fmt.Sprintf("$JS.API.CONSUMER.CREATE.%s.MARKER", s.name), s.encode(object{"stream_name": s.name, "config": config}), nil)
}
