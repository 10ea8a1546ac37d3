package config

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/sites/sitelink"
)

// A filter that is spelled as in MQTT, or that matches no subject of its stream, copies nothing. A file only gets a warning
// for it, so that its node still starts. The invitation of a new site is refused.

// CheckFilters returns an error for each such filter. hub is nil if it runs nats-server, so that its streams are unknown.
func (s *Site) CheckFilters(hub *Config) error {
	var all []error
	for _, link := range s.Copies() {
		for _, subject := range link.Filter {
			if mistake, isFound := natsmap.MistakeInSubject(subject); isFound {
				all = append(all, fmt.Errorf("the filter of stream %q: %v", link.Stream, mistake))
			}
		}
		if hub != nil && link.Direction == sitelink.ToSite {
			all = append(all, hub.unmatchedFilters(s.Account, link)...)
		}
	}
	return errors.Join(all...)
}

// unmatchedFilters checks a copy of a stream of this file. It leaves out the misspelled filters, which have better advice.
func (c *Config) unmatchedFilters(account string, link sitelink.Copy) (all []error) {
	if len(link.Filter) == 0 {
		return nil
	}
	stored := c.StoredSubjects(account, link.Stream)
	for _, filter := range link.Filter {
		_, isMisspelled := natsmap.MistakeInSubject(filter)
		matches := slices.ContainsFunc(stored, func(subject string) bool { return server.SubjectsCollide(subject, filter) })
		if len(stored) > 0 && !matches && !isMisspelled {
			all = append(all, fmt.Errorf("the filter of stream %q: %q matches none of its subjects %q; correct one of them", link.Stream, filter, stored))
		}
	}
	return all
}

// sameAccount compares the accounts of two tables. An empty account is valid only if there is one, so it matches any.
func sameAccount(a, b string) bool { return a == b || a == "" || b == "" }

// DeclaredStream returns the definition of a stream, or nil.
func (c *Config) DeclaredStream(account, name string) *server.StreamConfig {
	for _, d := range c.definitions {
		if d.Stream == name && d.Consumer == "" && sameAccount(d.Account, account) {
			stream := &server.StreamConfig{}
			_ = json.Unmarshal([]byte(d.Config), stream) // the text was made of such a value
			return stream
		}
	}
	return nil
}

// StoredSubjects returns the subjects of a declared stream. It returns nil if the stream may have others too.
func (c *Config) StoredSubjects(account, name string) []string {
	switch stream := c.DeclaredStream(account, name); {
	case stream == nil || stream.Mirror != nil || len(stream.Sources) > 0 || stream.SubjectTransform != nil:
		return nil
	case len(stream.Subjects) == 0:
		return []string{name}
	default:
		return stream.Subjects
	}
}
