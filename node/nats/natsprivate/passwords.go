package natsprivate

import (
	"crypto/rand"
	"errors"
	"maps"
	"net"
	"reflect"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/passwords"
)

// PasswordGuard has package passwords check the bcrypt hashes of a server. The server would hash each login at once,
// and all connected clients again in each reload.
//
// The guard is the server's custom authentication, but it admits nobody. It puts a verified password in the place of its
// hash, and lets the server decide as usual. Both accept the same password. The server keeps the password of each connected
// client in RAM anyway.
//
// It also adds Denials to the permissions of a JWT or an auth callout (denials.go).
type PasswordGuard struct {
	server  *server.Server
	denials Denials

	mu       sync.Mutex        // held during a reload
	hashes   map[string]string // by user
	verified map[string]string // passwords by their hash
}

// GuardPasswords takes a server that has not started. All its reloads must then go through the guard.
func GuardPasswords(s *server.Server, denials Denials) *PasswordGuard {
	g := &PasswordGuard{server: s, denials: denials, verified: map[string]string{}}
	g.install(CurrentOptions(s))
	return g
}

// isBcrypt is the server's rule for telling a hash from a password.
var isBcrypt = regexp.MustCompile(`^\$2[abxy]\$\d{2}\$`).MatchString

// decidesByPasswords is false if a client with a wrong password may still get in.
func decidesByPasswords(opts *server.Options) bool {
	return opts.AuthCallout == nil && len(opts.TrustedOperators)+len(opts.TrustedKeys) == 0
}

// hashesOf leaves out a user for anonymous clients, because the server offers that user's stored password in their name.
func hashesOf(opts *server.Options) map[string]string {
	hashes := map[string]string{}
	anonymous := []string{opts.NoAuthUser, opts.MQTT.NoAuthUser, opts.Websocket.NoAuthUser}
	for _, u := range opts.Users {
		if isBcrypt(u.Password) && !slices.Contains(anonymous, u.Username) {
			hashes[u.Username] = u.Password
		}
	}
	return hashes
}

func (g *PasswordGuard) install(opts *server.Options) {
	opts.CustomClientAuthentication = g
	if !decidesByPasswords(opts) {
		return
	}
	g.hashes = hashesOf(opts)
	inUse := map[string]bool{}
	for _, hash := range g.hashes {
		inUse[hash] = true
	}
	maps.DeleteFunc(g.verified, func(hash, _ string) bool { return !inUse[hash] })
}

// Reload is the server's ReloadOptions. The guard steps aside meanwhile, or the server would not read its new users.
func (g *PasswordGuard) Reload(next *server.Options) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !decidesByPasswords(next) {
		return g.reloadIssued(next)
	}
	hashes, known := hashesOf(next), map[string]string{}
	for name, hash := range hashes {
		if password, isVerified := g.verified[hash]; isVerified {
			known[name] = password
		}
	}
	next.Users = withPasswords(next.Users, known)
	EditOptions(g.server, func(opts *server.Options) { opts.CustomClientAuthentication = nil })
	err := g.server.ReloadOptions(next)
	EditOptions(g.server, func(opts *server.Options) {
		if err == nil {
			opts.Users = withPasswords(opts.Users, hashes)
		}
		g.install(opts)
	})
	return err
}

func withPasswords(users []*server.User, byName map[string]string) []*server.User {
	users = slices.Clone(users)
	for i, u := range users {
		if password, has := byName[u.Username]; has {
			users[i] = withPassword(*u, password)
		}
	}
	return users
}

func withPassword(u server.User, password string) *server.User {
	u.Password = password
	return &u
}

// attempt is what a connection has sent to log in.
type attempt struct {
	server.ClientOpts
	from                        passwords.Caller
	isLeaf, isMQTT, isWebSocket bool
}

func attemptOf(c reflect.Value) attempt {
	defer readLock(c)()
	a := attempt{
		ClientOpts: *field[server.ClientOpts](c, "opts"),
		isLeaf:     *field[int](c, "kind") == server.LEAF, isMQTT: !open(c, "mqtt").IsNil(), isWebSocket: !open(c, "ws").IsNil(),
	}
	a.from.HasHungUp = func() bool { return true }
	if conn := *field[net.Conn](c, "nc"); conn != nil {
		a.from = passwords.CallerAt(conn)
	}
	return a
}

// namesUser is false if a key or a certificate chooses the user, whatever name was sent.
func (a *attempt) namesUser(opts *server.Options) bool {
	switch {
	case a.Nkey != "" && len(opts.Nkeys) > 0:
		return false
	case a.isLeaf:
		return !opts.LeafNode.TLSMap
	case a.isMQTT:
		return !opts.MQTT.TLSMap
	case a.isWebSocket:
		return !opts.Websocket.TLSMap
	}
	return !opts.TLSMap
}

func (a *attempt) verify(stored, offered string) error {
	hash, _ := passwords.Parse(stored) // a malformed hash matches nothing
	return passwords.Verify(hash, []byte(offered), a.from)
}

// canStandIn reports whether the server would take a stored text for a plain password.
func canStandIn(password string) bool { return password != "" && !isBcrypt(password) }

// Check implements server.Authentication.
func (g *PasswordGuard) Check(connection server.ClientAuthentication) bool {
	c := reflect.ValueOf(connection)
	if opts := CurrentOptions(g.server); !decidesByPasswords(opts) {
		return g.checkIssued(c, opts)
	}
	resumePings := holdFirstPing(c, CurrentOptions(g.server).PingInterval)
	defer resumePings()
	opts, err := g.prepare(attemptOf(c))
	if err == nil {
		const isReload = false
		return g.decide(c, opts, isReload)
	}
	if isUnchecked(err) { // a client that is told of a wrong login may never try again
		unlock := lock(c)
		*field[error](c, "authErr") = err
		unlock()
		closeConnection((*client)(c.UnsafePointer()), server.AuthenticationTimeout)
	}
	return false
}

// decide lets the server decide on a login.
func (g *PasswordGuard) decide(c reflect.Value, opts *server.Options, isReload bool) bool {
	isAdmitted := processClientOrLeafAuthentication(g.server, (*client)(c.UnsafePointer()), opts, isReload)
	if isAdmitted && !decidesByPasswords(opts) {
		g.denials.apply(c)
	}
	return isAdmitted
}

// firstPingDelay is the server's pause between a CONNECT and its first PING.
const firstPingDelay = 2 * time.Second

// holdFirstPing lets that pause begin again when the login has had its turn. A client such as nats.go gives up if it gets
// a PING before the response to its login.
func holdFirstPing(c reflect.Value, interval time.Duration) (resume func()) {
	defer readLock(c)()
	timer := *field[*time.Timer](c, "ping", "tmr")
	if timer == nil || *field[int](c, "kind") != server.CLIENT {
		return func() {}
	}
	wasPending := timer.Stop()
	return func() {
		if wasPending { // its function ignores a client that has closed meanwhile
			timer.Reset(min(firstPingDelay, interval))
		}
	}
}

func isUnchecked(err error) bool {
	return errors.Is(err, passwords.ErrBusy) || errors.Is(err, passwords.ErrHungUp)
}

// prepare does the hashing for a login, and returns the options by which the server decides on it.
func (g *PasswordGuard) prepare(a attempt) (*server.Options, error) {
	for {
		g.mu.Lock()
		opts, hash := CurrentOptions(g.server), g.hashes[a.Username]
		g.mu.Unlock()
		prepared, err := a.withSingleLogin(opts)
		hasHash := hash != "" && a.namesUser(opts)
		if err == nil && hasHash {
			err = a.verify(hash, a.Password)
		}

		g.mu.Lock()
		isCurrent := opts == CurrentOptions(g.server) // a reload may have changed the password during the wait
		if isCurrent && err == nil && hasHash && canStandIn(a.Password) {
			g.replaceHash(a.Username, a.Password)
		}
		g.mu.Unlock()
		if isCurrent || isUnchecked(err) {
			return prepared, err
		}
	}
}

// replaceHash needs the guard's lock.
func (g *PasswordGuard) replaceHash(name, password string) {
	g.verified[g.hashes[name]] = password
	defer lock(g.server)()
	users := *field[map[string]*server.User](g.server, "users")
	if u := users[name]; u != nil {
		users[name] = withPassword(*u, password)
	}
}

// withSingleLogin replaces the hashes of a single user or a token, which the server reads from its options.
func (a *attempt) withSingleLogin(current *server.Options) (*server.Options, error) {
	mqtt, web := &current.MQTT, &current.Websocket
	secrets := []string{current.Password, current.Authorization, mqtt.Password, mqtt.Token, web.Password, web.Token}
	if !slices.ContainsFunc(secrets, isBcrypt) {
		return current, nil // a copy would read the ports, which a starting server still writes
	}
	opts := *current
	offers := map[*string]string{&opts.Password: a.Password, &opts.Authorization: a.Token}
	if a.isMQTT {
		offers[&opts.MQTT.Password], offers[&opts.MQTT.Token] = a.Password, a.Token
	} else if a.isWebSocket {
		offers[&opts.Websocket.Password], offers[&opts.Websocket.Token] = a.Password, a.Token
	}
	for stored, offered := range offers {
		if !isBcrypt(*stored) {
			continue
		}
		err := a.verify(*stored, offered)
		switch {
		case isUnchecked(err):
			return nil, err
		case err != nil:
			*stored = rand.Text() // the server knows which of these logins applies
		case canStandIn(offered):
			*stored = offered
		}
	}
	return &opts, nil
}
