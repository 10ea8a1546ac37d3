package definition

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/forecast"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/node/machine"
)

// Mistake is a subject or a filter with a wildcard in MQTT's spelling.
type Mistake struct {
	natsmap.Mistake
	Key string // its path in the definition, such as sources[0].filter_subject
}

func mistakesIn(key string, find func(string) (natsmap.Mistake, bool), subjects ...string) (all []Mistake) {
	for _, subject := range subjects {
		if mistake, isFound := find(subject); isFound {
			all = append(all, Mistake{mistake, key})
		}
	}
	return all
}

// MistakesOfStream returns those in the subjects and in all filters of a stream.
func MistakesOfStream(c *server.StreamConfig) []Mistake {
	all := mistakesIn("subjects", natsmap.MistakeInStream, c.Subjects...)
	addFilter := func(key, filter string) { all = append(all, mistakesIn(key, natsmap.MistakeInSubject, filter)...) }
	addSource := func(key string, source *server.StreamSource) {
		if source == nil {
			return
		}
		addFilter(key+".filter_subject", source.FilterSubject)
		for _, transform := range source.SubjectTransforms {
			addFilter(key+".subject_transforms", transform.Source)
		}
	}
	for i, source := range c.Sources {
		addSource(fmt.Sprintf("sources[%d]", i), source)
	}
	addSource("mirror", c.Mirror)
	if c.SubjectTransform != nil {
		addFilter("subject_transform.src", c.SubjectTransform.Source)
	}
	if c.RePublish != nil {
		addFilter("republish.src", c.RePublish.Source)
	}
	return all
}

// MistakesOfConsumer returns those in the filters of a consumer.
func MistakesOfConsumer(c *server.ConsumerConfig) []Mistake {
	return append(mistakesIn("filter_subject", natsmap.MistakeInSubject, c.FilterSubject),
		mistakesIn("filter_subjects", natsmap.MistakeInSubject, c.FilterSubjects...)...)
}

// Misspellings returns the mistakes of a definition. They name no account, because a file may leave that out.
func (d *Definition) Misspellings() (all []forecast.Misspelling) {
	var mistakes []Mistake
	if d.Consumer == "" {
		mistakes = MistakesOfStream(decoded[server.StreamConfig](d))
	} else {
		mistakes = MistakesOfConsumer(decoded[server.ConsumerConfig](d))
	}
	for _, m := range mistakes {
		all = append(all, forecast.Misspelling{Stream: d.Stream, Consumer: d.Consumer, Owner: d.ShortTitle(), Written: m.Written, Advice: m.String()})
	}
	return all
}

func decoded[C any](d *Definition) *C {
	config := new(C)
	_ = json.Unmarshal([]byte(d.Config), config) // Plan reports the error
	return config
}

// StoredMisspellings returns those of some misspellings that the stream or the consumer has already, in any account.
func StoredMisspellings(m *machine.Machine, among []forecast.Misspelling) (stored []forecast.Misspelling) {
	for _, account := range m.AccountsWithStreams() {
		for _, wanted := range among {
			var mistakes []Mistake
			switch config := Stored(m, machine.ObjectName{Account: account.Name(), Stream: wanted.Stream, Consumer: wanted.Consumer}).(type) {
			case *server.StreamConfig:
				mistakes = MistakesOfStream(config)
			case *server.ConsumerConfig:
				mistakes = MistakesOfConsumer(config)
			}
			if slices.ContainsFunc(mistakes, func(m Mistake) bool { return m.Written == wanted.Written }) {
				stored = append(stored, wanted)
			}
		}
	}
	return stored
}
