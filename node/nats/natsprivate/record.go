package natsprivate

import (
	"cmp"
	"crypto/tls"
	"errors"
	"maps"
	"net"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"
)

// The bits of a client's flags. TestRepeatedDeclarationsAreThoseOfTheServer compares them with the server's source.
const (
	connectReceived   = 1 << 0
	handshakeComplete = 1 << 3
	noReconnect       = 1 << 5
	connMarkedClosed  = 1 << 7
	writeLoopStarted  = 1 << 8
	skipFlushOnClose  = 1 << 9
)

// deviceLayout has the offsets that each message of a device needs, besides those of clientLayout.
type deviceLayout struct {
	issuedName, keyUser, webSocket uintptr // in a client

	generation                                                      uintptr // of a Sublist
	account, flags, permissions, replies, last, inMessages, inBytes uintptr // in a client
	host, publicKey, readMessages, stalled                          uintptr // in a client
	maxPayload, maxSubscriptions                                    uintptr // in a client
	subject, size, sizeText, headerText                             uintptr // in a client
	responses, publishAllow, publishDeny                            uintptr // in a permissions
	serverMessages, serverBytes                                     uintptr // in a Server
	plain                                                           uintptr // in a SublistResult
	socket, messageOrigin                                           uintptr // in a client
	isOfLeaf, pattern, origin, isImport                             uintptr // in a subscription
}

var deviceFields = sync.OnceValue(func() (d deviceLayout) {
	l := layout()
	var permissions reflect.Type
	d.account, _ = find(l.client, "acc")
	d.flags, _ = find(l.client, "flags")
	d.permissions, permissions = find(l.client, "perms")
	d.replies, _ = find(l.client, "replies")
	d.last, _ = find(l.client, "last")
	d.inMessages, _ = find(l.client, "inMsgs")
	d.inBytes, _ = find(l.client, "inBytes")
	d.host, _ = find(l.client, "host")
	d.publicKey, _ = find(l.client, "pubKey")
	d.issuedName, _ = find(l.client, "nameTag")
	d.keyUser, _ = find(l.client, "user")
	d.webSocket, _ = find(l.client, "ws")
	d.readMessages, _ = find(l.client, "in", "msgs")
	d.stalled, _ = find(l.client, "in", "tst")
	d.maxPayload, _ = find(l.client, "mpay")
	d.maxSubscriptions, _ = find(l.client, "msubs")
	d.subject, _ = find(l.client, "pa", "subject")
	d.size, _ = find(l.client, "pa", "size")
	d.sizeText, _ = find(l.client, "pa", "szb")
	d.headerText, _ = find(l.client, "pa", "hdb")
	d.responses, _ = find(permissions.Elem(), "resp")
	d.publishAllow, _ = find(permissions.Elem(), "pub", "allow")
	d.publishDeny, _ = find(permissions.Elem(), "pub", "deny")
	d.serverMessages, _ = find(reflect.TypeFor[server.Server](), "inMsgs")
	d.serverBytes, _ = find(reflect.TypeFor[server.Server](), "inBytes")
	d.generation, _ = find(reflect.TypeFor[server.Sublist](), "genid")
	d.plain, _ = find(reflect.TypeFor[server.SublistResult](), "psubs")
	d.pattern, _ = find(l.subscription, "subject")
	d.origin, _ = find(l.subscription, "origin")
	d.socket, _ = find(l.client, "nc")
	d.messageOrigin, _ = find(l.client, "pa", "origin")
	d.isOfLeaf, _ = find(l.subscription, "leaf")
	d.isImport, _ = find(l.subscription, "si")
	return d
})

// newClient returns a client that no table of the server has, and that has no goroutine. Prepare sets further fields.
func newClient(s *server.Server, kind int, prepare func(c reflect.Value)) reflect.Value {
	c := reflect.New(layout().client)
	now := time.Now()
	*field[*server.Server](c, "srv") = s
	*field[int](c, "kind") = kind
	*field[bool](c, "headers") = true
	*field[int32](c, "mpay") = noLimit
	*field[int32](c, "msubs") = noLimit
	*field[time.Time](c, "start") = now
	*field[time.Time](c, "last") = now
	open(c, "flags").SetUint(noReconnect | skipFlushOnClose)
	prepare(c)
	initClient((*client)(c.UnsafePointer()))
	return c
}

// standIn takes the place of a socket in a client. It neither reads nor writes.
type standIn struct {
	address net.Addr
	socket  net.Conn // may be nil
	closed  func()   // may be nil

	verifiedLogin, clientID string // of the device for which an Injector acts
}

// NetConn lets passwords.CallerAt see that a device has hung up.
func (s *standIn) NetConn() net.Conn { return s.socket }

func (s *standIn) Read([]byte) (int, error)         { return 0, net.ErrClosed }
func (s *standIn) Write(b []byte) (int, error)      { return len(b), nil }
func (s *standIn) LocalAddr() net.Addr              { return nil }
func (s *standIn) RemoteAddr() net.Addr             { return s.address }
func (s *standIn) SetDeadline(time.Time) error      { return nil }
func (s *standIn) SetReadDeadline(time.Time) error  { return nil }
func (s *standIn) SetWriteDeadline(time.Time) error { return nil }

func (s *standIn) Close() error {
	if s.closed != nil {
		s.closed()
	}
	return nil
}

// Credentials are what a device has shown.
type Credentials struct {
	Conn                     net.Conn   // behind its TLS handshake, if it has one
	WebSocket                *WebSocket // nil at the MQTT port
	ClientID, User, Password string
}

// The errors of LogIn, besides passwords.ErrBusy and passwords.ErrHungUp.
var (
	ErrNotAuthorized      = errors.New("the login is wrong") // the server has logged it
	ErrTooManyConnections = errors.New("max_connections of the server or the account is reached")
	ErrStopping           = errors.New("the NATS server is stopping")
)

// Record is a client of type MQTT in the server's tables. The server decides on its account and permissions, reports
// it, and checks it again in a reload. But it never reads, writes or closes the socket. The methods are safe for
// concurrent use, and never wait for the network.
type Record struct {
	server *server.Server
	client unsafe.Pointer
}

// LogIn may wait for an auth callout or an account resolver. The server calls closed when it has dropped the record,
// also after a failed login and in LogOut. That function must neither block nor use the Record. With TLS, the call
// comes later, from another goroutine.
func LogIn(s *server.Server, from Credentials, closed func()) (Record, error) {
	secured, hasTLS := from.Conn.(*tls.Conn)
	c := newClient(s, server.CLIENT, func(c reflect.Value) {
		state := open(c, "mqtt")
		state.Set(reflect.New(state.Type().Elem()))
		*field[string](state, "cid") = from.ClientID
		*field[server.ClientOpts](c, "opts") = server.ClientOpts{Echo: true, Username: from.User, Password: from.Password, Token: from.Password}
		if from.WebSocket != nil {
			*(**websocket)(open(c, "ws").Addr().UnsafePointer()) = from.WebSocket.state
		}
		*field[net.Conn](c, "nc") = &standIn{address: from.Conn.RemoteAddr(), socket: from.Conn, closed: closed}
		if hasTLS {
			*field[net.Conn](c, "nc") = secured // the server finds certificates only in this type
		}
	})
	r := Record{s, c.UnsafePointer()}
	if hasTLS {
		// The server leaves the closing of a socket to the client's write loop.
		r.setFlags(writeLoopStarted | handshakeComplete)
		go r.awaitClose(*field[*sync.Cond](c, "out", "sg"), closed)
	}
	c.Interface().(server.ClientAuthentication).RegisterUser(&server.User{Account: s.GlobalAccount()})
	if err := r.enlist(c); err != nil {
		return Record{}, err
	}
	if isClientAuthorized(s, (*client)(r.client)) {
		r.setFlags(connectReceived)
		return r, nil
	}
	if err := loginError(c); isUnchecked(err) {
		return Record{}, err
	}
	authViolation((*client)(r.client))
	if errors.Is(loginError(c), server.ErrTooManyAccountConnections) {
		return Record{}, ErrTooManyConnections
	}
	return Record{}, ErrNotAuthorized
}

func loginError(c reflect.Value) error {
	defer readLock(c)()
	return *field[error](c, "authErr")
}

// enlist adds the record to the server's clients, or closes it.
func (r Record) enlist(c reflect.Value) (err error) {
	s, limit := r.server, CurrentOptions(r.server).MaxConn
	reason := server.ServerShutdown
	unlock := lock(s)
	clients := open(s, "clients")
	*field[uint64](s, "totalClients")++
	switch {
	case !field[atomic.Bool](s, "running").Load() || *field[bool](s, "ldm"):
		err = ErrStopping
	case limit < 0 || limit > 0 && clients.Len() >= limit:
		err, reason = ErrTooManyConnections, server.MaxConnectionsExceeded
	default:
		clients.SetMapIndex(open(c, "cid"), c)
	}
	unlock()
	if err != nil {
		r.close(reason)
	}
	return err
}

func (r Record) mutex() *sync.RWMutex { return at[sync.RWMutex](r.client, layout().mu) }

func (r Record) setFlags(flags uint16) {
	r.mutex().Lock()
	defer r.mutex().Unlock()
	*at[uint16](r.client, deviceFields().flags) |= flags
}

// awaitClose stands in for the write loop, which the server signals when it drops a client.
func (r Record) awaitClose(signal *sync.Cond, closed func()) {
	r.mutex().Lock()
	for !r.isMarkedClosed() {
		signal.Wait()
	}
	r.mutex().Unlock()
	closed()
}

// IsDropped reports whether the server has ended the login. It does not wait for the call that LogIn describes.
func (r Record) IsDropped() bool {
	r.mutex().RLock()
	defer r.mutex().RUnlock()
	return r.isMarkedClosed()
}

// isMarkedClosed needs the lock.
func (r Record) isMarkedClosed() bool {
	return *at[uint16](r.client, deviceFields().flags)&connMarkedClosed != 0
}

// LogOut removes the record from the server. The other methods keep their last results.
func (r Record) LogOut() { r.close(server.ClientClosed) }

func (r Record) close(reason server.ClosedState) {
	closeConnection((*client)(r.client), reason)
}

// Identity is the result of a login.
type Identity struct{ Account, User string }

// Identity returns the account and the user.
func (r Record) Identity() Identity {
	c := reflect.NewAt(layout().client, r.client)
	defer readLock(c)()
	opts := field[server.ClientOpts](c, "opts")
	return Identity{
		Account: (*field[*server.Account](c, "acc")).Name,
		User:    cmp.Or(*field[string](c, "pubKey"), opts.Nkey, opts.Username),
	}
}

// Limits returns the lowest limits of the server, the account and the user. A limit is 0 if there is none.
func (r Record) Limits() (payloadBytes, subscriptions int) {
	d := deviceFields()
	r.mutex().RLock()
	defer r.mutex().RUnlock()
	return max(int(atomic.LoadInt32(at[int32](r.client, d.maxPayload))), 0), max(int(*at[int32](r.client, d.maxSubscriptions)), 0)
}

// IsRestricted reports whether the user has permissions. The server keeps a copy of them for each client.
func (r Record) IsRestricted() bool {
	r.mutex().RLock()
	defer r.mutex().RUnlock()
	return *at[unsafe.Pointer](r.client, deviceFields().permissions) != nil
}

// Count adds received messages to the reports of the connection and the server.
func (r Record) Count(messages, bytes int, now time.Time) {
	d, s := deviceFields(), unsafe.Pointer(r.server)
	atomic.AddInt64(at[int64](r.client, d.inMessages), int64(messages))
	atomic.AddInt64(at[int64](r.client, d.inBytes), int64(bytes))
	atomic.AddInt64(at[int64](s, d.serverMessages), int64(messages))
	atomic.AddInt64(at[int64](s, d.serverBytes), int64(bytes))
	r.NoteActivity(now)
}

// NoteActivity sets the time from which the server reports the connection as idle.
func (r Record) NoteActivity(now time.Time) {
	r.mutex().Lock()
	defer r.mutex().Unlock()
	*at[time.Time](r.client, deviceFields().last) = now
}

// Resolve maps a subject, and checks the permission to publish the result. It may use up an allowed response.
func (r Record) Resolve(subject string) (mapped string, allowed bool) {
	mu, d := r.mutex(), deviceFields()
	mu.RLock()
	account := *at[*server.Account](r.client, d.account)
	isRestricted := *at[unsafe.Pointer](r.client, d.permissions) != nil
	mu.RUnlock()
	mapped, _ = selectMappedSubject(account, subject)
	allowed = !isServersOwn(mapped)
	if allowed && isRestricted {
		mu.Lock()
		defer mu.Unlock()
		allowed = pubAllowedFullCheck((*client)(r.client), mapped, true, true)
	}
	return mapped, allowed
}

// IsResponse reports whether a subject that Resolve has allowed lies outside the user's own permissions.
func (r Record) IsResponse(mapped string) bool { return !Sender{r.client}.MayPublish(mapped) }

// isServersOwn reports whether the server refuses a subject from every client.
func isServersOwn(subject string) bool {
	return strings.HasPrefix(subject, "_GR_.") || strings.HasPrefix(subject, "$GR.") || strings.HasPrefix(subject, "$NRG.")
}

// MaySubscribe checks the permission for a pattern. The queue may be "".
func (r Record) MaySubscribe(pattern, queue string) bool {
	if limit := int(CurrentOptions(r.server).MaxSubTokens); limit > 0 && strings.Count(pattern, ".") >= limit {
		return false
	}
	r.mutex().Lock()
	defer r.mutex().Unlock()
	return r.mayRead(pattern, queue, true)
}

// MayReceive checks the permission for a message. With allow_responses, it lets the user publish to a reply subject.
func (r Record) MayReceive(subject, queue, reply string) bool {
	r.mutex().Lock()
	defer r.mutex().Unlock()
	if !r.mayRead(subject, queue, false) {
		return false
	}
	if reply != "" {
		r.allowResponse(reply)
	}
	return true
}

// mayRead needs the lock.
func (r Record) mayRead(subject, queue string, isPattern bool) bool {
	if *at[unsafe.Pointer](r.client, deviceFields().permissions) == nil {
		return true
	}
	if strings.HasPrefix(subject, "$MQTT.") { // the server would allow the deliveries of its gateway to any MQTT client
		return false
	}
	if queue == "" {
		return canSubscribeInternal((*client)(r.client), subject, isPattern)
	}
	return canSubscribeInternal((*client)(r.client), subject, isPattern, queue)
}

// resp repeats the server's record of an allowed response.
type resp struct {
	t time.Time // when it was allowed
	n int       // messages sent
}

// pruneStep is the number of new allowed responses after which the used and expired ones are removed.
const pruneStep = 256

// allowResponse does what the server does when it delivers a request. It needs the lock.
func (r Record) allowResponse(reply string) {
	d := deviceFields()
	permissions := *at[unsafe.Pointer](r.client, d.permissions)
	if permissions == nil || strings.HasPrefix(reply, "$JS.") { // a sender must not lend the JetStream API to a device
		return
	}
	limits := *at[*server.ResponsePermission](permissions, d.responses)
	if limits == nil {
		return
	}
	now, allowed := time.Now(), *at[map[string]*resp](r.client, d.replies)
	allowed[strings.Clone(reply)] = &resp{t: now}
	if len(allowed)%pruneStep == 0 {
		maps.DeleteFunc(allowed, func(_ string, one *resp) bool {
			isUsed := limits.MaxMsgs > 0 && one.n >= limits.MaxMsgs
			return isUsed || limits.Expires > 0 && now.Sub(one.t) > limits.Expires
		})
	}
}
