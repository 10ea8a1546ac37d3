package logins

import (
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"
)

// Permissions predict what the server will refuse, so that a list need not try each of its items. They grant nothing:
// the permissions of a user whom the configuration does not list allow everything.
type Permissions struct{ publish, subscribe *server.SubjectPermission }

// MayPublish reports whether the user may publish to a literal subject.
func (p Permissions) MayPublish(subject string) bool { return allows(p.publish, subject) }

// MayReceive reports whether a plain subscription of the user may get a message with that subject.
func (p Permissions) MayReceive(subject string) bool { return allows(p.subscribe, subject) }

// Publish returns the lists behind MayPublish, for a check in the console.
func (p Permissions) Publish() (allow, deny []string) { return listsOf(p.publish) }

// Subscribe returns the lists behind MayReceive, for a check at another member.
func (p Permissions) Subscribe() (allow, deny []string) { return listsOf(p.subscribe) }

func listsOf(permission *server.SubjectPermission) (allow, deny []string) {
	if permission == nil {
		return nil, nil
	}
	return permission.Allow, permission.Deny
}

func allows(permission *server.SubjectPermission, subject string) bool {
	if permission == nil {
		return true
	}
	matches := func(filter string) bool { return server.SubjectMatchesFilter(subject, filter) }
	allowed := len(permission.Allow) == 0 || slices.ContainsFunc(permission.Allow, matches)
	return allowed && !slices.ContainsFunc(permission.Deny, matches)
}

// mayReceive reports whether a user may subscribe to the inboxes that nats.go makes from a prefix.
func mayReceive(permissions *server.Permissions, prefix string) bool {
	return permissions == nil || allows(permissions.Subscribe, prefix+".connection.request")
}

// inboxPrefix chooses where a user gets responses: in the private inboxes of a [[user]], else in the usual ones, else
// below another prefix that begins with _ and that the user may subscribe to.
func inboxPrefix(user string, permissions *server.Permissions, listed bool) string {
	const usual = "_INBOX"
	if !listed {
		return usual
	}
	candidates := []string{"_REPLY." + user, usual}
	if permissions != nil && permissions.Subscribe != nil {
		for _, filter := range permissions.Subscribe.Allow {
			prefix, open := strings.CutSuffix(filter, ".>")
			if open && strings.HasPrefix(prefix, "_") {
				candidates = append(candidates, prefix)
			}
		}
	}
	for _, prefix := range candidates {
		literal := server.IsValidSubject(prefix) && !strings.ContainsAny(prefix, "*> \t\r\n")
		if literal && mayReceive(permissions, prefix) {
			return prefix
		}
	}
	return usual
}
