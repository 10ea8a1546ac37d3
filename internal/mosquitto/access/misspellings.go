package access

import (
	"fmt"
	"maps"
	"slices"

	"holdfast/internal/forecast"
	"holdfast/internal/mqtt/natsmap"
)

// Misspellings returns the wildcards of NATS in the ACLs. It repeats those of an ACL that several listeners share.
func (r *Rules) Misspellings() (all []forecast.Misspelling) {
	add := func(owner string, rules []rule) {
		for _, rule := range rules {
			if mistake, isFound := natsmap.MistakeInFilter(rule.filter); isFound {
				all = append(all, forecast.Misspelling{Owner: owner, Written: rule.filter, Advice: mistake.String()})
			}
		}
	}
	for _, l := range r.Listeners {
		if l.acl == nil {
			continue
		}
		for _, user := range slices.Sorted(maps.Keys(l.acl.byUser)) {
			owner := fmt.Sprintf("the ACL of user %q", user)
			if user == "" {
				owner = "the ACL of anonymous clients"
			}
			add(owner, l.acl.byUser[user])
		}
		add("a pattern of the ACL", l.acl.patterns)
	}
	return all
}
