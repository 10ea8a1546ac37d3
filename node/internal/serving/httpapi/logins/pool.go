package logins

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

// Errors of Pool.Login.
var (
	ErrNoLogin    = errors.New("this node needs the name and password of a NATS user")
	ErrWrongLogin = errors.New("the name or the password is wrong")
	ErrThrottled  = errors.New("too many failed logins from this address; try again in a minute")
	ErrBusy       = errors.New("too many users are logging in or logged in; try again")
	// ErrForbidden is also wrapped by the error of a Call that lacks a permission.
	ErrForbidden = errors.New("permission denied")
)

const (
	maxSessions = 256
	// maxWaiting bounds the logins that wait for their turn.
	maxWaiting  = 64
	idleTimeout = 5 * time.Minute
	// restFactor times the duration of a failed login passes before the next login.
	restFactor = 3
)

// Server is the NATS server, as of its last reload.
type Server interface {
	InProcessConn() (net.Conn, error)
	// CheckHTTP returns an error while nobody may use a connection within the process.
	CheckHTTP() error
	NeedsLogin() bool
	// Permissions are nil if the user may do everything, or is not listed in the configuration.
	Permissions(user string) (permissions *server.Permissions, listed bool)
	AccountOf(clientID uint64) (string, error)
}

// Credentials are a caller's. A password without a user is a token.
type Credentials struct{ User, Password string }

// key identifies credentials. Looking it up takes no time that tells anything about a password.
type key [sha256.Size]byte

func (c Credentials) key() key { return sha256.Sum256(fmt.Appendf(nil, "%q%q", c.User, c.Password)) }

// entry is a login that waits, or its session.
type entry struct {
	done    chan struct{} // closed once session or err is set
	session *Session
	err     error
	users   int // requests in flight
	used    time.Time
}

// Pool has the sessions of a node. It is safe for concurrent use.
type Pool struct {
	server Server
	logger *slog.Logger
	turn   chan struct{} // holds a value during a login, and during the rest after it
	ctx    context.Context
	cancel context.CancelFunc

	mu       sync.Mutex
	entries  map[key]*entry
	waiting  int // entries without an outcome
	throttle throttle
}

// NewPool returns an empty pool.
func NewPool(logger *slog.Logger) *Pool {
	p := &Pool{logger: logger, turn: make(chan struct{}, 1), entries: map[key]*entry{}}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	return p
}

// Attach gives the pool its server.
func (p *Pool) Attach(srv Server) {
	p.server = srv
	go p.expire()
}

// Close closes all sessions, and lets further logins fail.
func (p *Pool) Close() {
	p.cancel()
	p.closeWhere(func(*entry) bool { return true })
}

// Login returns the session for credentials that came from an address. The caller calls release after its request.
func (p *Pool) Login(ctx context.Context, credentials Credentials, from netip.Addr) (s *Session, release func(), err error) {
	if err := p.server.CheckHTTP(); err != nil {
		return nil, nil, fmt.Errorf("%w: %w", ErrForbidden, err)
	}
	if credentials == (Credentials{}) && p.server.NeedsLogin() {
		return nil, nil, ErrNoLogin
	}
	for range 2 { // the second time with a new session
		e, err := p.acquire(credentials, from)
		if err != nil {
			return nil, nil, err
		}
		release := func() { p.release(e) }
		select {
		case <-e.done:
			err = e.err
		case <-ctx.Done():
			err = ctx.Err()
		}
		if err != nil {
			release()
			return nil, nil, err
		}
		if e.session.alive() {
			return e.session, release, nil
		}
		release()
		p.closeWhere(func(other *entry) bool { return other == e })
	}
	return nil, nil, ErrBusy
}

// acquire finds the entry for credentials, or begins their login.
func (p *Pool) acquire(credentials Credentials, from netip.Addr) (*entry, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	k, attempts := credentials.key(), p.throttle.of(from, time.Now())
	e := p.entries[k]
	if e != nil {
		if attempts.suspect(credentials.User) {
			return nil, ErrThrottled
		}
		e.users++
		return e, nil
	}
	// Every refusal from here on tells the caller that no session has this password, so each counts as a guess.
	if !attempts.add(credentials.User) {
		return nil, ErrThrottled
	}
	if p.waiting == maxWaiting {
		return nil, ErrBusy
	}
	e = &entry{done: make(chan struct{}), users: 1}
	p.entries[k] = e
	p.waiting++
	go func() {
		session, err := p.connectInTurn(credentials)
		p.mu.Lock()
		defer p.mu.Unlock()
		if !errors.Is(err, ErrWrongLogin) {
			attempts.withdraw(credentials.User)
		} else if attempts.fail() {
			p.logger.Warn("too many failed HTTP logins; refusing new logins from this address for up to a minute", "address", from)
		}
		p.settle(k, session, err)
	}()
	return e, nil
}

// connectInTurn logs in while no other login runs.
func (p *Pool) connectInTurn(credentials Credentials) (*Session, error) {
	select {
	case p.turn <- struct{}{}:
	case <-p.ctx.Done():
		return nil, net.ErrClosed
	}
	began, rest := time.Now(), time.Duration(0)
	session, err := connect(p.server, credentials)
	if err != nil {
		rest = restFactor * time.Since(began)
	}
	time.AfterFunc(rest, func() { <-p.turn })
	return session, err
}

// settle gives an entry the outcome of its login. The caller holds the lock.
func (p *Pool) settle(k key, session *Session, err error) {
	e := p.entries[k]
	defer close(e.done)
	p.waiting--
	if err == nil && (p.ctx.Err() != nil || !p.makeSpace()) {
		go session.close()
		err = ErrBusy
	}
	if err != nil {
		e.err = err
		delete(p.entries, k)
		return
	}
	e.session, e.used = session, time.Now()
}

// makeSpace closes the session that has been idle for longest, if the pool has too many. It reports false if all are in
// use. The caller holds the lock.
func (p *Pool) makeSpace() bool {
	if len(p.entries)-p.waiting <= maxSessions {
		return true
	}
	var oldest *entry
	var oldestKey key
	for k, e := range p.entries {
		idle := e.session != nil && e.users == 0
		if idle && (oldest == nil || e.used.Before(oldest.used)) {
			oldest, oldestKey = e, k
		}
	}
	if oldest == nil {
		return false
	}
	delete(p.entries, oldestKey)
	go oldest.session.close()
	return true
}

func (p *Pool) release(e *entry) {
	p.mu.Lock()
	defer p.mu.Unlock()
	e.users--
	e.used = time.Now()
}

// closeWhere removes and closes the selected sessions.
func (p *Pool) closeWhere(selected func(*entry) bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for k, e := range p.entries {
		if e.session != nil && selected(e) {
			delete(p.entries, k)
			go e.session.close() // it may wait for the server
		}
	}
}

// expire closes idle sessions until the pool is closed.
func (p *Pool) expire() {
	ticker := time.NewTicker(idleTimeout / 5)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			p.closeWhere(func(e *entry) bool { return e.users == 0 && time.Since(e.used) > idleTimeout })
		case <-p.ctx.Done():
			return
		}
	}
}
