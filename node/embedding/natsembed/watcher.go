package natsembed

import (
	"maps"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/embedding/internal/permit"
	"holdfast/node/member"
	"holdfast/node/nats/natsprivate"
)

const (
	// watchInterval is how often the accounts are compared. The server announces no expiry, no deletion and no
	// update of the memory resolver.
	watchInterval = 200 * time.Millisecond
	// With many accounts, the pause is watchShare times as long as a comparison, up to maxWatchInterval.
	watchShare       = 50
	maxWatchInterval = 5 * time.Second
	// pushDelay bounds how long the response to a push waits until the account is served. The wait holds up
	// the connection or the route that has brought the JWT.
	pushDelay = 500 * time.Millisecond
)

// watcher makes the keeper follow the JWTs of a server in operator mode.
type watcher struct {
	keeper *keeper
	srv    *server.Server // set before the server starts

	// The keeper's lock guards these fields.
	followed map[string]loadedAccount // that the plan was made of; nil: follow again
	failure  string                   // the last error that was logged
}

// start follows the accounts that the resolver has, and from then on every change.
func (w *watcher) start(in *included) {
	if directory := directoryOf(in.options.AccountResolver); directory != nil {
		natsprivate.WatchDirectory(directory, w.applyPush)
	}
	if err := loadAccounts(w.srv, in.jwts); err != nil {
		w.keeper.links.logger.Warn("the operator's resolver has JWTs that are not valid; their accounts are not served", "error", err)
	}
	w.sync()
	go w.keeper.links.repeat(func() time.Duration { return min(max(watchShare*w.sync(), watchInterval), maxWatchInterval) })
	asker := &lookups{watcher: w, pauses: map[string]lookupPause{}}
	go w.keeper.links.repeat(func() time.Duration { asker.run(); return watchInterval })
}

// applyPush applies a JWT that the resolver has stored, and waits until clients of this node reach the
// account's JetStream. The server accepts them as soon as it has the JWT, so the response to a push is the
// only sign that the account is ready. Without a leader it does not wait: a synchronization of the resolver
// brings all JWTs over one route, and would hold that route up for each.
//
// The first node that has an account also waits for the others, because their responses prove nothing. Its
// server passes the push on only after this call. By then they have looked the JWT up, and a server responds at
// once to the push of a JWT that it has stored before.
func (w *watcher) applyPush(name string, apply func()) {
	if account := natsprivate.Loaded(w.srv, name); account != nil {
		defer liftLeafLimit(account)()
	}
	first := w.lacksJWT(name)
	apply()
	deadline, k := time.Now().Add(pushDelay), w.keeper
	within(pushDelay, func() {
		first := first && !k.askMember(func(m *member.Member) bool { some, _ := m.OthersServe(name); return some })
		_, _ = w.srv.LookupAccount(name) // the server logs why it rejects a JWT
		w.sync()
		if k.serves(name) {
			pollUntil(time.Until(deadline), func() bool {
				return k.askMember(func(m *member.Member) bool {
					_, all := m.OthersServe(name)
					return !m.ReachesLeader() || m.ReachesAccount(name) && (all || !first)
				})
			})
		}
	})
}

// within runs do, and waits for it no longer than the timeout.
func within(timeout time.Duration, do func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		do()
	}()
	select {
	case <-done:
	case <-time.After(timeout):
	}
}

// sync follows the server's accounts, if they have changed. It returns how long the comparison took.
func (w *watcher) sync() (compared time.Duration) {
	k := w.keeper
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.srv == nil || k.links.isClosed() {
		return 0
	}
	begin := time.Now()
	loaded := loadedAccounts(w.srv)
	compared = time.Since(begin)
	if w.followed != nil && maps.EqualFunc(w.followed, loaded, func(a, b loadedAccount) bool { return a.accountVersion == b.accountVersion }) {
		return compared
	}
	switch err := w.follow(k.plan.included, loaded); {
	case err == nil:
		w.failure = ""
	case err.Error() != w.failure && !k.links.isClosed():
		w.failure = err.Error()
		k.links.logger.Error("cannot serve JetStream for an account; will retry", "error", err)
	}
	return compared
}

// follow applies the JWTs of these accounts under a configuration. The caller holds the keeper's lock.
func (w *watcher) follow(in *included, loaded map[string]loadedAccount) error {
	for name, a := range loaded {
		if a.accountVersion != w.followed[name].accountVersion {
			natsprivate.Denials(permit.OwnDenials).ApplyTo(a.account)
		}
	}
	w.followed = loaded
	err := w.keeper.follow(in.planOfJWTs(loaded, w.keeper.plan.ways))
	if err != nil {
		w.followed = nil
	}
	return err
}
