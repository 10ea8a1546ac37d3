package natsprivate

import (
	"reflect"
	"slices"
	"sync"

	"github.com/nats-io/nats-server/v2/server"
)

// Denials returns the subjects that a user is denied beyond the permissions of its JWT or its auth callout. Those may be nil.
type Denials func(issued *server.Permissions) (publish, subscribe []string)

// ApplyTo gives the denials to the present clients of an account again. The server takes them away when it gives those
// clients the default permissions of a new JWT.
func (d Denials) ApplyTo(a *server.Account) {
	unlock := readLock(a)
	clients := slices.Collect(open(a, "clients").Seq())
	unlock()
	for _, c := range clients {
		if kindOf(c) == server.CLIENT { // a leaf connection keeps the permissions of its login
			d.apply(c)
		}
	}
}

// apply may be repeated. The public RegisterUser would drop the denials with which the server protects its callouts.
func (d Denials) apply(c reflect.Value) {
	defer lock(c)()
	user := *field[*server.NkeyUser](c, "user")
	if user == nil || open(c, "perms").IsNil() {
		return
	}
	publish, subscribe := d(user.Permissions)
	for _, subject := range missingIn(open(c, "perms", "pub"), publish) {
		addDenial(open(c, "perms", "pub"), subject, nil)
	}
	field[sync.Map](c, "perms", "pcache").Clear() // it has the verdicts on a connected client's earlier publishes
	filtered := open(c, "darray")                 // the server keeps these from subscriptions with a wildcard
	for _, subject := range missingIn(open(c, "perms", "sub"), subscribe) {
		denial := addDenial(open(c, "perms", "sub"), subject, nil)
		filtered.Set(reflect.Append(filtered, denial))
	}
}

func missingIn(perm reflect.Value, denials []string) []string {
	present := permissionOf(perm).Deny
	return slices.DeleteFunc(denials, func(subject string) bool { return slices.Contains(present, subject) })
}

// addDenial extends one direction of a client's permissions, and returns the server's record. It needs the client's lock.
func addDenial(perm reflect.Value, subject string, queue []byte) reflect.Value {
	denials := field[*server.Sublist](perm, "deny")
	if *denials == nil {
		*denials = server.NewSublistNoCache()
	}
	denial := reflect.New(layout().subscription)
	*field[[]byte](denial, "subject") = []byte(subject)
	*field[[]byte](denial, "queue") = queue
	reflect.ValueOf((*denials).Insert).Call([]reflect.Value{denial}) // it fails only for an invalid subject
	return denial
}

// checkIssued decides on a login, or on a client during a reload, if JWTs or a callout give the permissions.
func (g *PasswordGuard) checkIssued(c reflect.Value, opts *server.Options) bool {
	unlock := readLock(c)
	isReload := *field[*server.NkeyUser](c, "user") != nil
	unlock()
	return g.decide(c, opts, isReload)
}

// reloadIssued reloads a server whose next options have an operator or a callout. The guard stays in place, because a login
// without it would lack the denials. The server then leaves its users as they are, so this replaces them.
func (g *PasswordGuard) reloadIssued(next *server.Options) error {
	before := CurrentOptions(g.server)
	setUsers(g.server, next)
	err := g.server.ReloadOptions(next)
	if err != nil {
		setUsers(g.server, before)
		return err
	}
	g.hashes = nil
	clear(g.verified)
	return nil
}

func setUsers(s *server.Server, from *server.Options) {
	defer lock(s)()
	nkeys, users := buildNkeysAndUsersFromOptions(s, from.Nkeys, from.Users)
	*field[map[string]*server.NkeyUser](s, "nkeys") = nkeys
	*field[map[string]*server.User](s, "users") = users
}
