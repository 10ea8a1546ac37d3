package natsprivate

import (
	"cmp"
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
			if kindOf(client) != server.CLIENT && !isAcceptedLeaf(client) {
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

// DenyGroup forbids some users to get messages of some filters in a queue group, until the next reload. It also applies to their present
// clients in an account. Logins has the user names and the nkeys. The public way is a reload, which disturbs all clients.
func DenyGroup(s *server.Server, a *server.Account, queue string, filters, logins []string) {
	lacks := func(p *server.Permissions) bool { return len(missingDenials(p, queue, filters)) > 0 }
	withDenial := func(p server.Permissions) *server.Permissions {
		denials := slices.Concat(p.Subscribe.Deny, missingDenials(&p, queue, filters))
		p.Subscribe = &server.SubjectPermission{Allow: p.Subscribe.Allow, Deny: denials}
		return &p
	}
	changed := map[string]bool{}
	unlock := lock(s)
	users, nkeys := *field[map[string]*server.User](s, "users"), *field[map[string]*server.NkeyUser](s, "nkeys")
	for _, login := range logins {
		if u := nkeys[login]; u != nil && lacks(u.Permissions) {
			next := *u
			next.Permissions = withDenial(*u.Permissions)
			nkeys[login] = &next
			changed[login] = true
		}
		if u := users[login]; u != nil && lacks(u.Permissions) {
			next := *u
			next.Permissions = withDenial(*u.Permissions)
			users[login] = &next
			changed[login] = true
		}
	}
	unlock()

	unlock = readLock(a)
	clients := slices.Collect(open(a, "clients").Seq())
	unlock()
	for _, client := range clients {
		name, nkey := Sender{client.UnsafePointer()}.Login()
		if changed[cmp.Or(nkey, name)] && kindOf(client) == server.CLIENT {
			denyGroupTo(client, queue)
		}
	}
}

// missingDenials leaves out the filters to which a user cannot subscribe anyway.
func missingDenials(p *server.Permissions, queue string, filters []string) (missing []string) {
	if p == nil || p.Subscribe == nil {
		return nil
	}
	for _, filter := range filters {
		overlaps := func(allowed string) bool { return server.SubjectsCollide(allowed, filter) }
		isOpen := len(p.Subscribe.Allow) == 0 || slices.ContainsFunc(p.Subscribe.Allow, overlaps)
		if denial := filter + " " + queue; isOpen && !slices.Contains(p.Subscribe.Deny, denial) {
			missing = append(missing, denial)
		}
	}
	return missing
}

// denyGroupTo refuses a client's new subscriptions in a group. The public RegisterUser would also drop the filter that
// keeps denied subjects from the client's present wildcard subscriptions.
func denyGroupTo(client reflect.Value, queue string) {
	defer lock(client)()
	if open(client, "perms").IsNil() {
		return // a reload has just made its user an administrator
	}
	addDenial(open(client, "perms", "sub"), ">", []byte(queue))
}

func kindOf(client reflect.Value) int { return client.Interface().(interface{ Kind() int }).Kind() }
