package natsembed

import (
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/forecast"
	"holdfast/internal/natsfile"
	"holdfast/mesh/transport"
	"holdfast/node/config"
	"holdfast/node/jetstream"
	"holdfast/node/member"
	"holdfast/node/mqtt/broker/device"
	"holdfast/node/mqtt/mqttport"
	"holdfast/node/nats/bus"
	"holdfast/node/nats/natsprivate"
	"holdfast/node/serving/ratelimit"
)

// Options are the node's contribution to the links and routes.
type Options struct {
	// Keys and TLS secure the routes. TLS is from certs.Reloader.TLSConfig, and takes precedence.
	Keys *transport.Keyring
	TLS  *tls.Config
	// Deliver receives the client messages of the link with that index, on the link's goroutine.
	Deliver func(index int, chunk *bus.Chunk)
	// OnLoop runs a function on the event loop, and waits for it. It fails if the loop has ended. Member is
	// called there. Both are used only if the accounts change, with an operator, restricted users or leaf nodes.
	OnLoop func(func()) error
	Member func() *member.Member
	// DeviceService says whether the broker serves a new MQTT connection. Any goroutine calls it.
	DeviceService func() device.Service
	// DeviceInputs adds to the mailbox of an account's MQTT broker. It must neither block nor keep the slice. The reader
	// of a socket then calls ServeDevices, which may run the loop. Any other caller calls WakeLoop, which must not block.
	DeviceInputs           func(account string, inputs []device.Input)
	ServeDevices, WakeLoop func()
	// RateLimits apply to the clients of this node. Nil stands for none.
	RateLimits *ratelimit.Limits
	// Logins have protected the data. The ports that the files would open to the network instead stay closed.
	Logins forecast.Logins
	// Version is that of the program.
	Version string
	// MaxUnreadBytes is bus.Options.MaxUnread for each link.
	MaxUnreadBytes int
	Logger         *slog.Logger
}

// Links connect the node to each account that has JetStream, and to the system account. Every
// account has its own link, and the link's index is the account's index in Settings.Accounts.
type Links struct {
	included *included       // as of the start, with the node's additions
	written  *included       // as of the start, as the file has it, but without users
	ways     *topology       // without accounts
	oneEntry bool            // hubs or gateways must reach the cluster through one member
	options  *server.Options // as of the start
	first    Settings
	router   *Router
	devices  *mqttport.Port
	keeper   *keeper
	throttle *throttle
	watcher  *watcher // nil without an operator
	cluster  string
	logger   *slog.Logger

	deviceUsers atomic.Pointer[DeviceUsers]
	senderNames atomic.Pointer[map[string]string] // of each [[user]], by its logins and its nkey

	defaultName bool // the NATS cluster has the default name, with or without a suffix; see names.go

	// The loop owns these fields.
	places []*accountLink // by index; nil for an account that was removed
	list   []*accountLink // those that are not nil
	entry  entryChoice

	mu   sync.Mutex
	open map[*accountLink]bool // also those that the loop does not have; nil after Close
}

// OpenLinks reads nats.include, creates the links and prepares the options of the server that
// will dial them. A link remembers subscriptions that are made before the server runs.
func OpenLinks(cfg *config.Config, opts Options) (*Links, error) {
	if err := natsprivate.Check(); err != nil {
		return nil, err
	}
	in, err := readConfigured(cfg, true)
	if err != nil {
		return nil, err
	}
	if cfg.IsTemporary() && in.guard(cfg).LacksUsers {
		in.lock(lockedUser)
	} else if opts.Logins.HadUsers {
		in.lockIfOpen(cfg)
	}
	in.lockListeners(opts.Logins.Listeners, opts.Logger)
	if ignored := in.ignored(cfg); len(ignored) > 0 {
		opts.Logger.Info("ignoring settings in nats.include: the node's own configuration sets the listen addresses, logging, storage and cluster", "settings", ignored)
	}
	for _, warning := range natsfile.RepeatedSettings(cfg.NATS.Include) {
		opts.Logger.Warn("check the configuration", "note", warning)
	}
	in.logMosquitto(cfg, opts.Logger)
	ls := &Links{included: in, cluster: cfg.Cluster.Name, logger: opts.Logger, open: map[*accountLink]bool{}}
	ls.followSenders(in)
	ls.router = newRouter(cfg, opts)
	ls.throttle = &throttle{limits: opts.RateLimits, stopped: ls.router.done, senders: map[uint64]*sender{}}
	ls.devices = ls.newDevicePort(opts)
	if len(cfg.Cluster.Members) == 1 {
		// Members know each other's servers by the members' names, so a renamed server stays alone.
		ls.router.fixed = hasOwnCluster(in.options, cfg) || in.serverName != "" && in.serverName != cfg.Name
		ls.router.standby = !ls.router.fixed
	}
	ls.keeper = &keeper{links: ls, opts: opts, servers: len(cfg.Cluster.Members), byName: map[string]*accountLink{}}
	if err := ls.prepare(cfg); err != nil {
		ls.Close()
		return nil, err
	}
	return ls, nil
}

// prepare opens a link for each account that is known before the server runs, and completes the options.
func (ls *Links) prepare(cfg *config.Config) (err error) {
	in, k := ls.included, ls.keeper
	if ls.written, err = readSettings(cfg); err != nil {
		return err
	}
	ls.written.logins, ls.written.shortAckRules = in.logins, in.shortAckRules // they depend on the users' rights
	ls.written.forgetUsers()
	ls.ways = newTopology(in, ls.cluster, !ls.router.fixed)
	ls.oneEntry = ls.ways.routes && (ls.ways.uplinks || ls.ways.gateways && ls.ways.leafPort)
	if in.hasOperator() {
		ls.watcher = &watcher{keeper: k}
		k.plan, err = in.planOfKnownJWTs(ls.ways)
	} else {
		k.plan = in.planOfFile(ls.ways)
	}
	if err != nil {
		return err
	}
	fresh, err := k.open()
	if err != nil {
		return err
	}
	for _, l := range fresh {
		k.place(l)
	}
	ls.adopt(slices.Clone(k.places))
	k.told = k.settings()
	ls.first = k.told
	if ls.options, err = natsOptions(in.options, cfg, ls.router.security); err != nil {
		return err
	}
	return canListen(ls.options)
}

// listen opens the link to an account.
func (ls *Links) listen(account string, y layout, opts Options) (*accountLink, error) {
	l := &accountLink{name: account, layout: y}
	l.inspector = &inspector{account: account, opts: opts, throttle: ls.throttle, border: ls.ways.newAckBorder(account)}
	options := ls.linkOptions(l, opts)
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if ls.open == nil {
		return nil, bus.ErrClosed
	}
	var err error
	if l.Link, err = bus.Listen(options); err != nil {
		return nil, err
	}
	l.OnChecksAcks(l.inspector.require)
	ls.open[l] = true
	return l, nil
}

// adopt gives the loop other links.
func (ls *Links) adopt(places []*accountLink) {
	ls.places, ls.list = places, slices.DeleteFunc(slices.Clone(places), func(l *accountLink) bool { return l == nil })
}

// linkOptions returns the options of the link to an account.
func (ls *Links) linkOptions(l *accountLink, opts Options) bus.Options {
	account, logger := l.name, ls.logger
	if account != server.DEFAULT_GLOBAL_ACCOUNT {
		logger = logger.With("account", account)
	}
	return bus.Options{
		Account:     account,
		LeafCluster: leafCluster(ls.cluster, account),
		Handler:     func(chunk *bus.Chunk) { opts.Deliver(int(l.place.Load()), chunk) },
		Local:       l.layout.local,
		MaxUnread:   opts.MaxUnreadBytes,
		Refuse:      jetstream.RefuseBusy[bus.Message],
		Drained:     opts.WakeLoop,
		UserOf:      ls.senderName,
		Logger:      logger,
	}
}

// leafCluster returns the cluster name that a link presents to the server. The name is the same
// on all nodes, so a link receives nothing from another node's link. It differs between
// accounts, so messages that one account imports from another do pass between their links. The
// account name is hashed because a cluster name does not allow every character.
func leafCluster(cluster, account string) string {
	if account == server.DEFAULT_GLOBAL_ACCOUNT {
		return "holdfast-" + cluster
	}
	sum := sha256.Sum256([]byte(account))
	return fmt.Sprintf("holdfast-%s-%x", cluster, sum[:8])
}

// Settings are the parts of the NATS configuration that the node's JetStream must follow.
type Settings struct {
	Accounts   []member.Account // each with its link
	Domain     string
	MaxPayload int // bytes
	Batches    jetstream.BatchLimits
	Strict     bool // API requests with unknown fields are refused
}

// Settings returns the settings with which the member starts. It is told of changes through Options.Member.
func (ls *Links) Settings() Settings { return ls.first }

// ServerRouter returns the router of the server that dials these links.
func (ls *Links) ServerRouter() *Router { return ls.router }

// Flush sends the buffered output of every link.
func (ls *Links) Flush() {
	for _, link := range ls.list {
		link.Flush()
	}
}

// Fence requests a fence on every link. Once a link has passed its fence, the server has
// delivered everything that it sent before it saw the request.
func (ls *Links) Fence() []uint64 {
	fences := make([]uint64, len(ls.places))
	for _, link := range ls.list {
		fences[link.place.Load()] = link.Fence()
		link.Flush()
	}
	return fences
}

// NoteFence records that the node has handled a chunk with that fence from the link with that index.
func (ls *Links) NoteFence(index int, fence uint64) {
	if link := ls.places[index]; link != nil {
		link.fenced = max(link.fenced, fence)
	}
}

// Passed reports whether every link has passed the fence that Fence returned for it.
func (ls *Links) Passed(fences []uint64) bool {
	for index, fence := range fences {
		if link := ls.places[index]; link != nil && link.fenced < fence {
			return false
		}
	}
	return true
}

// all returns the links that are open. Any goroutine may call it.
func (ls *Links) all() []*accountLink {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	return slices.Collect(maps.Keys(ls.open))
}

// leave prepares the links for the shutdown of the server.
func (ls *Links) leave() {
	ls.router.stop()
	for _, link := range ls.all() {
		link.Leave()
	}
}

// isClosed reports whether the server or the links are shutting down.
func (ls *Links) isClosed() bool {
	select {
	case <-ls.router.done:
		return true
	default:
		return false
	}
}

func (ls *Links) close(link *accountLink) {
	ls.mu.Lock()
	delete(ls.open, link)
	ls.mu.Unlock()
	link.Close()
}

// Close closes the links. If a server was started, shut it down first.
func (ls *Links) Close() {
	ls.router.stop()
	ls.mu.Lock()
	open := ls.open
	ls.open = nil
	ls.mu.Unlock()
	for link := range open {
		link.Close()
	}
	if resolver := ls.included.options.AccountResolver; resolver != nil {
		resolver.Close()
	}
}

// onBeat shortens a pause of at least watchInterval, so that it ends at a multiple of that on the wall clock. An idle node wakes
// then anyway, for its heartbeats.
func onBeat(pause time.Duration) time.Duration {
	return pause - time.Duration(time.Now().Add(pause).UnixNano())%watchInterval
}

// repeat calls do until the server stops, first after watchInterval. do returns the pause before the next call.
func (ls *Links) repeat(do func() time.Duration) {
	for timer := time.NewTimer(watchInterval); ; timer.Reset(onBeat(do())) {
		select {
		case <-ls.router.done:
			return
		case <-timer.C:
		}
	}
}
