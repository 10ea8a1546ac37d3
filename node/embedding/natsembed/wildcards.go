package natsembed

import (
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/mqtt/natsmap"
	"holdfast/node/config"
)

// warnOfWildcardsInRights warns of wildcards in MQTT's spelling. It must precede addUsers, because package config judges those users.
// It names a subject once, because many users can share their permissions.
func (in *included) warnOfWildcardsInRights(cfg *config.Config) {
	var subjects []string
	add := func(p *server.Permissions) {
		if p == nil {
			return
		}
		for _, right := range []*server.SubjectPermission{p.Publish, p.Subscribe} {
			if right != nil {
				subjects = append(subjects, right.Allow...) // completeDenials translates the denials
			}
		}
	}
	for _, u := range in.options.Users {
		add(u.Permissions)
	}
	for _, u := range in.options.Nkeys {
		add(u.Permissions)
	}
	slices.Sort(subjects)
	for _, entry := range slices.Compact(subjects) {
		subject, _, _ := strings.Cut(entry, " ") // a queue group may follow
		if mistake, isFound := natsmap.MistakeInRight(subject); isFound {
			cfg.Warn("nats.include", "the permissions in %s: %v", cfg.NATS.Include, mistake)
		}
	}
}
