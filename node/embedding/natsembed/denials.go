package natsembed

import (
	"maps"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/forecast"
	"holdfast/node/config"
	"holdfast/node/embedding/internal/permit"
)

// completeDenials makes the denials of nats.include deny what their author has in mind. It must precede addUsers and
// addSiteLinks, whose permissions are complete. The users of JWTs and callouts get theirs at the login.
func (in *included) completeDenials() {
	for _, u := range in.options.Users {
		u.Permissions = permit.Complete(u.Permissions)
	}
	for _, u := range in.options.Nkeys {
		u.Permissions = permit.Complete(u.Permissions)
	}
	for _, remote := range in.options.LeafNode.Remotes {
		remote.DenyImports = permit.WithTopics(remote.DenyImports)
		remote.DenyExports = permit.WithTopics(remote.DenyExports)
	}
}

// DenialHarms returns what completeDenials takes from the users of nats.include, for an upgrade from a release without it.
func DenialHarms(cfg *config.Config) (harms []forecast.Harm) {
	in, _, err := parseFor(cfg, false)
	if err != nil {
		return nil // Check reports it
	}
	byUser := map[string]*server.Permissions{}
	for _, u := range in.options.Users {
		byUser[u.Username] = u.Permissions
	}
	for _, u := range in.options.Nkeys {
		byUser[u.Nkey] = u.Permissions
	}
	var restricted []string
	for _, user := range slices.Sorted(maps.Keys(byUser)) {
		p := byUser[user]
		if p == nil {
			continue
		}
		if own, _ := permit.OwnDenials(p); len(own) > 0 {
			restricted = append(restricted, user)
		}
		for _, harm := range slices.Concat(topicHarms(cfg.Name, user, p.Publish), topicHarms(cfg.Name, user, p.Subscribe)) {
			if !slices.ContainsFunc(harms, func(known forecast.Harm) bool { return known.String() == harm.String() }) {
				harms = append(harms, harm)
			}
		}
	}
	if len(restricted) > 0 {
		harms = append(harms, forecast.NewHarm(forecast.Notice, "%s: the users %q lose `holdfast migrate`, tunnels and the other requests of Holdfast itself; "+
			"if one needs them, add their subjects to its allow (see docs/operate/security.md)", cfg.Name, restricted))
	}
	return harms
}

// topicHarms names the denials that are spelled as topics. One that leaves nothing of an allowance needs consent. The permission may be nil.
func topicHarms(member, user string, p *server.SubjectPermission) (harms []forecast.Harm) {
	if p == nil {
		return nil
	}
	for _, written := range p.Deny {
		meant := permit.WithTopics([]string{written})[1:]
		if len(meant) == 0 {
			continue
		}
		const effect = "%s: the denial %q of nats.include now also denies %q"
		isVoided := func(allowed string) bool { return server.SubjectMatchesFilter(allowed, meant[0]) }
		if isVoided(">") || slices.ContainsFunc(p.Allow, isVoided) {
			harm := forecast.NewHarm(forecast.CutsOffClients, effect+", which the user %q is allowed; remove that denial", member, written, meant, user)
			harm.Amount = ", or pass --allow-loss" // a stopped node gets only the line, as a note
			harms = append(harms, harm)
		} else {
			harms = append(harms, forecast.NewHarm(forecast.Notice, effect, member, written, meant))
		}
	}
	return harms
}
