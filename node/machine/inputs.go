package machine

import (
	"cmp"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/outbox"
	"holdfast/node/machine/internal/wildcard"
)

// SubjectOf returns the subject of a live message, or "".
func (s *Stream) SubjectOf(seq uint64) string {
	id, live := s.messages.Index().SubjectOf(seq)
	if !live {
		return ""
	}
	return s.messages.Subjects().Name(id)
}

// MayTake reports whether the stream's publishers, its subject transform or its origins may bring it a subject. An origin
// outside the account may have any subject that no stream of the account takes from publishers.
func (s *Stream) MayTake(subject string) bool {
	// A transform of all subjects can only add a prefix, so different subjects stay different.
	t := s.config.SubjectTransform
	if t != nil && cmp.Or(t.Source, wildcard.AnyTail) == wildcard.AnyTail && len(s.config.Sources) == 0 {
		return s.account.Match([]byte(subject)) == s
	}
	return s.mayTake(subject, map[*Stream]bool{})
}

func (s *Stream) mayTake(subject string, visited map[*Stream]bool) bool {
	if visited[s] {
		return false
	}
	visited[s] = true
	if s.account.Match([]byte(subject)) == s {
		return true
	}
	if t := s.config.SubjectTransform; t != nil && (passes(t.Source, subject) || mayYield(*t, subject)) {
		return true
	}
	mayCopy := func(source *server.StreamSource) bool { return source != nil && s.mayCopy(source, subject, visited) }
	return mayCopy(s.config.Mirror) || slices.ContainsFunc(s.config.Sources, mayCopy)
}

func (s *Stream) mayCopy(source *server.StreamSource, subject string, visited map[*Stream]bool) bool {
	if len(source.SubjectTransforms) > 0 {
		return slices.ContainsFunc(source.SubjectTransforms, func(t server.SubjectTransformConfig) bool { return mayYield(t, subject) })
	}
	if !passes(source.FilterSubject, subject) {
		return false
	}
	if origin := s.account.Stream(source.Name); origin != nil && source.External == nil {
		return origin.mayTake(subject, visited)
	}
	return s.account.Match([]byte(subject)) == nil
}

// mayYield reports whether a subject can be the result of a transform. One without a destination only filters.
func mayYield(t server.SubjectTransformConfig, subject string) bool {
	return passes(outbox.RepublishedPattern(cmp.Or(t.Destination, t.Source)), subject)
}

func passes(filter, subject string) bool { return filter == "" || wildcard.Covers(filter, subject) }
