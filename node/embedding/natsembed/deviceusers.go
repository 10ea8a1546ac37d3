package natsembed

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/internal/mosquitto/access"
	"holdfast/internal/mosquitto/conf"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/mqtt/topictree"
)

// maxRightsBytes bounds the rules of one subscription. The check at the delivery applies the denials beyond it.
const maxRightsBytes = 4 << 10

// DeviceUsers implements broker.Users. It knows no user of an operator or of an auth callout.
type DeviceUsers struct {
	byLogin map[string]deviceUser
	files   *access.Rules // nil without mqtt.include
	// removed has the users that a reload has taken out of those files.
	removed map[string]bool
}

type deviceUser struct {
	name        string
	allow, deny []string // without those that are only for some queue groups
	isDeleted   bool
}

// DeviceUsers returns the users as of the last reload, or nil before the server's start. Any goroutine may call it.
func (ls *Links) DeviceUsers() *DeviceUsers { return ls.deviceUsers.Load() }

// newDeviceUsers takes the users of the previous configuration, which may be nil.
func newDeviceUsers(in *included, previous *DeviceUsers) *DeviceUsers {
	users, o := &DeviceUsers{byLogin: map[string]deviceUser{}}, in.options
	if in.mosquitto != nil {
		users.followFiles(in.mosquitto.Rules, previous)
	}
	if o.AuthCallout != nil || in.hasOperator() || len(o.Users)+len(o.Nkeys) == 0 { // any name may be valid
		return users
	}
	if previous != nil {
		for login, u := range previous.byLogin {
			users.byLogin[login] = deviceUser{name: u.name, isDeleted: true}
		}
	}
	for _, listed := range o.Users {
		u := deviceUser{name: cmp.Or(in.userNames[listed.Username], listed.Username)}
		if p := listed.Permissions; p != nil && p.Subscribe != nil {
			u.allow = plainSubjects(p.Subscribe.Allow)
			u.deny = plainSubjects(p.Subscribe.Deny)
		}
		users.byLogin[listed.Username] = u
	}
	return users
}

func (users *DeviceUsers) followFiles(files *access.Rules, previous *DeviceUsers) {
	users.files, users.removed = files, map[string]bool{}
	if previous == nil || previous.files == nil {
		return
	}
	for _, user := range slices.AppendSeq(previous.files.RemovedIn(files), maps.Keys(previous.removed)) {
		users.removed[user] = !files.Knows(user)
	}
}

// fileUser returns the name that a login has in the files of mqtt.include.
func (users *DeviceUsers) fileUser(login string) (user string, isOfFiles bool) {
	user, hasPrefix := strings.CutPrefix(login, conf.LoginPrefix)
	return user, hasPrefix && users.files != nil
}

// plainSubjects sorts its result, so that equal rights have one text at all members.
func plainSubjects(permitted []string) []string {
	hasQueue := func(subject string) bool { return strings.ContainsAny(subject, " \t") }
	if slices.IsSorted(permitted) && !slices.ContainsFunc(permitted, hasQueue) { // as those of a [[user]] are
		return permitted
	}
	return slices.DeleteFunc(slices.Sorted(slices.Values(permitted)), hasQueue)
}

// Rights returns the denials within a filter. A filter that is forbidden as a whole gets none, because that may be a mistake.
// Its session keeps the messages, and a finding names it. A user of mqtt.include gets its whole ACL instead.
func (users *DeviceUsers) Rights(login, clientID, pattern string) (rights mqttlog.Rights) {
	if user, isOfFiles := users.fileUser(login); isOfFiles {
		rights = users.files.Rights(user, clientID, pattern)
		if len(rights) > maxRightsBytes {
			return ""
		}
		return rights
	}
	u := users.byLogin[login]
	covers := func(subject string) bool { return server.SubjectMatchesFilter(pattern, subject) }
	if len(u.deny) == 0 || slices.ContainsFunc(u.deny, covers) || (len(u.allow) > 0 && !slices.ContainsFunc(u.allow, covers)) {
		return ""
	}
	isWide := strings.HasPrefix(pattern, "*") || strings.HasPrefix(pattern, ">")
	for _, denied := range u.deny {
		// A leading wildcard reaches none of these. They differ for each user, and would keep the sessions from sharing a list.
		// The result must hold at every level that logs rights.
		isOutOfReach := isWide && natsmap.IsHiddenAt(denied, feature.SharedQueues)
		if !isOutOfReach && topictree.Overlap(denied, pattern) && len(rights)+len(denied) < maxRightsBytes {
			rights = rights.Deny(denied)
		}
	}
	return rights
}

// MayPublish knows only the rights of mqtt.include.
func (users *DeviceUsers) MayPublish(login, clientID, subject string) bool {
	user, isOfFiles := users.fileUser(login)
	return !isOfFiles || users.files.MayPublish(user, clientID, subject)
}

// AreSame reports whether two logins belong to one user.
func (users *DeviceUsers) AreSame(login, other string) bool {
	u, isKnown := users.byLogin[login]
	return isKnown && u.name == users.byLogin[other].name
}

// NameOf returns the user of a login, or "" if it is anonymous.
func (users *DeviceUsers) NameOf(login string) string {
	if login == conf.LoginPrefix {
		return ""
	}
	return cmp.Or(users.byLogin[login].name, login)
}

// IsDeleted reports whether an earlier configuration of this process had the user, and this one has not.
func (users *DeviceUsers) IsDeleted(login string) bool {
	if user, isOfFiles := users.fileUser(login); isOfFiles {
		return users.removed[user]
	}
	return users.byLogin[users.byLogin[login].name].isDeleted
}

// Lacks reports whether this configuration lists all users, and not this one.
func (users *DeviceUsers) Lacks(login string) bool {
	if user, isOfFiles := users.fileUser(login); isOfFiles {
		return !users.files.Knows(user)
	}
	u, isKnown := users.byLogin[login]
	return u.isDeleted || (!isKnown && len(users.byLogin) > 0)
}
