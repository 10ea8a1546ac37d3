package node

import (
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
	_ "time/tzdata" // time zones for schedules; the system may have none

	"holdfast/mesh/transport"
	"holdfast/node/config"
	"holdfast/node/internal/activity"
	"holdfast/node/internal/admin"
	"holdfast/node/internal/host"
	"holdfast/node/internal/lastbackup"
	"holdfast/node/internal/natsembed"
	"holdfast/node/internal/roster"
	"holdfast/node/jetstream"
	"holdfast/node/member"
	"holdfast/wal"
)

// Node is one running member. It runs from Start until Stop or Kill, or until it ends by itself.
type Node struct {
	config     *config.Config // as of the start; a reload does not change it
	logger     *slog.Logger
	storeLimit int64 // in bytes; 0: none

	keys     wal.Keys
	dir      *wal.Dir
	links    *natsembed.Links
	monitor  *admin.Monitor
	board    *admin.Board
	mail     *mailbox
	loop     *loop
	notify   *host.Notifier
	opening  *openProgress
	observer observer
	upkeep   upkeep

	reloading sync.Mutex // held during Reload

	// presence is the content of this node's hello on the mesh. The loop writes it.
	presence atomic.Pointer[transport.Presence]

	// The loop owns these fields.
	member      *member.Member
	environment *environment
	server      *natsembed.Server      // nil until it runs
	listens     bool                   // the server accepts clients
	chunks      []arrived              // client messages that are not handled yet
	refusals    map[string]lastRefusal // by the other member's name
	history     foundingHistory
	peers       peerReports
	peering     peering
	uplinks     uplinkWatch
	fleet       fleetReporter
	keptUp      bool // the member has caught up with the leader at least once
	uptime      host.Uptime

	done chan struct{}
	err  error // valid once done is closed
}

// Start starts a node and returns once it accepts connections. It does not wait for the cluster;
// WaitServing does. A nil logger stands for slog.Default().
func Start(cfg *config.Config, logger *slog.Logger) (*Node, error) {
	logger = cmp.Or(logger, slog.Default())
	cfg, err := withOwnEntry(cfg)
	if err != nil {
		return nil, err
	}
	n := &Node{config: cfg, logger: logger, mail: newMailbox(), notify: host.NewNotifier(logger), board: admin.NewBoard(),
		uptime: host.NewUptime(), refusals: map[string]lastRefusal{}, done: make(chan struct{})}
	n.loop, n.fleet = newLoop(n), newFleetReporter(cfg)
	n.observer.meter = activity.NewMeter(time.Now)
	n.opening = &openProgress{board: n.board, notify: n.notify, logger: logger}
	loaded, err := n.loadCredentials(cfg)
	if err != nil {
		return nil, err
	}
	n.peering = peering{roster: roster.New(cfg.Name, cfg.Cluster.Members, loaded.keys), opened: cfg, tls: loaded.tls}
	if err := n.open(); err != nil {
		n.release()
		return nil, advised(refusal(err), cfg.Name)
	}
	identity, mesh := n.member.Identity(), n.environment.session.transport.Addr() // before the loop owns them
	go n.run()
	if loaded.certificate != nil {
		go loaded.certificate.WatchExpiry(n.done)
	}
	n.awaitLead()
	if err := n.startServer(); err != nil {
		n.Kill()
		return nil, cmp.Or(n.err, refusal(err)) // if the node ended by itself, its error is the cause
	}
	logger.Info("started", "member", cfg.Name, "cluster", cfg.Cluster.Name, "store", identity.Store, "lineage", identity.Lineage,
		"clients", n.ClientAddr(), "monitor", n.MonitorAddr(), "mesh", mesh, "directory", cfg.Store)
	return n, nil
}

// open acquires the node's resources. The steps that fail most cheaply come first.
func (n *Node) open() (err error) {
	cfg := n.config
	if n.storeLimit, err = natsembed.StoreLimitBytes(cfg); err != nil {
		if cfg.StoreKeyFile == "" { // the key may be in that file, as a variable that is not set
			err = withNeededKey(err, cfg)
		}
		return err
	}
	if n.keys, err = startKeys(cfg); err != nil {
		return fmt.Errorf("%w: %w", ErrRefused, err)
	}
	if n.dir, err = wal.OpenDir(cfg.Store, ownerOf(cfg), n.opening.storeOptions(n.storeLimit, n.keys)); err != nil {
		return err
	}
	n.upkeep.backups = lastbackup.Open(cfg.Store, n.logger)
	if n.monitor, err = admin.Listen(admin.Options{Address: cfg.Monitor.Listen, Board: n.board, Operator: operator{n}, Logger: n.logger, Routes: n.addRoutes}); err != nil {
		return err
	}
	if err = n.openLinks(); err != nil {
		return err
	}
	if err = n.openMember(); err != nil {
		return err
	}
	if err = n.links.NameServer(cfg, n.member.Identity().Store.String()); err != nil {
		return err
	}
	n.publishStatus(0)
	return nil
}

func (n *Node) openMember() (err error) {
	n.environment = &environment{node: n}
	settings, memory := n.links.Settings(), host.UsableMemory()
	storeInMemory := n.config.StoreInMemory()
	memoryLimit := host.WatchMemory(storeInMemory)
	streaming, err := n.openStreaming()
	if err != nil {
		return err
	}
	uplinkDelay, _ := n.links.MigrateDelay()
	n.member, err = member.Open(member.Options{
		Name: n.config.Name, Cluster: n.config.Cluster.Name, Members: memberNames(n.config, false), Leaving: memberNames(n.config, true),
		Routes: routesAddresses(n.config), Contacts: n.followContacts, Visitors: n.admitVisitors, Reachable: n.reachability(), Outage: n.outage,
		Continue: n.config.ContinueWhenLost(), AvoidLeading: n.config.Cluster.AvoidLeading, Uplinks: n.uplinksOf, UplinkDelay: uplinkDelay,
		QuarantineStores: n.config.Quarantine.Stores, QuarantineBytes: int64(n.config.Quarantine.MB) << 20,
		ScrubBytesPerSecond: n.config.ScrubMBPerSecond << 20,
		Dir:                 n.dir, Environment: n.environment, Levels: n.environment, Flush: n.environment.Flush,
		Accounts: settings.Accounts, LacksAccount: n.links.LookUp,
		Streaming: streaming, Domain: settings.Domain, MaxPayload: settings.MaxPayload, Batches: settings.Batches,
		Zone: time.LoadLocation, Server: n.serverInfo, Inspect: n.inspectServer, Reload: n.Reload, Storage: n.storage(settings.Strict),
		Memory: func(storeBytes int64) member.Memory {
			return member.Memory{Limit: memoryLimit(storeBytes), HoldsStore: storeInMemory}
		},
		MaxQueued: jetstream.MaxQueuedWithin(memory), TailBytes: host.BufferBytes(32<<20, memory), FeedBytes: host.BufferBytes(16<<20, memory),
		Now: func() int64 { return time.Now().UnixNano() }, Elapsed: n.uptime.Elapsed,
		Random: randomNumber, Restoring: n.notify.ReceivingSnapshot, Alive: n.opening.reading, Logger: n.logger, Meter: n.observer.meter,
	})
	return err
}

// Status returns the node's last status, which is at most one tick old unless the loop is blocked.
func (n *Node) Status() *Status { return n.board.Status() }

// Done is closed once the node has ended; Err then says why.
func (n *Node) Done() <-chan struct{} { return n.done }

// Err waits for the node's end and returns its cause, or nil after Stop.
func (n *Node) Err() error {
	<-n.done
	return n.err
}

// release frees the resources that Start acquired.
func (n *Node) release() {
	if n.monitor != nil {
		n.monitor.Close()
	}
	if n.server != nil {
		n.server.Shutdown()
	}
	if n.links != nil {
		n.links.Close()
	}
	if n.dir != nil {
		n.dir.Close()
	}
}

// randomNumber draws 64 bits from the operating system.
func randomNumber() uint64 {
	var b [8]byte
	rand.Read(b[:]) // it never returns an error
	return binary.LittleEndian.Uint64(b[:])
}
