package natsembed

import (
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
			natsprivate.Inspect(srv, account, in.inspect)
		}
	}
}

func (in *inspector) inspect(from natsprivate.Sender, reply, header []byte) {
	u := in.users.Load().userOf(from.Login())
	if u == nil || u.WritesEverywhere() {
		return
	}
	if err := u.CheckResponse(string(reply), in.streamOf); err != nil {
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

// streamOf implements rights.StreamFinder. It waits for the loop, which never waits for a client.
func (in *inspector) streamOf(subject string) (name string) {
	_ = in.opts.OnLoop(func() { // it fails only if the node has stopped
		if s := in.opts.Member().Machine().Account(machineName(in.account)).Match([]byte(subject)); s != nil {
			name = s.Name()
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
