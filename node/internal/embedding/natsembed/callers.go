package natsembed

import (
	"maps"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/config"
	"holdfast/node/internal/serving/rights"
)

// restricted has the [[user]] tables without admin of one account.
type restricted struct {
	table rights.Table
	callerNames
}

// callerNames has the names of restricted users by their logins.
type callerNames struct{ byUser, byNkey map[string]string }

func newCallerNames() callerNames { return callerNames{map[string]string{}, map[string]string{}} }

// restrict adds a user of an account.
func (in *included) restrict(account string, u *config.User, enforced *rights.User) {
	if in.restricted == nil {
		in.restricted = map[string]restricted{}
	}
	users, known := in.restricted[account]
	if !known {
		users = restricted{rights.Table{}, newCallerNames()}
		in.restricted[account] = users
	}
	users.table[u.Name] = enforced
	if u.NKey != "" {
		users.byNkey[u.NKey] = u.Name
	} else {
		users.byUser[u.Name] = u.Name
	}
}

// formerUser stands for a restricted user whose login is gone. No table has that name.
const formerUser = "(removed)"

// nameCallers tells the link the restricted users of a configuration, before the server takes it. A removed login stays
// restricted, because the server may still work through what its clients have sent.
func (l *accountLink) nameCallers(srv *server.Server, in *included) {
	next := newCallerNames()
	for user := range l.callers.byUser {
		next.byUser[user] = formerUser
	}
	for nkey := range l.callers.byNkey {
		next.byNkey[nkey] = formerUser
	}
	for _, u := range in.options.Users {
		delete(next.byUser, u.Username)
	}
	for _, u := range in.options.Nkeys {
		delete(next.byNkey, u.Nkey)
	}
	maps.Copy(next.byUser, in.restricted[l.name].byUser)
	maps.Copy(next.byNkey, in.restricted[l.name].byNkey)
	l.callers = next
	l.NameCallers(srv, next.byUser, next.byNkey)
}
