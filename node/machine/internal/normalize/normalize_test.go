package normalize

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/validate"
)

// What a request compares with each other is bounded.
func TestConfigurationsAreBounded(t *testing.T) {
	names := func(n int) (names []string) {
		for i := range n {
			names = append(names, fmt.Sprint("s", i))
		}
		return names
	}
	transforms := func(n int) (transforms []server.SubjectTransformConfig) {
		for _, name := range names(n) {
			transforms = append(transforms, server.SubjectTransformConfig{Source: name})
		}
		return transforms
	}
	sources := func(n int) (sources []*server.StreamSource) {
		for _, name := range names(n) {
			sources = append(sources, &server.StreamSource{Name: name})
		}
		return sources
	}
	for what, config := range map[string]func(n int) server.StreamConfig{
		"subjects": func(n int) server.StreamConfig { return server.StreamConfig{Subjects: names(n)} },
		"sources":  func(n int) server.StreamConfig { return server.StreamConfig{Sources: sources(n)} },
		"filters of a source": func(n int) server.StreamConfig {
			return server.StreamConfig{Sources: []*server.StreamSource{{Name: "O", SubjectTransforms: transforms(n)}}}
		},
		"filters of a mirror": func(n int) server.StreamConfig {
			return server.StreamConfig{Mirror: &server.StreamSource{Name: "O", SubjectTransforms: transforms(n)}}
		},
	} {
		for n, want := range map[int]bool{validate.MaxSubjects: true, validate.MaxSubjects + 1: false} {
			c := config(n)
			c.Name = "S"
			if _, err := Stream(&c, Limits{}, false); (err == nil) != want {
				t.Errorf("%d %s: %v", n, what, err)
			}
		}
	}
	longest, rest := strings.Repeat("x", maxSubject), strings.Repeat("y", maxSubjectBytes-maxSubject-1)
	for _, long := range []struct {
		what     string
		subjects []string
		want     bool
	}{
		{"as long as allowed", []string{longest, rest, "z"}, true},
		{"too long together", []string{longest, rest, "zz"}, false},
		{"one too long", []string{longest + "x"}, false},
	} {
		var sources []*server.StreamSource
		for _, filter := range long.subjects {
			sources = append(sources, &server.StreamSource{Name: "O", FilterSubject: filter})
		}
		for what, c := range map[string]server.StreamConfig{"subjects": {Subjects: long.subjects}, "sources": {Sources: sources}} {
			c.Name = "S"
			if _, err := Stream(&c, Limits{}, false); (err == nil) != long.want {
				t.Errorf("%s, %s: %v", what, long.what, err)
			}
		}
		if _, err := Consumer(&server.ConsumerConfig{FilterSubjects: long.subjects}, &server.StreamConfig{Name: "S", Subjects: []string{"s.>"}}, Limits{}, false); (err == nil) != long.want {
			t.Errorf("filters of a consumer, %s: %v", long.what, err)
		}
	}
	for n, want := range map[int]bool{maxDestination: true, maxDestination + 1: false} {
		long := "{{wildcard(1)}}."
		long += strings.Repeat("y", n-len(long))
		for what, c := range map[string]server.StreamConfig{
			"transform":   {SubjectTransform: &server.SubjectTransformConfig{Source: "x.*", Destination: long}},
			"republished": {RePublish: &server.RePublish{Source: "x.*", Destination: long}},
			"source":      {Sources: []*server.StreamSource{{Name: "O", SubjectTransforms: []server.SubjectTransformConfig{{Source: "o.*", Destination: long}}}}},
			"external":    {Sources: []*server.StreamSource{{Name: "O", External: &server.ExternalStream{ApiPrefix: "api", DeliverPrefix: long}}}},
			"consumer":    {Mirror: &server.StreamSource{Name: "O", Consumer: &server.StreamConsumerSource{Name: "c", DeliverSubject: long}}},
		} {
			c.Name = "S"
			if _, err := Stream(&c, Limits{}, false); (err == nil) != want {
				t.Errorf("a destination of %d bytes, %s: %v", n, what, err)
			}
		}
	}
	for n, want := range map[int]bool{validate.MaxSubjects: true, validate.MaxSubjects + 1: false} {
		if _, err := Consumer(&server.ConsumerConfig{FilterSubjects: names(n)}, &server.StreamConfig{Name: "S", Subjects: []string{"s.>"}}, Limits{}, false); (err == nil) != want {
			t.Errorf("%d filters of a consumer: %v", n, err)
		}
	}
}

// Such tokens are literals, although some releases of the NATS server take them for wildcards.
func TestTokensThatBeginLikeAWildcard(t *testing.T) {
	if _, err := Stream(&server.StreamConfig{Name: "S", Subjects: []string{"a.*x.*", "a.b.*"}}, Limits{}, false); err != nil {
		t.Error(err)
	}
	if _, err := Consumer(&server.ConsumerConfig{FilterSubjects: []string{"*x", "b"}}, &server.StreamConfig{Name: "S", Subjects: []string{"s.>"}}, Limits{}, false); err != nil {
		t.Error(err)
	}
}

// A source that leads back to its stream is refused if it takes some of its subjects.
func TestASourceOfItsOwnStream(t *testing.T) {
	for filter, refused := range map[string]bool{"": true, "*.x": true, "s.>": true, "s.2": true, "s.3": false, "t.*": false} {
		_, err := Stream(&server.StreamConfig{
			Name: "S", Subjects: []string{"s.1", "s.2", "u.*.y", "u.x"},
			Sources: []*server.StreamSource{{Name: "S", FilterSubject: "t.1"}, {Name: "S", FilterSubject: filter}},
		}, Limits{}, false)
		if (err != nil) != refused {
			t.Errorf("filter %q: %v", filter, err)
		}
	}
}
