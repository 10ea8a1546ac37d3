package impact

import (
	"slices"
	"strings"

	"holdfast/internal/forecast"
)

// harmsOfOpening stops an edit that admits everybody to data that logins have protected.
func (c *comparison) harmsOfOpening() []forecast.Harm {
	had := c.Logins
	had.HadUsers = had.HadUsers || c.applied.Entrances.Guard.HasUsers
	if harms := CheckLogins(c.member, had, c.started, c.next); harms != nil {
		return harms
	}
	_, wasOpen := c.applied.Entrances.Logins[""]
	_, isOpen := c.next.Entrances.Logins[""]
	if wasOpen || !isOpen || len(c.applied.MosquittoFiles) == 0 || len(c.next.MosquittoFiles) > 0 {
		return nil
	}
	const text = "without mqtt.include, NATS and HTTP admit everybody, also to the messages that its ACL protects; add a user first"
	return []forecast.Harm{c.harm(forecast.CutsOffClients, text)}
}

// CheckLogins returns the harms of files that lack the logins which a member has had.
func CheckLogins(member string, had forecast.Logins, started, next *Proposal) (harms []forecast.Harm) {
	if had.HadUsers {
		harms = checkLastUser(member, started, next)
	}
	const text = "%s: the users of mqtt.include are gone at port %d, so a reload would admit everybody there, and a start would " +
		"refuse anonymous clients; restore password_file and `allow_anonymous false`"
	for _, port := range had.Listeners.OpenedBy(next.Entrances.Guard.Listeners) {
		harms = append(harms, forecast.NewHarm(forecast.CutsOffClients, text, member, port))
	}
	return harms
}

// checkLastUser is for a member that has had users. The ports of its start count too, because they stay open until a restart.
func checkLastUser(member string, started, next *Proposal) []forecast.Harm {
	ports := slices.Concat(started.Entrances.Guard.Ports, next.Entrances.Guard.Ports)
	if !next.Entrances.Guard.LacksUsers || len(ports) == 0 {
		return nil
	}
	slices.Sort(ports)
	const text = "%s: the last user is gone, so a reload would admit everybody at %s, and a start would admit nobody; add a user"
	return []forecast.Harm{forecast.NewHarm(forecast.CutsOffClients, text, member, strings.Join(slices.Compact(ports), " and "))}
}

// Opens reports whether a proposal takes the last user away from ports beyond loopback.
func (j *Judge) Opens(next *Proposal) bool { return checkLastUser(j.member, j.started, next) != nil }
