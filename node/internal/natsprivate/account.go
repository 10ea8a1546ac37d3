package natsprivate

import (
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/nats-io/nats-server/v2/server"
)

// Accounts returns the server's table of *server.Account by name. Unlike LookupAccount, it also has the
// expired ones, and never asks the resolver.
func Accounts(s *server.Server) *sync.Map { return field[sync.Map](s, "accounts") }

// Loaded returns an account of that table, or nil.
func Loaded(s *server.Server, name string) *server.Account {
	found, _ := Accounts(s).Load(name)
	account, _ := found.(*server.Account)
	return account
}

// Suspend gives an account the state of one that only a route has named. It has no JWT and admits no new
// connections, but keeps the subscriptions of other servers. The next LookupAccount asks the resolver for a
// JWT, which ends the suspension. So does Resume.
func Suspend(a *server.Account) {
	defer lock(a)()
	*field[string](a, "claimJWT") = ""
	*field[bool](a, "incomplete") = true
	field[atomic.Bool](a, "expired").Store(true)
}

// Resume makes an account without a JWT usable, after Suspend or after a route has introduced its name.
func Resume(a *server.Account) {
	defer lock(a)()
	*field[bool](a, "incomplete") = false
	field[atomic.Bool](a, "expired").Store(false)
}

// Mappings returns the destinations of an account's mappings by source.
func Mappings(a *server.Account) map[string][]string {
	defer readLock(a)()
	all := map[string][]string{}
	for _, mapping := range open(a, "mappings").Seq2() {
		source := open(mapping, "src").String()
		add := func(destinations reflect.Value) {
			for _, to := range destinations.Seq2() {
				all[source] = append(all[source], open(to, "tr", "dest").String())
			}
		}
		add(open(mapping, "dests"))
		for _, destinations := range open(mapping, "cdests").Seq2() {
			add(destinations)
		}
	}
	return all
}

// copyMappings gives an account that no server uses the mappings of another.
func copyMappings(to, from *server.Account) {
	defer readLock(from)()
	mappings := open(from, "mappings")
	open(to, "mappings").Set(reflect.AppendSlice(reflect.Zero(mappings.Type()), mappings))
}

// Silence keeps the server's own handlers in its system account from getting requests on these subjects, or
// lets them again. A mapping could divert the requests too, but the server would check permissions against
// its destination.
func Silence(system *server.Account, subjects []string, silent bool) {
	var closed int32
	if silent {
		closed = 1
	}
	for _, sub := range ownHandlers(system, subjects) {
		atomic.StoreInt32(field[int32](sub, "closed"), closed)
	}
}

// KeepAnswering lets a silenced handler still get the requests whose reply subject has a prefix. The caller calls
// it once for a running server. The server reads a callback without a lock, so this adds a second subscription.
func KeepAnswering(system *server.Account, subject, replyPrefix string) {
	const replyArgument = 4
	for _, sub := range ownHandlers(system, []string{subject}) {
		second, handler := reflect.New(sub.Type().Elem()), open(sub, "icb")
		open(second, "client").Set(open(sub, "client"))
		open(second, "subject").Set(open(sub, "subject"))
		open(second, "icb").Set(reflect.MakeFunc(handler.Type(), func(args []reflect.Value) []reflect.Value {
			if atomic.LoadInt32(field[int32](sub, "closed")) == 1 && strings.HasPrefix(args[replyArgument].String(), replyPrefix) {
				handler.Call(args)
			}
			return nil
		}))
		unlock := readLock(system)
		list := *field[*server.Sublist](system, "sl")
		unlock()
		reflect.ValueOf(list.Insert).Call([]reflect.Value{second}) // it fails only for an invalid subject
	}
}

// ownHandlers returns the server's subscriptions to these subjects in its system account.
func ownHandlers(system *server.Account, subjects []string) (subs []reflect.Value) {
	var clients []server.ClientAuthentication
	unlock := readLock(system)
	for c := range open(system, "clients").Seq2() {
		clients = append(clients, c.Interface().(server.ClientAuthentication))
	}
	unlock() // Kind locks the client, and the server locks a client before its account
	for _, c := range clients {
		if c.Kind() != server.SYSTEM {
			continue
		}
		unlock := readLock(c)
		for _, sub := range open(c, "subs").Seq2() {
			own := string(open(sub, "subject").Bytes())
			if slices.ContainsFunc(subjects, func(filter string) bool { return server.SubjectMatchesFilter(own, filter) }) {
				subs = append(subs, sub)
			}
		}
		unlock()
	}
	return subs
}
