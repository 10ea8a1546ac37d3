package access

import (
	"slices"
	"strings"

	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/mqtt/topictree"
)

// NarrowedUsers returns the users of the password files to whom a pattern grants a topic that a denial for a prefix of their name
// takes away. Release 1.1 had no such denials. It ignores a user's own lines. The names are in no order, and may repeat.
func (r *Rules) NarrowedUsers() (users []string) {
	for _, l := range r.Listeners {
		for user := range l.users {
			if l.acl != nil && strings.Contains(user, "/") && l.acl.narrows(user) {
				users = append(users, user)
			}
		}
	}
	return users
}

func (a *acl) narrows(user string) bool {
	const clientID = "%c" // the files do not have it
	filled := a.fillPatterns(user, clientID)
	for _, denial := range filled {
		isOfWholeName := func(pattern rule) bool {
			return pattern.grants == 0 && strings.ReplaceAll(pattern.filter, "%u", user) == denial.filter
		}
		if denial.grants != 0 || slices.ContainsFunc(a.patterns, isOfWholeName) {
			continue
		}
		if slices.ContainsFunc(filled, func(r rule) bool { return r.grants != 0 && overlap(r.filter, denial.filter) }) {
			return true
		}
	}
	return false
}

func overlap(filterA, filterB string) bool {
	a, errA := natsmap.ParseFilter(filterA)
	b, errB := natsmap.ParseFilter(filterB)
	return errA == nil && errB == nil && topictree.Overlap(a.Pattern, b.Pattern)
}
