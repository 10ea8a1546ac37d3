package machine

import (
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/units"
	"holdfast/node/machine/internal/validate"
	"holdfast/node/machine/internal/wildcard"
)

// These keys in a stream's metadata make the status report its silent subjects. Apply never reads them, so they need no level.
const (
	ExpectEveryKey  = "holdfast.expect_every"  // the longest pause between two messages of a subject
	ExpectExceptKey = "holdfast.expect_except" // filters for the subjects that may pause for longer
)

const (
	shortestExpectedPeriod = time.Second
	// maxPeriodBytes keeps a long number from occupying the loop.
	maxPeriodBytes = 100
)

// Expectation says how often the subjects of a stream should get a message.
type Expectation struct {
	Every      time.Duration
	IsExcepted func(subject string) bool
}

// ExpectationOf reads a stream's configuration. It returns false if the stream expects nothing. A sealed stream does not, and
// neither does one whose keys NormalizeStream refuses, because earlier releases took any text.
func ExpectationOf(config *server.StreamConfig) (Expectation, bool) {
	every, refusal := expectedPeriod(config)
	if refusal != nil || every == 0 || config.Sealed {
		return Expectation{}, false
	}
	e := Expectation{Every: every, IsExcepted: func(string) bool { return false }}
	if filters := strings.Fields(config.Metadata[ExpectExceptKey]); len(filters) > 0 {
		e.IsExcepted, _ = wildcard.Covering(filters)
	}
	return e, true
}

func checkExpectation(config *server.StreamConfig) *server.ApiError {
	_, refusal := expectedPeriod(config)
	return refusal
}

// expectedPeriod returns 0 without the key. It refuses the settings that remove or replace a subject's last message before
// the subject can count as silent.
func expectedPeriod(config *server.StreamConfig) (time.Duration, *server.ApiError) {
	refuse := func(format string, args ...any) (time.Duration, *server.ApiError) {
		return 0, validate.InvalidStream("metadata "+ExpectEveryKey+": "+format, args...)
	}
	text, isSet := config.Metadata[ExpectEveryKey]
	if !isSet && config.Metadata[ExpectExceptKey] != "" {
		return refuse("it is missing, so %s has no effect; set both, or neither", ExpectExceptKey)
	}
	if !isSet {
		return 0, nil
	}
	if len(text) > maxPeriodBytes {
		return refuse(`it is longer than %d bytes; write a duration such as "5m"`, maxPeriodBytes)
	}
	every, err := units.ParseDuration(strings.TrimSpace(text))
	switch {
	case err != nil || every < shortestExpectedPeriod:
		return refuse(`%q is no duration of at least 1s; write one such as "30s", "5m" or "1d"`, text)
	case config.Retention != server.LimitsPolicy:
		return refuse("it needs the retention limits, because an ack would remove the last message of a subject; set it on a stream with that retention")
	case config.SubjectDeleteMarkerTTL > 0:
		return refuse("a delete marker would count as a message of a silent subject; remove subject_delete_marker_ttl, or this key")
	case config.MaxAge > 0 && config.MaxAge <= every:
		return refuse("max_age would remove the last message of a subject before it counts as silent; make max_age longer than %s", strings.TrimSpace(text))
	}
	return every, checkSubjectList(config, ExpectExceptKey, "readings.*.alarm readings.freezer9.>")
}

// LastTime is the time of a subject's last message, in nanoseconds.
type LastTime struct {
	Subject string
	LogTime int64
	Date    int64
}

// LastTimeOf returns false if the stream has no message of exactly that subject.
func (s *Stream) LastTimeOf(subject string) (LastTime, bool) {
	id, exists := s.messages.Subjects().ID(subject)
	if !exists {
		return LastTime{}, false
	}
	return s.lastTime(id), true
}

// Displaced returns the time of the newest message that max_msgs or max_bytes has removed, without its subject. It is the zero
// value until this member applies such a removal, so it may differ between members.
func (s *Stream) Displaced() LastTime {
	if s.displaced == 0 {
		return LastTime{}
	}
	return LastTime{LogTime: s.displaced, Date: s.messages.Date(s.displaced)}
}

func (s *Stream) lastTime(id uint32) LastTime {
	at := s.messages.LogTime(s.messages.LastOfSubject(id))
	return LastTime{s.messages.Subjects().Name(id), at, s.messages.Date(at)}
}

// AppendLastTimes inspects the next most places of the table of subjects, from a place on. It appends the subjects whose last
// message is not later than a time of the log. It returns the next place, or 0 at the end. A subject keeps its place while it
// has messages, so the state may change between two calls.
func (s *Stream) AppendLastTimes(to []LastTime, cutoff int64, from, most int) (_ []LastTime, next int) {
	subjects := s.messages.Subjects()
	for place := from; place < subjects.IDs(); place++ {
		if place == from+most {
			return to, place
		}
		if subjects.Count(uint32(place)) == 0 {
			continue
		}
		if last := s.lastTime(uint32(place)); last.LogTime <= cutoff {
			to = append(to, last)
		}
	}
	return to, 0
}
