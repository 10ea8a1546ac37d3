package mqttport

import (
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/mqtt/packet"
	"holdfast/node/mqtt/broker/device"
	"holdfast/node/nats/natsprivate"
)

// The causes for which the port ends a link.
var (
	errDropped = &packet.Error{Reason: packet.NotAuthorized,
		Text: "the NATS server has ended the login: the user was changed, has expired or was disconnected by an administrator"}
	errNarrowed     = &packet.Error{Reason: packet.NotAuthorized, Text: "a reload has taken the permission for a subscription from the user"}
	errShuttingDown = &packet.Error{Reason: packet.ServerShuttingDown, Text: "the node is stopping"}
	errSilent       = &packet.Error{Reason: packet.KeepAliveTimeout, Text: "nothing has arrived within 1.5 times the keep-alive"}
	errNotReading   = &packet.Error{Text: "the device does not read from its connection"}
)

// maxGrants bounds the subscriptions that a link remembers for reloads. MayReceive guards the others too.
const maxGrants = 256

// grant is a subscription that a user was allowed.
type grant struct{ pattern, group string }

// record has the rights of a login. It is a natsprivate.Record, which describes the methods, or a fileLogin.
type record interface {
	Resolve(subject string) (mapped string, allowed bool)
	IsResponse(mapped string) bool
	MaySubscribe(pattern, group string) bool
	MayReceive(subject, group, reply string) bool
	IsRestricted() bool
	IsDropped() bool
	Limits() (payloadBytes, subscriptions int)
	ActThrough(*natsprivate.Injector)
	LogOut()

	Count(messages, bytes int, now time.Time)
	NoteActivity(now time.Time)
	List(pattern, group string)
	Unlist(pattern, group string)
}

// link implements device.Link.
type link struct {
	port *Port
	conn net.Conn
	tcp  *plainSocket // nil with TLS
	// frames is nil unless the connection is a WebSocket.
	frames *frameReader
	// isLenient is true at the listeners of a mosquitto.conf.
	isLenient bool

	// The login sets these fields.
	version   packet.Version
	clientID  string
	keepAlive time.Duration                // with its allowance; 0 for none
	login     atomic.Pointer[device.Login] // the reader replaces it when the limits change
	qos2      natsprivate.QoS2Rules
	record    record
	meter     *meter // nil until the account is known
	router    *router

	reader   // the reading goroutine owns it
	outbox   outbox
	throttle throttle
	// uploadedBytes shows upload.arrivedBytes to the status.
	uploadedBytes atomic.Int64
	isDisplaced   atomic.Bool // see displaced.go

	interrupted chan struct{} // closed once the reading must end

	mu        sync.Mutex
	changed   sync.Cond     // of readAhead, the writer, why or closed
	readAhead int           // the cost that the broker has not released
	why       *packet.Error // non-nil once the reading must end
	closed    bool
	hasEnded  bool          // the reader has passed on its last input
	caughtUp  chan struct{} // non-nil while a later connection waits for the reader; see takeover.go
	grants    []grant
	writer

	pooledBytes    [len(pools{})]int // the part of readAhead in each pool of Port.passed
	smallBytes     int               // the part in Port.small
	turn, admitted *turn             // before and after its Admit, or nil
	isRationed     bool              // Admit has allowed a large message, which is not sent yet
}

func newLink(p *Port, conn net.Conn, isWebSocket bool) *link {
	l := &link{port: p, conn: conn, interrupted: make(chan struct{})}
	l.tcp = newPlainSocket(conn, l.nextReadBytes)
	l.changed.L = &l.mu
	if isWebSocket {
		l.frames = &frameReader{}
	}
	return l
}

func (l *link) Login() *device.Login { return l.login.Load() }

func (l *link) Resolve(subject string) (mapped string, allowed bool) {
	return l.record.Resolve(subject)
}

func (l *link) MayReceive(subject, group, reply string) bool {
	return l.record.MayReceive(subject, group, reply)
}

func (l *link) MaySubscribe(pattern, group string) bool {
	if !l.record.MaySubscribe(pattern, group) {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if g := (grant{pattern, group}); len(l.grants) < maxGrants && !slices.Contains(l.grants, g) {
		l.grants = append(l.grants, g)
	}
	return true
}

// checkSubscriptions ends the link if it has lost a subscription. MQTT has no other way to report that to a device.
func (l *link) checkSubscriptions() {
	l.mu.Lock()
	grants := l.grants
	l.mu.Unlock()
	if slices.ContainsFunc(grants, func(g grant) bool { return !l.record.MaySubscribe(g.pattern, g.group) }) {
		l.end(errNarrowed)
	}
}

// These are the charges of a connection without TLS and WebSocket. What they have beyond an idle connection pays for the
// one packet that each device may have outside all pools.
const (
	// unrestrictedBytes is for a user of the NATS server without permissions. Such a connection takes 12 KiB.
	unrestrictedBytes = 16 << 10
	// fileLoginBytes is for a device at a listener of the Files, which has no record in the NATS server. It takes
	// 5.5 KiB. With a charge of 12 KiB, a full fleet that stalls in large packets exceeds 512 MiB.
	fileLoginBytes = 12<<10 + 512
)

func (l *link) MemoryBytes() int64 {
	login, isOfFiles := l.record.(*fileLogin)
	switch {
	case !l.isPlain():
		return device.ConnectionBytes
	case isOfFiles:
		return fileLoginBytes + int64(login.rights.Load().grants.OwnBytes())
	case l.record.IsRestricted():
		return device.ConnectionBytes
	}
	return unrestrictedBytes
}

func (l *link) isPlain() bool { return l.tcp != nil && l.frames == nil }

// reportRights follows a reload, after which the link may take more memory.
func (l *link) reportRights() {
	if l.isPlain() && l.record.IsRestricted() {
		l.port.opts.Inputs(l.Login().Account, []device.Input{{Kind: device.Restricted, Link: l}})
		l.port.opts.Wake()
	}
}

func (l *link) Route(m *device.Message, cost int) {
	// Only the read-ahead bounds the messages that wait for a slow subscriber. So each of them needs a cost.
	if cost == 0 {
		cost = costOf(len(m.Subject) + len(m.Header) + len(m.Payload))
		l.mu.Lock()
		l.readAhead += cost
		l.keepPooled(l.readAhead)
		l.mu.Unlock()
	}
	l.outbox.add(l.router, l, m, cost)
}

func (l *link) ExpectResponse(subject string) { l.router.responses.add(subject, time.Now()) }

func (l *link) Flush() (waits bool) {
	waits = l.outbox.isBusy()
	if waits {
		go func() {
			l.outbox.wait()
			l.reportDrained()
		}()
	}
	return waits
}

func (l *link) reportDrained() {
	l.port.opts.Inputs(l.Login().Account, []device.Input{{Kind: device.Drained, Link: l}})
	l.port.opts.Wake()
}

// dropped ends the link after the server has ended the login.
func (l *link) dropped() {
	if isDone(l.port.stopping) {
		l.end(errShuttingDown)
	} else {
		l.end(errDropped)
	}
}

// end makes the reader report Ended. The first cause counts.
func (l *link) end(why *packet.Error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.why == nil && !l.closed {
		l.why = why
		l.interruptReader()
	}
}

// longAgo is a deadline that has passed.
var longAgo = time.Unix(1, 0)

// interruptReader needs the lock, under which the reader sets its own deadlines.
func (l *link) interruptReader() {
	_ = l.conn.SetReadDeadline(longAgo) // a closed socket has no reader
	if !isDone(l.interrupted) {
		close(l.interrupted)
	}
	l.changed.Broadcast()
}

func (l *link) Close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return
	}
	l.closed = true
	l.interruptReader()
	go func() {
		l.outbox.wait()
		l.mu.Lock()
		l.keepPooled(0) // the broker releases nothing after Close
		l.mu.Unlock()
		l.record.LogOut()
		l.hangUp()
		l.port.remove(l)
	}()
}

// hangUp writes the queued packets and closes the socket, within closeWait.
func (l *link) hangUp() {
	socket := socketOf(l.conn)
	timeout := time.AfterFunc(l.port.limits.closeWait, func() { _ = socket.Close() })
	defer timeout.Stop()
	defer socket.Close()
	if l.frames != nil {
		l.sendFrame(closeFrame, normalClosure)
	}
	l.mu.Lock()
	l.closed = true
	for l.writing {
		l.changed.Wait()
	}
	l.mu.Unlock()
	// Closing a socket with unread bytes resets the connection, and the device might then miss the last packets.
	for _, layer := range []net.Conn{l.conn, socket} {
		if half, can := layer.(interface{ CloseWrite() error }); can {
			_ = half.CloseWrite() // the reading fails too then
		}
	}
	_ = socket.SetReadDeadline(time.Time{})
	if bytes, err := io.Copy(io.Discard, socket); bytes > 0 || err == nil {
		l.noteResponse()
	}
}

// isBusy reports whether the link still has something to route or to write.
func (l *link) isBusy() bool {
	l.mu.Lock()
	writing := l.writing
	l.mu.Unlock()
	return writing || l.outbox.isBusy()
}
