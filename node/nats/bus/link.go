package bus

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/buffers"
	"holdfast/node/nats/natsprivate"
)

// Defaults and bounds of Options.
const (
	DefaultAccount    = "$G"
	DefaultMaxPending = buffers.UnsentNATS
	DefaultMaxUnread  = 64 << 20
)

// ErrClosed is returned once the link was closed.
var ErrClosed = errors.New("bus: the link is closed")

// Options says what a Link attaches to and whom it calls.
type Options struct {
	// Account is the account of the NATS server that the link joins. Default "$G".
	Account string
	// LeafCluster is the leaf cluster name that the links of all nodes share, so
	// that no link gets what another one sent. It must differ from the name of
	// the NATS cluster. Required.
	LeafCluster string
	// Local enables SubscribeLocal. The server must then dial all of Link.Remotes.
	Local *Local

	// Handler gets every chunk of messages, in order. It is called by the reading
	// goroutine, must not block and must see to the chunk's Release. Required.
	Handler func(*Chunk)
	// Refuse answers a message that arrives while MaxUnread bytes wait for their
	// Release: the header and payload that it returns go to the message's reply.
	// Both nil: no answer. It is called by the reading goroutine with memory that
	// is valid only during the call. Nil: such messages are dropped unanswered.
	Refuse func(Message) (header, payload []byte)
	// Drained is called by the writing goroutine when the last waiting message is written. It must not
	// block, and may be nil.
	Drained func()

	// MaxPending is how many bytes may wait to be written to the server: while
	// there are more, messages are dropped and counted. Default 64 MiB.
	MaxPending int
	// MaxUnread bounds the bytes of chunks that were not released yet. Default 64 MiB.
	MaxUnread int

	Logger *slog.Logger // default slog.Default()
	// UserOf returns the name under which a login is recorded as a sender. Any goroutine calls it. Nil keeps the login.
	UserOf func(login string) string
}

// Link is the attachment of this process to its embedded NATS server. See the
// package documentation for who may call what.
type Link struct {
	options  Options
	log      *slog.Logger
	listener net.Listener
	password string // what the server proves its identity with

	// A link holds one more Link for each connection that carries local subscriptions.
	locals locals
	root   *Link   // the link that holds this one, or else this one
	intake *intake // nil unless another link holds this one
	spoke  bool    // the server takes this connection for its uplink
	// answered counts the fences that this connection has answered, and missedFences those of the root
	// from before the connection was in use. The mutex of the root's locals guards both.
	answered, missedFences uint64

	callers    callers                            // of the root
	senders    senders                            // of the root
	checksAcks func()                             // see OnChecksAcks
	target     atomic.Pointer[natsprivate.Target] // serverSide, for callers
	mapped     atomic.Pointer[[]string]           // the sources of the account's mappings

	unread atomic.Int64  // bytes in chunks that were handed out and not released
	times  atomic.Uint64 // that the link was attached

	overflowedAt atomic.Int64 // of the root; nanoseconds since processStart, or 0 for never

	strangers atomic.Uint64 // connections that were refused

	ownGroups sync.Map      // the filters of each queue group of local subscriptions; see intruders.go
	evictions atomic.Uint64 // from those groups

	// generation is the number of the attached connection, 0 while there is
	// none. It changes only under mu.
	generation atomic.Uint64

	out outbox // what the owner's goroutine appends to; see outbox.go

	mu            sync.Mutex
	subscriptions subscriptions
	fixedWeight   uint64                 // see setWeight
	fences        uint64                 // fences asked for so far
	lastError     error                  // why the last attempt to attach failed
	current       net.Conn               // the newest authenticated connection
	serverSide    natsprivate.Connection // the server's end of the attached connection
	up            chan struct{}
	account       *server.Account // set with host

	host     *server.Server // set by Attach, before attached is closed
	attached chan struct{}
	incoming chan *reader // authenticated connections
	leaving  atomic.Bool  // see Leave
	dialled  atomic.Bool  // see Dial
	closed   chan struct{}
	group    sync.WaitGroup
}

// Listen opens the loopback listener that the embedded server will dial. Call
// it before the server starts, so that Remote can be part of its options.
func Listen(options Options) (*Link, error) {
	if err := natsprivate.Check(); err != nil {
		return nil, err
	}
	if options.LeafCluster == "" {
		return nil, errors.New("listen for the embedded NATS server: no leaf cluster name")
	}
	if options.Handler == nil {
		return nil, errors.New("listen for the embedded NATS server: no handler")
	}
	options.Account = cmp.Or(options.Account, DefaultAccount)
	options.Logger = cmp.Or(options.Logger, slog.Default())
	if options.MaxPending <= 0 {
		options.MaxPending = DefaultMaxPending
	}
	if options.MaxUnread <= 0 {
		options.MaxUnread = DefaultMaxUnread
	}
	if options.Local != nil && !strings.HasPrefix(options.Local.Group, GroupPrefix) {
		return nil, fmt.Errorf("listen for the embedded NATS server: the group of local subscriptions does not begin with %q", GroupPrefix)
	}
	l, err := newLink(options)
	if err != nil {
		return nil, err
	}
	if options.Local != nil {
		l.out.groups.ignored = ownGroups(options.Local)
		if err := l.locals.open(l); err != nil {
			_ = l.Close()
			return nil, err
		}
	}
	l.start()
	return l, nil
}

// newLink opens the listener of a link whose options are complete.
func newLink(options Options) (*Link, error) {
	listener, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("listen for the embedded NATS server: %w", err)
	}
	l := &Link{
		options:  options,
		log:      options.Logger,
		listener: listener,
		password: rand.Text(),
		up:       make(chan struct{}),
		attached: make(chan struct{}),
		incoming: make(chan *reader),
		closed:   make(chan struct{}),

		subscriptions: subscriptions{},
	}
	l.root = l
	l.out.init(l)
	return l, nil
}

func (l *Link) start() {
	l.group.Go(l.accept)
	l.group.Go(l.serve)
}

// Remote is the entry for server.Options.LeafNode.Remotes that makes the server
// dial this link. It contains the link's credential: do not log it.
func (l *Link) Remote() *server.RemoteLeafOpts {
	return &server.RemoteLeafOpts{
		LocalAccount: l.options.Account,
		URLs: []*url.URL{{
			Scheme: "nats-leaf",
			User:   url.UserPassword(linkUser, l.password),
			Host:   l.listener.Addr().String(),
		}},
		Hub:                     !l.spoke,
		NoRandomize:             true,
		IgnoreDiscoveredServers: true,
		FirstInfoTimeout:        handshakeTimeout,
		Compression:             server.CompressionOpts{Mode: server.CompressionNotSupported},
	}
}

// Attach tells the link which server it belongs to, once that server runs, and
// waits until the link is attached and its self-test passed. From then on the
// link attaches again by itself whenever the connection is lost. When Attach
// fails, the link goes on trying; close it. Attach must be called once.
func (l *Link) Attach(host *server.Server, timeout time.Duration) error {
	if err := l.bind(host); err != nil {
		return err
	}
	return l.Await(timeout)
}

// bind tells the link and its connections which server they belong to.
func (l *Link) bind(host *server.Server) error {
	account, err := host.LookupAccount(l.options.Account)
	if err != nil {
		return fmt.Errorf("attach to the NATS server: look up account %q: %w", l.options.Account, err)
	}
	limits, err := host.Varz(nil)
	if err != nil {
		return fmt.Errorf("attach to the NATS server: read its limits: %w", err)
	}
	l.account = account
	l.bindSenders(host, account)
	if err := l.FollowMappings(); err != nil {
		return fmt.Errorf("attach to the NATS server: read the mappings of account %q: %w", l.options.Account, err)
	}
	for _, c := range l.all() {
		c.out.limit(int(limits.MaxControlLine))
		c.join(host, account)
	}
	return nil
}

// awaitConnection waits until the first connection is attached.
func (l *Link) awaitConnection(timeout time.Duration) error {
	select {
	case <-l.up:
		return nil
	case <-l.closed:
		return ErrClosed
	case <-time.After(timeout):
	}
	l.mu.Lock()
	cause := l.lastError
	l.mu.Unlock()
	if cause == nil {
		cause = errors.New("the server did not dial the link; is Remote() among its leaf node remotes, and with Options.Local all of Remotes()?")
	}
	return fmt.Errorf("attach to the NATS server within %v: %w", timeout, cause)
}

// Interest reports whether any client anywhere in the NATS cluster subscribes
// to subject, or, as far as is known, beyond a gateway. It is false before Attach.
// Owner's goroutine only.
func (l *Link) Interest(subject string) bool {
	return isDone(l.attached) && (natsprivate.HasInterest(l.account, subject) || l.host.NumOutboundGateways() > 0 && l.out.groups.reaches(subject))
}

// InboxServer returns the name of this server if one of its clients subscribes to a subject outside of
// queue groups. Otherwise it returns "". Owner's goroutine only.
func (l *Link) InboxServer(subject string) string {
	if !isDone(l.attached) || !natsprivate.Match(l.account, subject).HasClient() {
		return ""
	}
	return l.host.Name()
}

// ReachesServer reports whether a message to a subject would reach the server of that name, which InboxServer
// has returned there. Owner's goroutine only.
func (l *Link) ReachesServer(name, subject string) bool {
	return isDone(l.attached) && (name == l.host.Name() || natsprivate.Match(l.account, subject).LeadTo(name))
}

// InterestIn reports whether a client of another account, anywhere in the NATS cluster,
// subscribes to subject. It is for messages that arrived. Owner's goroutine only.
func (l *Link) InterestIn(account, subject string) bool {
	other, err := l.host.LookupAccount(account)
	return err == nil && natsprivate.HasInterest(other, subject)
}

// SeesAllInterest reports whether InterestIn learns of every subscription that a message can
// reach. It may miss those beyond a gateway, and those of a hub that another member has dialled.
func (l *Link) SeesAllInterest() bool { return l.options.Local != nil && !l.options.Local.Outside }

// Others reports whether anybody but the links subscribes to a subject, in the NATS
// cluster or at a leaf node of it, or may do so beyond a gateway. It is for subjects of
// messages that arrived. Owner's goroutine only.
func (l *Link) Others(subject string) bool {
	g := &l.out.groups
	return l.host.NumOutboundGateways() > 0 || g.reaches(subject) || len(g.match([]byte(subject), nil)) > 0
}

// Unrouted returns those of some servers, by name, to which this one has no route: all of
// them before Attach. Owner's goroutine only.
func (l *Link) Unrouted(names ...string) []string {
	if !isDone(l.attached) {
		return names
	}
	routes, err := l.host.Routez(nil)
	if err != nil {
		return names
	}
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return slices.ContainsFunc(routes.Routes, func(r *server.RouteInfo) bool { return r.RemoteName == name })
	})
}

// Leave tells the link that its server is about to be shut down, so that it does not
// warn of a connection that is lost.
func (l *Link) Leave() {
	for _, c := range l.all() {
		c.leaving.Store(true)
	}
}

// Close drops the connection and waits until no callback runs any more. After
// Attach, shut the server down first, after Leave, otherwise it goes on dialling and complains.
func (l *Link) Close() error {
	l.Leave()
	l.bindSenders(nil, nil)
	if l.dialled.Load() {
		natsprivate.StopDialling(l.host, l.listener.Addr().String())
	}
	l.mu.Lock()
	if l.isClosed() {
		l.mu.Unlock()
		return ErrClosed
	}
	close(l.closed)
	if l.current != nil {
		_ = l.current.Close()
	}
	l.mu.Unlock()
	err := l.listener.Close()
	l.group.Wait()
	for _, c := range l.all()[1:] {
		err = errors.Join(err, c.Close())
	}
	if err != nil {
		return fmt.Errorf("close the link's listener: %w", err)
	}
	return nil
}

// isClosed reports whether Close was called.
func (l *Link) isClosed() bool { return isDone(l.closed) }

// isDone reports whether a channel that carries no values is closed.
func isDone(signal <-chan struct{}) bool {
	select {
	case <-signal:
		return true
	default:
		return false
	}
}
