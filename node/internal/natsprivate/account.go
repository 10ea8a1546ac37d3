package natsprivate

import (
	"maps"
	"reflect"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"
)

// Accounts returns the server's table of *server.Account by name. Unlike LookupAccount, it also has the
// expired ones, and never asks the resolver.
func Accounts(s *server.Server) *sync.Map { return Field[sync.Map](s, "accounts") }

// Loaded returns an account of that table, or nil.
func Loaded(s *server.Server, name string) *server.Account {
	found, _ := Accounts(s).Load(name)
	account, _ := found.(*server.Account)
	return account
}

// Version changes whenever the server applies a JWT to an account, or the account or an import expires.
type Version struct {
	JWT     string // empty for an account that the server knows only by name
	Expired bool
	updated int64
	invalid int
}

// VersionOf returns the version of an account.
func VersionOf(a *server.Account) Version {
	defer readLock(a)()
	v := Version{JWT: *Field[string](a, "claimJWT"), Expired: a.IsExpired(), updated: Field[time.Time](a, "updated").UnixNano()}
	for _, one := range open(reflect.ValueOf(a), "imports", "streams").Seq2() {
		if open(one, "invalid").Bool() {
			v.invalid++
		}
	}
	return v
}

// JetStreamLimits returns the limits of an account by tier, or nil if it has no JetStream. The tier ""
// applies to all streams.
func JetStreamLimits(a *server.Account) map[string]server.JetStreamAccountLimits {
	defer readLock(a)()
	return maps.Clone(*Field[map[string]server.JetStreamAccountLimits](a, "jsLimits"))
}

// Import is a stream or a service of another account.
type Import struct {
	Exporter string
	// Subject is the name in the exporting account, and Local the name in the importing one. Local
	// refers to wildcards by number if the import reorders them.
	Subject, Local string
	Invalid        bool // the exporter does not grant it any more
}

// Imports returns the imports of an account, in no order.
func Imports(a *server.Account) (streams, services []Import) {
	defer readLock(a)()
	read := func(one reflect.Value, subject, local string) Import {
		return Import{open(one, "acc", "Name").String(), open(one, subject).String(), open(one, local).String(), open(one, "invalid").Bool()}
	}
	for _, one := range open(reflect.ValueOf(a), "imports", "streams").Seq2() {
		found := read(one, "from", "to")
		if transform := open(one, "tr"); !transform.IsNil() {
			found.Local = open(transform, "dest").String()
		}
		streams = append(streams, found)
	}
	for _, list := range open(reflect.ValueOf(a), "imports", "services").Seq2() {
		for _, one := range list.Seq2() {
			services = append(services, read(one, "to", "from"))
		}
	}
	return streams, services
}

// Mappings returns the destinations of an account's mappings by source.
func Mappings(a *server.Account) map[string][]string {
	defer readLock(a)()
	all := map[string][]string{}
	for _, mapping := range open(reflect.ValueOf(a), "mappings").Seq2() {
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

// CopyStreamImports replaces the stream imports of an account by those of another. Each then refers to the
// exporter of that name in the server, whether or not that exporter grants it.
func CopyStreamImports(s *server.Server, to, from *server.Account) {
	unlock := readLock(from)
	originals := open(reflect.ValueOf(from), "imports", "streams")
	copies := reflect.MakeSlice(originals.Type(), 0, originals.Len())
	for _, original := range originals.Seq2() {
		if exporter := Loaded(s, open(original, "acc", "Name").String()); exporter != nil {
			one := reflect.New(original.Type().Elem())
			one.Elem().Set(original.Elem())
			open(one, "acc").Set(reflect.ValueOf(exporter))
			copies = reflect.Append(copies, one)
		}
	}
	unlock()
	defer lock(to)()
	open(reflect.ValueOf(to), "imports", "streams").Set(copies)
}

// RemoveServiceImport removes the import of a service of the exporter under a local subject.
//
//go:linkname RemoveServiceImport github.com/nats-io/nats-server/v2/server.(*Account).removeServiceImport
func RemoveServiceImport(a *server.Account, exporter, local string)

// ApplyJWT updates an account, unless it has that JWT already.
//
//go:linkname ApplyJWT github.com/nats-io/nats-server/v2/server.(*Server).updateAccountWithClaimJWT
func ApplyJWT(s *server.Server, a *server.Account, token string) error

//go:linkname expire github.com/nats-io/nats-server/v2/server.(*Account).expiredTimeout
func expire(a *server.Account)

// Suspend closes the connections of an account, and admits no new ones. The account keeps the
// subscriptions of other servers. Resume or ApplyJWT ends the suspension.
func Suspend(a *server.Account) {
	unlock := lock(a)
	*Field[string](a, "claimJWT") = ""
	unlock()
	expire(a)
}

// Resume makes an account without a JWT usable, after Suspend or after a route has introduced its name.
func Resume(a *server.Account) {
	defer lock(a)()
	*Field[bool](a, "incomplete") = false
	Field[atomic.Bool](a, "expired").Store(false)
}

//go:linkname authenticate github.com/nats-io/nats-server/v2/server.(*Server).processClientOrLeafAuthentication
func authenticate(s *server.Server, connection unsafe.Pointer, opts *server.Options) bool

// Authenticate does what the server does without Options.CustomClientAuthentication. It returns the
// account of the connection, which may be nil.
func Authenticate(s *server.Server, c server.ClientAuthentication, opts *server.Options) (account *server.Account, ok bool) {
	if !authenticate(s, reflect.ValueOf(c).UnsafePointer(), opts) {
		return nil, false
	}
	return c.(interface{ Account() *server.Account }).Account(), true
}

// NameTag returns the name in an account's JWT.
func NameTag(a *server.Account) string {
	defer readLock(a)()
	return *Field[string](a, "nameTag")
}
