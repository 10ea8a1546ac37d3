package mqttport

import (
	"container/list"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/buffers"
	"holdfast/node/mqtt/broker/device"
	"holdfast/node/nats/clientguard"
	"holdfast/node/nats/natsprivate"
	"holdfast/node/serving/ratelimit"
)

// Options join a Port to the node. The functions are safe for concurrent use, and only Serve and ReturnMemory may block.
type Options struct {
	// Service says whether the broker serves a new connection.
	Service func() device.Service
	// Inputs adds to the mailbox of an account's broker. It does not keep the slice.
	Inputs func(account string, inputs []device.Input)
	// Serve follows the Inputs of a socket's reader, and may run the loop. Wake follows all other Inputs.
	Serve, Wake func()
	// MachineName turns the server's name of an account into that of the state machine.
	MachineName func(account string) string
	// Describe takes the server's name of an account.
	Describe func(account string) Account
	// Inspect shows the messages of that account to a function from now on, as natsprivate.Inspect does. It may be repeated.
	Inspect func(account string, inspect Inspector)
	// UserOf is bus.Options.UserOf.
	UserOf func(login string) string
	// LinksClusters reports whether the node can be linked to other NATS clusters.
	LinksClusters func() bool
	// RateLimits apply to the devices. Nil stands for none.
	RateLimits *ratelimit.Limits
	// ReturnMemory gives unused heap back to the system. It may be nil.
	ReturnMemory func()
	// Version is that of the program, for the topics below $SYS.
	Version string
	Logger  *slog.Logger
}

// Inspector sees a message that the server is routing.
type Inspector func(from natsprivate.Sender, account *server.Account, subject string, reply, header, payload []byte)

// limits bound what devices can cost. Tests shrink them.
type limits struct {
	arrivals      int           // connections before their login; a new one displaces the oldest
	connectBytes  int           // of a CONNECT
	connectWait   time.Duration // for a CONNECT, unless the configuration has a timeout for MQTT or a longer one for all
	undecidedWait time.Duration // for the broker to serve devices
	writeWait     time.Duration // for a device to take writeStepBytes
	stallWait     time.Duration // for the next step of a large packet, while other devices wait for memory
	promptWait    time.Duration // for a large packet, before its device counts as slow
	closeWait     time.Duration // for a closed connection to take its last packets
	catchUpWait   time.Duration // for the reader of a connection that is being taken over
	heardBytes    int64         // of NATS messages that the loop has not taken
}

var defaultLimits = limits{
	arrivals: 2048, connectBytes: 96 << 10, connectWait: 10 * time.Second, undecidedWait: 5 * time.Second,
	writeWait: time.Minute, stallWait: 10 * time.Second, promptWait: 3 * time.Second,
	closeWait: 2 * time.Second, catchUpWait: time.Second, heardBytes: buffers.Heard,
}

const (
	// retryPause is the time between two attempts to accept a connection, or to learn whether the broker serves it.
	retryPause = 20 * time.Millisecond
	// shutdownWait is how long Close lets the links finish.
	shutdownWait = 250 * time.Millisecond
)

// Port owns the MQTT listeners of a node, the links of its devices and the routers of its accounts. Its methods are
// safe for concurrent use.
type Port struct {
	opts   Options
	limits limits
	log    *limitedLog

	nats     atomic.Pointer[server.Server] // nil before Serve
	serving  chan struct{}                 // closed by Serve
	stopping chan struct{}                 // closed by StopAccepting
	heard    atomic.Int64                  // bytes since HeardTaken
	routers  sync.Map                      // of *router, by the server's name of the account
	files    atomic.Pointer[Files]
	refused  refusedLogins
	started  time.Time
	failures failures
	flushes  sharedFlush

	displacements displacements
	received      pool // see incoming.go
	reserved      pools
	passed        pools
	small         pool // see readahead.go
	outgoing      pieces

	fileListeners fileListeners

	mu         sync.Mutex
	listeners  []net.Listener
	fileLogins int
	arrivals   list.List // of net.Conn, the oldest first
	links      map[*link]struct{}
	latest     map[clientKey]*link // see takeover.go
	wave       wave
}

// New returns a Port without a listener.
func New(opts Options) *Port {
	p := &Port{
		opts: opts, limits: defaultLimits, log: &limitedLog{logger: opts.Logger},
		serving: make(chan struct{}), stopping: make(chan struct{}),
		links: map[*link]struct{}{}, latest: map[clientKey]*link{},
	}
	p.started = time.Now()
	p.fileListeners.port = p
	p.failures.rows = map[failureKey]Failure{}
	p.outgoing.byHash = map[uint64]*piece{}
	p.sizePools(clientguard.MeasureHeap)
	return p
}

// Listen takes the MQTT port from the options of a server that has not started. The caller calls takeOver once the
// server runs. Connections wait until Serve.
func (p *Port) Listen(opts *server.Options) (takeOver func(*server.Server) error, err error) {
	listener, err := p.open(&entrance{kind: mainPort}, "tcp", net.JoinHostPort(opts.MQTT.Host, strconv.Itoa(max(opts.MQTT.Port, 0))), "")
	if err != nil {
		return nil, err
	}
	return displaceGateway(opts, listener.Addr().(*net.TCPAddr).Port, p.upgrade), nil
}

// KeepClosed is like Listen, but admits no device at the MQTT port or at the WebSocket port.
func KeepClosed(opts *server.Options) (takeOver func(*server.Server) error) {
	return displaceGateway(opts, opts.MQTT.Port, func(w http.ResponseWriter, _ *http.Request) { refuseUpgrade(w) })
}

// displaceGateway keeps all devices from the server's own MQTT gateway. The server goes on to report that port. upgrade gets
// the requests of devices at the WebSocket port.
//
// The gateway keeps a listener, because without an MQTT port the server would admit the users of MQTT certificates at the
// NATS port without one. It gets a free port on loopback, which takeOver seals.
func displaceGateway(opts *server.Options, port int, upgrade http.HandlerFunc) (takeOver func(*server.Server) error) {
	host := opts.MQTT.Host
	opts.MQTT.Host, opts.MQTT.Port = "127.0.0.1", server.RANDOM_PORT
	return func(s *server.Server) error {
		natsprivate.EditOptions(s, func(o *server.Options) { o.MQTT.Host, o.MQTT.Port = host, port })
		opts.MQTT.Host, opts.MQTT.Port = host, port
		if err := seal(natsprivate.GatewayListener(s)); err != nil {
			return fmt.Errorf("seal the listener of the NATS server's MQTT gateway: %w", err)
		}
		natsprivate.DivertUpgrades(s, func(w http.ResponseWriter, r *http.Request, own http.Handler) {
			const path = "/mqtt" // by which the server knows a device
			if !strings.HasSuffix(r.URL.EscapedPath(), path) && subprotocolOf(r) == "" {
				own.ServeHTTP(w, r)
				return
			}
			r.URL.Path, r.URL.RawPath = path, ""
			upgrade(w, r)
		})
		return disconnectGateway(s)
	}
}

// Addr returns the address of the first listener, or nil.
func (p *Port) Addr() net.Addr {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.listeners) == 0 {
		return nil
	}
	return p.listeners[0].Addr()
}

// Usage returns the addresses of all listeners, and the number of the broker's devices that have logged in.
func (p *Port) Usage() (addresses []string, devices int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, listener := range p.listeners {
		addresses = append(addresses, listener.Addr().String())
	}
	return addresses, len(p.links)
}

// disconnectGateway closes all MQTT connections of the server. Those that have reached the gateway while the server was
// starting have no session yet, because JetStream is attached later.
func disconnectGateway(s *server.Server) error {
	connections, err := s.Connz(&server.ConnzOptions{Limit: math.MaxInt32}) // the list has leaf nodes too
	if err != nil {
		return err
	}
	for _, c := range connections.Conns {
		if c.Type == "mqtt" {
			_ = s.DisconnectClientByID(c.Cid) // it fails only if the client has left
		}
	}
	return nil
}

// Serve attaches the routers to a running server, and begins to accept connections. The caller calls it once.
func (p *Port) Serve(s *server.Server) {
	p.nats.Store(s)
	p.refreshRouters()
	close(p.serving)
	p.fileListeners.refresh()
}

// upgrade serves the request of a device at the WebSocket port of the server.
func (p *Port) upgrade(w http.ResponseWriter, r *http.Request) {
	if !p.awaitBroker() {
		refuseUpgrade(w)
		return
	}
	conn, webSocket, err := upgradeAtServer(p.nats.Load(), w, r)
	if err != nil {
		p.noteRefusal(r.RemoteAddr, "", "", err)
		return
	}
	go p.admit(approach{conn: conn, isWebSocket: true, atServer: webSocket}, p.arrive(conn))
}

func refuseUpgrade(w http.ResponseWriter) {
	http.Error(w, "this node does not serve MQTT now", http.StatusServiceUnavailable)
}

// awaitBroker returns false if the node is stopping, or its broker does not serve in time.
func (p *Port) awaitBroker() bool {
	reason := "this node does not know the state of its cluster yet"
	for deadline := time.Now().Add(p.limits.undecidedWait); !isDone(p.stopping); time.Sleep(retryPause) {
		if isDone(p.serving) {
			switch p.opts.Service() {
			case device.Broker:
				return true
			case device.Converting:
				reason = "the MQTT sessions are being converted; see `holdfast status`"
			}
		}
		if time.Now().After(deadline) {
			p.log.warn("closed an MQTT connection, because " + reason)
			break
		}
	}
	return false
}

func isDone(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// arrive counts a connection among those without a login, until the result is called.
func (p *Port) arrive(conn net.Conn) (arrived func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.arrivals.Len() >= p.limits.arrivals {
		oldest := p.arrivals.Remove(p.arrivals.Front()).(net.Conn)
		p.log.warn("too many MQTT connections have not logged in; closed the oldest", "address", oldest.RemoteAddr().String(), "limit", p.limits.arrivals)
		_ = socketOf(oldest).Close()
	}
	entry := p.arrivals.PushBack(conn)
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.arrivals.Remove(entry)
	}
}

// add returns false if the port is stopping.
func (p *Port) add(l *link) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if isDone(p.stopping) {
		return false
	}
	p.links[l] = struct{}{}
	p.outgoing.links.Store(int64(len(p.links)))
	p.followWave()
	return true
}

func (p *Port) remove(l *link) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.links, l)
	p.outgoing.links.Store(int64(len(p.links)))
	p.followWave()
	if key := l.key(); p.latest[key] == l {
		delete(p.latest, key)
	}
}

func (p *Port) allLinks() []*link {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Collect(maps.Keys(p.links))
}

// Reloaded follows a reload of the server. It applies the new imports, and ends the links whose users have lost a subscription.
func (p *Port) Reloaded() {
	p.refreshRouters()
	for _, l := range p.allLinks() {
		l.checkSubscriptions()
		l.reportRights()
	}
}

// HeardTaken reports that the loop has taken all Heard inputs.
func (p *Port) HeardTaken() { p.heard.Store(0) }

// StopAccepting closes the listeners and the connections that have not logged in.
func (p *Port) StopAccepting() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if isDone(p.stopping) {
		return
	}
	close(p.stopping)
	for _, listener := range p.listeners {
		_ = listener.Close()
	}
	for entry := p.arrivals.Front(); entry != nil; entry = entry.Next() {
		_ = socketOf(entry.Value.(net.Conn)).Close()
	}
}

// Close closes all sockets. The links get a moment to route their messages and to write their packets.
func (p *Port) Close() {
	p.StopAccepting()
	links, deadline := p.allLinks(), time.Now().Add(shutdownWait)
	for _, l := range links {
		l.end(errShuttingDown)
	}
	for _, l := range links {
		for l.isBusy() && time.Now().Before(deadline) {
			time.Sleep(time.Millisecond)
		}
		_ = socketOf(l.conn).Close()
	}
}
