package natsembed

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nkeys"

	"holdfast/node/internal/natsprivate"
	"holdfast/node/member"
)

const (
	// watchInterval is how often the accounts are compared. The server announces neither an expiry nor an
	// update of the memory resolver.
	watchInterval = 200 * time.Millisecond
	// pushDelay bounds how long the response to a push waits for the node to apply it. The wait holds up
	// the connection or the route that has brought the JWT.
	pushDelay = 250 * time.Millisecond
	// connectDelay bounds how long the first client of a new account waits for its JetStream. Clients give
	// up a connect after two seconds.
	connectDelay = time.Second
	// maxLookupPause bounds the pause between two lookups of an account that no server has.
	maxLookupPause = time.Minute
)

// watcher makes the keeper follow the JWTs of a server in operator mode.
type watcher struct {
	keeper *keeper
	srv    *server.Server // set before the server starts
	done   <-chan struct{}

	reloading atomic.Bool // the server authenticates its clients again
	admitted  sync.Map    // by account: the JWT for which a client has waited

	// The keeper's lock guards these fields.
	versions map[string]natsprivate.Version // that the plan was made of; nil: follow again
	failure  string                         // the last error that was logged
}

// start follows the accounts that the resolver has, and from then on every change.
func (w *watcher) start(in *included) {
	if directory := directoryOf(in.options.AccountResolver); directory != nil {
		natsprivate.WatchDirectory(directory, func(name string) {
			within(pushDelay, func() {
				_, _ = w.srv.LookupAccount(name) // the server logs why it rejects a JWT
				w.sync()
			})
		}, func(string) { go w.sync() })
	}
	if err := loadAccounts(w.srv, in.jwts); err != nil {
		w.keeper.links.logger.Warn("the operator's resolver has JWTs that are not valid; their accounts are not served", "error", err)
	}
	w.sync()
	go w.every(w.sync)
	go w.every((&lookups{watcher: w, pauses: map[string]lookupPause{}}).run)
}

func (w *watcher) every(do func()) {
	ticker := time.NewTicker(watchInterval)
	defer ticker.Stop()
	for {
		select {
		case <-w.done:
			return
		case <-ticker.C:
			do()
		}
	}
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

// sync follows the server's accounts, if they have changed.
func (w *watcher) sync() {
	k := w.keeper
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.srv == nil || k.links.isClosed() || w.versions != nil && maps.Equal(w.versions, accountVersions(w.srv)) {
		return
	}
	switch err := w.follow(k.plan.included); {
	case err == nil:
		w.failure = ""
	case err.Error() != w.failure && !k.links.isClosed():
		w.failure = err.Error()
		k.links.logger.Error("cannot serve JetStream for an account; will retry", "error", err)
	}
}

// follow applies the present JWTs under a configuration. The caller holds the keeper's lock.
func (w *watcher) follow(in *included) error {
	w.versions = accountVersions(w.srv) // first, so that the next call sees what changes meanwhile
	err := w.keeper.follow(in.planOfJWTs(w.srv, w.keeper.plan.ways))
	if err != nil {
		w.versions = nil
	}
	return err
}

// Check implements server.Authentication. The server alone decides whether the client may connect. But
// it accepts the users of an account as soon as it has the JWT, and the members need a moment longer to
// serve its JetStream. So the first clients of a new or changed account wait for that.
func (w *watcher) Check(c server.ClientAuthentication) bool {
	opts := natsprivate.CurrentOptions(w.srv)
	account, ok := natsprivate.Authenticate(w.srv, c, opts)
	if account == nil || account.Name == opts.SystemAccount || w.reloading.Load() {
		return ok
	}
	token := natsprivate.VersionOf(account).JWT
	if known, _ := w.admitted.Load(account.Name); known != token {
		deadline := time.Now().Add(connectDelay)
		within(connectDelay, func() {
			if w.sync(); len(natsprivate.JetStreamLimits(account)) > 0 && !w.keeper.links.included.disabled {
				pollUntil(time.Until(deadline), func() bool {
					return w.keeper.askMember(func(m *member.Member) bool { return m.ReachesAccount(account.Name) })
				})
			}
		})
		w.admitted.Store(account.Name, token)
	}
	return ok
}

// lookups asks the resolver for the accounts that have streams, or that another member serves. A node that
// was wiped, or was down during a push, would otherwise wait for the resolver's next synchronization.
type lookups struct {
	*watcher
	pauses map[string]lookupPause
}

type lookupPause struct {
	length time.Duration
	until  time.Time
}

func (ls *lookups) run() {
	var missing []string
	if ls.keeper.opts.OnLoop(func() { missing = ls.keeper.opts.Member().MissingAccounts() }) != nil {
		return
	}
	var asked sync.WaitGroup
	pauses := map[string]lookupPause{}
	for _, name := range missing {
		account := natsprivate.Loaded(ls.srv, name)
		if account != nil && natsprivate.VersionOf(account).JWT != "" || !nkeys.IsValidPublicAccountKey(name) {
			continue // it is expired or deleted, has no JetStream, or dates from before the operator
		}
		pause := ls.pauses[name]
		if time.Now().After(pause.until) {
			pause.length = min(max(2*pause.length, watchInterval), maxLookupPause)
			pause.until = time.Now().Add(pause.length)
			asked.Go(func() { _, _ = ls.srv.LookupAccount(name) }) // sync notices a success
		}
		pauses[name] = pause
	}
	ls.pauses = pauses
	asked.Wait()
}
