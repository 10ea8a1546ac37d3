package natsembed

import (
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/forecast"
	"holdfast/internal/mosquitto/access"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/node/config"
)

// Misspellings returns the other protocol's wildcards in a checked configuration and in the files that it names.
func Misspellings(cfg *config.Config) ([]forecast.Misspelling, error) {
	in, _, err := parseFor(cfg, false)
	if err != nil {
		return nil, err
	}
	all := append(cfg.Misspellings(), misspelledAllowances(in.options)...)
	if parsed := cfg.Mosquitto(); parsed != nil {
		rules, problems := access.LoadACLs(parsed)
		if len(problems) > 0 {
			return nil, problems[0]
		}
		all = append(all, rules.Misspellings()...)
	}
	return all, nil
}

// misspelledAllowances names no user, because many can share their permissions. A denial in MQTT's spelling is translated, so it works.
func misspelledAllowances(opts *server.Options) (all []forecast.Misspelling) {
	var entries []string
	add := func(p *server.Permissions) {
		if p != nil && p.Publish != nil {
			entries = append(entries, p.Publish.Allow...)
		}
		if p != nil && p.Subscribe != nil {
			entries = append(entries, p.Subscribe.Allow...)
		}
	}
	for _, u := range opts.Users {
		add(u.Permissions)
	}
	for _, u := range opts.Nkeys {
		add(u.Permissions)
	}
	slices.Sort(entries)
	for _, entry := range slices.Compact(entries) {
		subject, _, _ := strings.Cut(entry, " ") // a queue group may follow
		if mistake, isFound := natsmap.MistakeInRight(subject); isFound {
			all = append(all, forecast.Misspelling{Owner: "the permissions in nats.include", Written: subject, Advice: mistake.String()})
		}
	}
	return all
}
