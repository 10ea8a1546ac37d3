package deadletter

import (
	"fmt"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/consumerfilter"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// maxPlaces bounds the search for a loop. Transforms can yield new subjects without end.
const maxPlaces = 1000

// place is a stream that a dead letter can reach, and the subject under which the stream stores it.
type place struct {
	stream  *machine.Stream
	subject string
}

// trace follows one dead letter through the streams of an account. It cannot see the ways that leave
// the account or pass through a client.
type trace struct {
	account *machine.Account
	takers  map[string][]taker // by the name of their origin
	todo    []place
	before  map[place]place // how each place was reached; the first has the zero place
}

// taker is a mirror or a source of a stream.
type taker struct {
	stream *machine.Stream
	source *server.StreamSource
}

// findLoop returns an error if the dead letters of a consumer of s can come back to that consumer.
func findLoop(s *machine.Stream, config *server.ConsumerConfig) error {
	t := trace{account: s.Account(), takers: takersOf(s.Account()), before: map[place]place{}}
	subject := config.Metadata[machine.DeadLetterKey]
	t.publish(place{}, subject)
	for ; len(t.todo) > 0; t.todo = t.todo[1:] {
		switch at := t.todo[0]; {
		case at.stream == s && covers(consumerfilter.Of(config), at.subject):
			return fmt.Errorf("the subject %q forms a loop: dead letters would come back to this consumer through %s; choose another subject or filter", subject, t.path(at))
		case len(t.before) > maxPlaces:
			return fmt.Errorf("the subject %q may form a loop: dead letters would be copied more than %d times; choose another subject", subject, maxPlaces)
		default:
			t.follow(at)
		}
	}
	return nil
}

func takersOf(account *machine.Account) map[string][]taker {
	takers := map[string][]taker{}
	add := func(s *machine.Stream, source *server.StreamSource) {
		if source != nil && source.External == nil {
			takers[source.Name] = append(takers[source.Name], taker{s, source})
		}
	}
	for _, s := range account.Streams() {
		add(s, s.Config().Mirror)
		for _, source := range s.Config().Sources {
			add(s, source)
		}
	}
	return takers
}

// follow adds the places that a message can reach from a place in one step.
func (t *trace) follow(at place) {
	if r := at.stream.Config().RePublish; r != nil {
		if subject, ok := wire.MapSubject(wire.NewTransform(r.Source, r.Destination), at.subject); ok {
			t.publish(at, subject)
		}
	}
	for _, taker := range t.takers[at.stream.Name()] {
		if subject, ok := sourced(taker.source, at.subject); ok {
			t.store(at, taker.stream, subject)
		}
	}
	for _, c := range at.stream.Consumers() {
		letters, relay := c.DeadLetters().Subject, c.RelaysInto()
		if letters == "" && relay == nil || !covers(consumerfilter.Of(c.Config()), at.subject) {
			continue
		}
		if checkSubject(letters) == nil {
			t.publish(at, letters)
		}
		t.store(at, relay, at.subject) // a delivery keeps its subject
	}
}

func (t *trace) publish(from place, subject string) {
	t.store(from, t.account.Match([]byte(subject)), subject)
}

// store adds the place at which a stream stores a subject. The stream may be nil.
func (t *trace) store(from place, s *machine.Stream, subject string) {
	if s == nil {
		return
	}
	if input := s.Config().SubjectTransform; input != nil {
		if changed, ok := wire.MapSubject(wire.NewTransform(input.Source, input.Destination), subject); ok {
			subject = changed
		}
	}
	to := place{s, subject}
	if _, seen := t.before[to]; !seen {
		t.before[to], t.todo = from, append(t.todo, to)
	}
}

// path names the first streams on the way to a place.
func (t *trace) path(to place) string {
	const shown = 8
	var names []string
	for at := to; at.stream != nil; at = t.before[at] {
		names = append(names, fmt.Sprintf("%q", at.stream.Name()))
	}
	slices.Reverse(names)
	if len(names) > shown {
		names = append(names[:shown], "and others")
	}
	return strings.Join(names, ", ")
}

// sourced returns the subject that a message has after a source's transforms, and whether the source
// takes the message.
func sourced(source *server.StreamSource, subject string) (string, bool) {
	if len(source.SubjectTransforms) == 0 {
		return subject, covers([]string{source.FilterSubject}, subject)
	}
	taken := false
	for _, t := range source.SubjectTransforms {
		if changed, ok := wire.MapSubject(wire.NewTransform(t.Source, t.Destination), subject); ok {
			return changed, true
		}
		taken = taken || covers([]string{t.Source}, subject)
	}
	return subject, taken
}

// covers reports whether a subject passes the filters. No filter, or an empty filter, passes all.
func covers(filters []string, subject string) bool {
	return len(filters) == 0 || slices.ContainsFunc(filters, func(filter string) bool {
		return filter == "" || server.SubjectMatchesFilter(subject, filter)
	})
}
