package node

import (
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"
	_ "time/tzdata" // time zones for schedules; the system may have none

	"holdfast/internal/buffers"
	"holdfast/internal/host"
	"holdfast/internal/host/beacon"
	"holdfast/internal/mqtt/bridge"
	"holdfast/mesh"
	"holdfast/node/config"
	"holdfast/node/edits"
	"holdfast/node/embedding/natsembed"
	"holdfast/node/jetstream"
	"holdfast/node/member"
	"holdfast/node/process/peering"
	"holdfast/node/process/reload"
	"holdfast/node/recovery/recorder"
	"holdfast/node/serving/ratelimit"
	"holdfast/node/status/collect/clients"
	"holdfast/node/status/collect/history"
	"holdfast/node/status/collect/statusbuilder"
	"holdfast/node/status/collect/workmeter"
	"holdfast/node/status/events"
	"holdfast/node/status/journal"
	"holdfast/node/status/monitor"
	"holdfast/node/status/nodestatus"
	"holdfast/wal"
)

// Node is one running member. It runs from Start until Stop or Kill, or until it ends by itself.
type Node struct {
	config     *config.Config // as of the start; a reload does not change it
	logger     *slog.Logger
	storeLimit int64 // in bytes; 0: none; a reload changes it on the loop

	releasePorts func() // see peering.WithOwnEntry

	keys     wal.Keys
	dir      *wal.Dir
	links    *natsembed.Links
	monitor  *monitor.Monitor
	clients  atomic.Pointer[clients.Directory] // nil until the NATS server runs
	beacon   *beacon.Beacon                    // nil if the node could not announce its monitor
	http     *httpServer                       // nil without http.listen
	board    *nodestatus.Board
	journal  *journal.Journal
	mail     *mailbox
	loop     *loop
	notify   *host.Notifier
	opening  *statusbuilder.Opening
	meter    *workmeter.Meter
	archives archives
	record   *recorder.Recorder
	tunnels  tunnels
	reloader *reload.Reloader
	reviewer *edits.Reviewer

	rateLimits ratelimit.Limits

	// announced is the content of this node's hello on the mesh. The loop writes it.
	announced atomic.Pointer[mesh.Status]

	// The loop owns these fields.
	member      *member.Member
	environment *environment
	server      *natsembed.Server // nil until it runs
	listens     bool              // the server accepts clients
	copyRate    int               // nats.copy_kbit_per_s in bytes per second
	chunks      []arrived         // client messages that are not handled yet
	devices     deviceQueue       // the same for MQTT
	bridges     []*bridge.Settings
	mqtt        config.MQTT
	peers       *peering.Peers
	history     *history.History
	observer    *statusbuilder.Observer
	uptime      host.Uptime

	done chan struct{}
	err  error // valid once done is closed
}

// Start starts a node and returns once it accepts connections. It does not wait for the cluster;
// WaitServing does. A nil logger stands for slog.Default().
func Start(cfg *config.Config, logger *slog.Logger) (*Node, error) {
	logger = cmp.Or(logger, slog.Default())
	cfg, releasePorts, err := peering.WithOwnEntry(cfg)
	if err != nil {
		return nil, err
	}
	n := &Node{config: cfg, logger: logger, releasePorts: releasePorts, mail: newMailbox(), notify: host.NewNotifier(logger), board: nodestatus.NewBoard(),
		uptime: host.NewUptime(), meter: workmeter.NewMeter(time.Now), done: make(chan struct{})}
	n.loop, n.environment, n.reloader = newLoop(n), &environment{node: n}, n.newReloader()
	n.opening = statusbuilder.NewOpening(n.board, n.notify, logger)
	n.journal = n.newJournal()
	n.setRateLimits(cfg)
	if n.peers, err = peering.New(cfg, n.environment, logger); err != nil {
		n.release()
		return nil, err
	}
	if err := n.open(); err != nil {
		if n.record != nil {
			n.record.Abandon()
		}
		n.journal.Close(events.StopAfterError)
		n.release()
		return nil, advised(refusal(err), cfg.Name)
	}
	identity, meshAddress := n.member.Identity(), n.environment.session.transport.Addr() // before the loop owns them
	lastIndex := n.member.Store().Last()
	n.peers.WatchCertificate()
	go n.reviewer.Watch(n.done)
	go n.run()
	go n.record.Next.Watch(n.done)
	n.awaitLead()
	n.noteUnimportedDatabase(lastIndex)
	if err := n.startServer(); err != nil {
		n.journal.Close(events.StopAfterError)
		n.Kill()
		return nil, cmp.Or(n.err, refusal(err)) // if the node ended by itself, its error is the cause
	}
	facts := []any{"member", cfg.Name, "cluster", cfg.Cluster.Name, "store", identity.Store, "lineage", identity.Lineage,
		"clients", n.ClientAddr(), "monitor", n.MonitorAddr(), "mesh", meshAddress, "directory", cfg.Store}
	if address := n.MQTTAddr(); address != nil {
		facts = append(facts, "mqtt", address)
	}
	logger.Info("started", facts...)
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
	if err = n.refuseOlderStore(); err != nil { // before the opening, which raises the store's boot counter
		return err
	}
	if n.dir, err = wal.OpenDir(cfg.Store, ownerOf(cfg), n.opening.StoreOptions(n.storeLimit, n.keys)); err != nil {
		return err
	}
	n.journal.Open(n.journalPlaces, n.keys)
	n.record = recorder.Open(cfg, n.peerBoots, n.logger)
	n.history = history.New(n.journal, time.Now)
	n.observer = statusbuilder.New(statusbuilder.Options{Config: cfg, Version: Version, Loop: n.environment, Board: n.board, Notify: n.notify,
		Meter: n.meter, History: n.history, Peers: n.peers, Reloader: n.reloader, Logger: n.logger, StoreLimitBytes: n.storeLimit, Record: n.record.Keeper,
		NextWait: n.record.Next.Warning, HTTPAddr: n.HTTPAddr, RateLimits: &n.rateLimits, Journal: n.journal})
	if err = n.openReviewer(); err != nil {
		return err
	}
	if err = n.listenMonitor(); err != nil {
		return err
	}
	if err = n.listenHTTP(); err != nil {
		return err
	}
	if err = n.openLinks(); err != nil {
		return err
	}
	n.openArchives()
	if err = n.openMember(); err != nil {
		return err
	}
	if err = n.links.NameServer(cfg, n.member.Identity().Store.String()); err != nil {
		return err
	}
	n.noteRestore()
	n.logRaiseAhead()
	n.observer.Watch(n.member, n.links)
	n.publishStatus(0)
	return nil
}

func (n *Node) openMember() (err error) {
	settings, memory := n.links.Settings(), host.UsableMemory()
	storeInMemory := n.config.StoreInMemory()
	memoryLimits := host.WatchMemory(storeInMemory)
	streaming, err := n.openStreaming()
	if err != nil {
		return err
	}
	n.setCopyRate(n.config)
	definitions, err := natsembed.Definitions(n.config.NATS.Include, n.config.Definitions())
	if err != nil {
		return err
	}
	n.bridges, err = n.readBridges(n.config)
	if err != nil {
		return err
	}
	n.observer.SetBridges(n.bridges)
	n.mqtt = n.config.MQTT
	uplinkDelay, _ := n.links.MigrateDelay()
	n.member, err = member.Open(member.Options{
		Name: n.config.Name, Cluster: n.config.Cluster.Name, Members: peering.MemberNames(n.config, false), Leaving: peering.MemberNames(n.config, true),
		Routes:   peering.RoutesAddresses(n.config),
		Contacts: n.peers.FollowContacts, Visitors: n.peers.AdmitVisitors, Reachable: n.peers.Reachability(), Outage: n.peers.Outage,
		Continue: n.config.ContinueWhenLost(), AvoidLeading: n.config.Cluster.AvoidLeading, Uplinks: n.observer.UplinksOf, UplinkDelay: uplinkDelay,
		QuarantineStores: n.config.Quarantine.Stores, QuarantineBytes: int64(n.config.Quarantine.MB) << 20,
		ScrubBytesPerSecond: n.config.ScrubMBPerSecond << 20,
		ScrubInterval:       n.config.ScrubInterval,
		ReturnMemory:        host.ReturnMemory,
		Dir:                 n.dir, Environment: n.environment, Levels: n.environment, Raised: n.recordRaise, Flush: n.environment.Flush,
		Accounts: settings.Accounts, LacksAccount: n.links.LookUp, Definitions: definitions,
		Streaming: streaming, MQTT: n.mqttSetup(), Domain: settings.Domain, MaxPayload: settings.MaxPayload, Batches: settings.Batches,
		CopyRate: func() int { return n.copyRate }, DiskBytes: n.diskBytes,
		Zone: time.LoadLocation, Server: n.serverInfo, Inspect: n.inspectServer, Reload: n.reloader.Force, Storage: n.storage(settings.Strict),
		Memory: func(storeBytes int64) member.Memory {
			return member.Memory{Limit: memoryLimits(storeBytes).Usable, HoldsStore: storeInMemory}
		},
		MaxQueued: jetstream.MaxQueuedWithin(memory), TailBytes: buffers.MessageCache.Of(memory), FeedBytes: buffers.RaftTail.Of(memory),
		Now: func() int64 { return time.Now().UnixNano() }, Elapsed: n.uptime.Elapsed, IsHeapFull: natsembed.IsHeapFull,
		Random: randomNumber, Restoring: n.notify.ReceivingSnapshot, Alive: n.opening.Reading, Logger: n.logger, Meter: recordingMeter{n.meter, n.journal},
		Archives: n.archives.holds, Applied: n.archives.offer,
		LocalArchive: n.record.LocalArchive(n.archives.local), Record: n.record.Keeper.Lineages,
	})
	return err
}

// randomNumber draws 64 bits from the operating system.
func randomNumber() uint64 {
	var b [8]byte
	rand.Read(b[:]) // it never returns an error
	return binary.LittleEndian.Uint64(b[:])
}
