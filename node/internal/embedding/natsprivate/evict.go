package natsprivate

import (
	"reflect"
	"slices"

	"github.com/nats-io/nats-server/v2/server"
)

// EvictFromGroup makes the subscriptions in a queue group ineffective that clients and accepted leaf nodes of this server
// have made, and returns their number. It looks at those to a subject, or at all if the subject is "". The connections
// stay open, and can still unsubscribe.
func EvictFromGroup(a *server.Account, subject, queue string) (evicted int) {
	list := sublistOf(a)
	if list == nil {
		return 0
	}
	var candidates []reflect.Value
	if subject == "" {
		all := reflect.New(reflect.TypeOf(list.All).In(0).Elem())
		reflect.ValueOf(list.All).Call([]reflect.Value{all})
		candidates = append(candidates, all.Elem())
	} else {
		for _, group := range open(list.Match(subject), "qsubs").Seq2() {
			candidates = append(candidates, group)
		}
	}
	for _, subs := range candidates {
		for _, sub := range subs.Seq2() {
			if string(open(sub, "queue").Bytes()) != queue {
				continue
			}
			client := open(sub, "client")
			if client.Interface().(interface{ Kind() int }).Kind() != server.CLIENT && !isAcceptedLeaf(client) {
				continue
			}
			// It fails if the subscription has ended, or another goroutine has just evicted it.
			failure := reflect.ValueOf(list.Remove).Call([]reflect.Value{sub})[0]
			if failure.IsNil() {
				evicted++
			}
		}
	}
	return evicted
}

// DenyGroup forbids some users to join a queue group, until the next reload. It also applies to their present clients in an
// account. Logins has the user names and the nkeys. The public way is a reload, which disturbs all clients.
func DenyGroup(s *server.Server, a *server.Account, queue string, logins []string) {
	denial := "> " + queue
	lacks := func(p *server.Permissions) bool {
		return p != nil && p.Subscribe != nil && !slices.Contains(p.Subscribe.Deny, denial)
	}
	withDenial := func(p server.Permissions) *server.Permissions {
		p.Subscribe = &server.SubjectPermission{Allow: p.Subscribe.Allow, Deny: append(slices.Clip(p.Subscribe.Deny), denial)}
		return &p
	}
	changed := map[string]any{} // each is a *server.User or a *server.NkeyUser
	unlock := lock(s)
	users, nkeys := *field[map[string]*server.User](s, "users"), *field[map[string]*server.NkeyUser](s, "nkeys")
	for _, login := range logins {
		if u := nkeys[login]; u != nil && lacks(u.Permissions) {
			next := *u
			next.Permissions = withDenial(*u.Permissions)
			nkeys[login], changed[login] = &next, &next
		}
		if u := users[login]; u != nil && lacks(u.Permissions) {
			next := *u
			next.Permissions = withDenial(*u.Permissions)
			users[login], changed[login] = &next, &next
		}
	}
	unlock()
	registerAgain(a, changed)
}

// registerAgain gives the clients of an account the present permissions of their users, as a reload does.
func registerAgain(a *server.Account, users map[string]any) {
	unlock := readLock(a)
	clients := slices.Collect(open(a, "clients").Seq())
	unlock()
	for _, client := range clients {
		c := client.Interface().(interface {
			server.ClientAuthentication
			RegisterNkeyUser(*server.NkeyUser) error
		})
		if c.Kind() != server.CLIENT {
			continue
		}
		name, nkey := Sender{client.UnsafePointer()}.Login()
		if u, found := users[nkey].(*server.NkeyUser); found {
			_ = c.RegisterNkeyUser(u) // it closes the connection if it fails
		} else if u, found := users[name].(*server.User); found && nkey == "" {
			c.RegisterUser(u)
		}
	}
}
