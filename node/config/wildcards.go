package config

import (
	"fmt"
	"slices"

	"holdfast/internal/forecast"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/node/serving/definition"
)

func (r *definitionReader) warnOfWildcards(d *definition.Written, mistakes []definition.Mistake) {
	for _, m := range mistakes {
		r.warn(join(d.Path, m.Key), "%s: %v", definition.Title(d.ObjectName), m)
	}
}

// Misspellings returns the other protocol's wildcards in the definitions, in the rights of the users and in the filters of the
// bridges. It is for the node's own packages.
func (c *Config) Misspellings() (all []forecast.Misspelling) {
	for _, d := range c.definitions {
		all = append(all, d.Misspellings()...)
	}
	for _, u := range c.Users {
		for _, subject := range slices.Concat(u.Publish, u.Subscribe) {
			if mistake, isFound := natsmap.MistakeInRight(subject); isFound {
				all = append(all, forecast.Misspelling{Owner: "user " + u.Name, Written: subject, Advice: mistake.String()})
			}
		}
	}
	for _, b := range c.Bridges() {
		for _, mistake := range b.Mistakes {
			all = append(all, forecast.Misspelling{Owner: fmt.Sprintf("bridge %q", b.Name), Written: mistake.Written, Advice: mistake.String()})
		}
	}
	return all
}
