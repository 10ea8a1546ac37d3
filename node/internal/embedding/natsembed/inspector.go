package natsembed

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/embedding/natsprivate"
	"holdfast/node/internal/serving/rights"
)

// refusalPause is the shortest time between two log lines of an inspector.
const refusalPause = 5 * time.Second

// inspector checks the reply subject and the schedule of each message that a restricted user of one account sends. The
// server is already routing the message, so the inspector overwrites a refused subject. A response then goes to a subject
// of underscores, and a stream refuses the schedule as invalid.
type inspector struct {
	account string
	opts    Options

	users    atomic.Pointer[restricted]
	loggedAt atomic.Pointer[time.Time]
	started  bool // the keeper owns it
}

// follow takes the users of a configuration. An account pays for the inspection only once it has a user who needs it.
func (in *inspector) follow(srv *server.Server, users restricted) {
	in.users.Store(&users)
	account := natsprivate.Loaded(srv, in.account)
	for _, u := range users.table {
		if !in.started && account != nil && !u.WritesEverywhere() {
			in.started = true
			natsprivate.Inspect(srv, account, func(from natsprivate.Sender, reply, header []byte) { in.inspect(srv, account, from, reply, header) })
		}
	}
}

func (in *inspector) inspect(srv *server.Server, account *server.Account, from natsprivate.Sender, reply, header []byte) {
	u := in.users.Load().userOf(from.Login())
	if u == nil || u.WritesEverywhere() {
		return
	}
	mayBeStored := func(subject string) bool {
		return isDiverted(account, subject) || in.streamOf(subject) != "" || in.importerStores(srv, subject)
	}
	if err := u.CheckResponse(string(reply), mayBeStored); err != nil {
		in.refuse(reply, '_', err)
	}
	u.CheckSchedule(header, in.streamOf, func(subject []byte, why error) { in.refuse(subject, '.', why) })
}

func (in *inspector) refuse(subject []byte, filler byte, why error) {
	for i := range subject {
		subject[i] = filler
	}
	if last := in.loggedAt.Load(); last == nil || time.Since(*last) >= refusalPause {
		in.loggedAt.Store(new(time.Now()))
		in.opts.Logger.Warn("refused a subject that a message names", "error", why)
	}
}

// isDiverted reports whether a mapping or a service import passes the messages of a subject on. Those can lead anywhere.
func isDiverted(account *server.Account, subject string) bool {
	for source := range natsprivate.Mappings(account) {
		if server.SubjectMatchesFilter(subject, source) {
			return true
		}
	}
	_, services := natsprivate.Imports(account)
	return slices.ContainsFunc(services, func(one natsprivate.Import) bool { return server.SubjectMatchesFilter(subject, one.Local) })
}

// importerStores reports whether an account imports a subject of this account, and has a stream for it. Imports are not transitive.
func (in *inspector) importerStores(srv *server.Server, subject string) bool {
	for _, loaded := range natsprivate.Accounts(srv).Range {
		importer := loaded.(*server.Account)
		streams, _ := natsprivate.Imports(importer)
		for _, one := range streams {
			if one.Invalid || one.Exporter != in.account || !server.SubjectMatchesFilter(subject, one.Subject) {
				continue
			}
			if local, err := importedAs(one, subject); err != nil || in.streamIn(importer.Name, local) != "" {
				return true
			}
		}
	}
	return false
}

// importedAs returns the name that a subject of a stream import has in the importing account.
func importedAs(one natsprivate.Import, subject string) (string, error) {
	if one.Local == one.Subject {
		return subject, nil
	}
	transform, err := server.NewSubjectTransform(one.Subject, one.Local)
	if err != nil {
		return "", err
	}
	return transform.Match(subject)
}

// streamOf implements rights.StreamFinder.
func (in *inspector) streamOf(subject string) string { return in.streamIn(in.account, subject) }

// streamIn returns the name of the stream that stores a subject of an account, or "". It waits for the loop, which never waits for a client.
func (in *inspector) streamIn(account, subject string) (name string) {
	_ = in.opts.OnLoop(func() { // it fails only if the node has stopped
		for _, a := range in.opts.Member().Machine().AccountsWithStreams() { // a lookup by name would create the account
			if a.Name() != machineName(account) {
				continue
			}
			if s := a.Match([]byte(subject)); s != nil {
				name = s.Name()
			}
		}
	})
	return name
}

// userOf returns the restricted user with a login, or nil.
func (r *restricted) userOf(user, nkey string) *rights.User {
	if name, found := r.byNkey[nkey]; found { // first, because a client with an nkey may send any user name
		return r.table[name]
	}
	return r.table[r.byUser[user]]
}
