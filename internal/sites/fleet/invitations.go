package fleet

import (
	"slices"

	"holdfast/internal/sites/hubtrust"
	"holdfast/internal/sites/sitelink"
)

// OutdatedInvitation is the kind of problem of an invited site that lacks the authorities of its hub. While the hub
// replaces its authority, a site also has it unless its last reports prove the contrary.
const OutdatedInvitation = "outdated_invitation"

// SetAuthorities gives the table the authorities that the invited sites should trust.
func (t *Table) SetAuthorities(authorities sitelink.Authorities) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.authorities = authorities
}

// judgeInvitation takes the reports that count for an invited site. A member that is down does not count, because the
// tunnel reaches it through the others once it is back.
func (s *Site) judgeInvitation(current []*entry, wanted sitelink.Authorities) {
	for _, e := range current {
		if reason := wanted.Outdated(e.report.Authorities); reason != "" {
			s.add(Warning, OutdatedInvitation, "%s: %s; copy invitations/%s.toml to the site's hub.toml, and deploy the site", e.member, reason, s.Name)
			return
		}
	}
	switch {
	case !wanted.Changing():
	case len(current) == 0:
		s.add(Warning, OutdatedInvitation, "no report shows that it has the hub's new authority; start the site with invitations/%s.toml", s.Name)
	case slices.ContainsFunc(current, func(e *entry) bool { return len(e.report.Authorities) == 0 }):
		s.add(Warning, OutdatedInvitation, "a release before 0.7 does not report whether it has the hub's new authority; upgrade the site, and give it invitations/%s.toml", s.Name)
	}
}

// CutOffBy says why a member of the site may be unable to connect after a change of its hub, or returns "".
func (s *Site) CutOffBy(change hubtrust.Change) string {
	if len(s.Trusts) == 0 {
		return change.CutsOff(hubtrust.Trust{})
	}
	for _, trust := range s.Trusts {
		if reason := change.CutsOff(trust); reason != "" {
			return reason
		}
	}
	return ""
}
