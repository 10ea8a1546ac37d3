package member

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"holdfast/mesh"
	"holdfast/node/machine"
	"holdfast/node/member/internal/declare"
	"holdfast/node/member/internal/digest"
	"holdfast/node/member/internal/fitness"
	"holdfast/node/member/internal/frame"
	"holdfast/node/member/internal/frontends"
	"holdfast/node/member/internal/handoff"
	"holdfast/node/member/internal/level"
	"holdfast/node/member/internal/liveness"
	"holdfast/node/member/internal/logclock"
	"holdfast/node/member/internal/msgcache"
	"holdfast/node/member/internal/reach"
	"holdfast/node/member/internal/readindex"
	"holdfast/node/member/internal/recall"
	"holdfast/node/member/internal/repair"
	"holdfast/node/member/internal/stall"
	"holdfast/node/member/internal/tick"
	"holdfast/node/member/internal/transfer"
	"holdfast/node/member/internal/upkeep/checkpoint"
	"holdfast/node/member/internal/upkeep/compaction"
	"holdfast/node/member/internal/upkeep/erasure"
	"holdfast/node/member/internal/upkeep/packing"
	"holdfast/node/member/internal/upkeep/retention"
	"holdfast/node/member/internal/upkeep/scrub"
	"holdfast/node/member/internal/upkeep/space"
	"holdfast/node/mqtt/mqttgateway"
	"holdfast/node/replica"
	"holdfast/node/serving/forward"
	"holdfast/node/serving/frontend"
	"holdfast/protocol"
	"holdfast/wal"
)

// session runs one store, from opening it until it is closed, replaced by a snapshot or
// quarantined. It owns the apply loop and the role of the member, and dispatches events to its
// components. Its exported methods are those that the components call back.
type session struct {
	// These belong to the member and outlive the session.
	options     *Options
	environment Environment
	logger      *slog.Logger
	peers       *frame.Peers
	clock       *logclock.Clock
	origin      *forward.Origin
	mqtt        *mqttgateway.Gate
	brokers     brokers
	repairs     *repair.Totals

	store    *wal.Store
	log      *repair.Log // the store as the replica reads it
	identity protocol.Identity
	machine  *machine.Machine
	replica  *replica.Replica
	level    *level.Keeper

	definitions *declare.Keeper

	ticks     tick.Counter
	links     *liveness.Links
	announced uint64 // the counter of the status in the hello
	forming   bool   // true from a blank store until all members are voters

	effects  replica.Effects
	released []protocol.Entry // wait to be applied
	results  machine.Results
	commits  commitSaver
	held     heldWrites
	behind   bool // settle ran out of time
	grown    int  // bytes applied since the last step of compaction and checkpoints

	appliedBytes int64 // in this session

	tenure    handoff.Tenure
	leadSince time.Time // tenure.Since as a time of the log
	refused   bool      // the log has refused a batch of this tenure

	// Serving clients.
	frontends frontends.Set
	queue     *frontend.Queue
	leader    *forward.Leader
	served    []accountFrontends // by the index in Options.Accounts
	messages  *msgcache.Cache
	barriers  *readindex.Barriers
	readGate  readindex.Gate
	pulls     *recall.Tracker
	handoff   *handoff.Coordinator
	kept      kept
	// Upkeep of the store.
	space       *space.Monitor
	retention   *retention.Policy
	checkpoints *checkpoint.Checkpointer
	compactor   *compaction.Compactor
	eraser      *erasure.Eraser
	packer      *packing.Packer
	scrubber    *scrub.Scrubber
	directory   *scrub.Checker
	repairer    *repair.Repairer
	// Snapshot transfer.
	sender   *transfer.Sender
	receiver *transfer.Receiver
	backups  *transfer.Backups
	reading  archiveReading
	// Health.
	disk       *stall.Detector
	accounts   *reach.Accounts
	routes     *reach.Routes
	ranking    *fitness.Ranking
	comparison *digest.Comparison

	ended      ending
	cause      error
	activation *mesh.Activation // for endInstall: the identity that the snapshot gets
	stop       mesh.Position    // after an orderly stop
	closed     bool
	// refusesEntries is true during an orderly stop; see finish.go.
	refusesEntries bool
}

// ending says why a session has ended, and so what the member does next.
type ending uint8

const (
	running       ending = iota
	endReopen            // the store has a new identity: open it again
	endInstall           // the received snapshot replaces the store
	endRestore           // the staged log of the archive replaces the blank store
	endQuarantine        // the store cannot be trusted or was discarded: quarantine it
	endReattach          // the store's file was removed: write it again
	endStop              // the member ends
)

// startSession opens the current store and builds everything that runs on it.
func (m *Member) startSession() (*session, error) {
	store, err := m.options.Dir.Open()
	if err != nil {
		return nil, err
	}
	s := &session{
		options: &m.options, environment: m.options.Environment, logger: m.options.Logger,
		peers: &m.peers, clock: m.clock, origin: m.origin, mqtt: m.mqtt, repairs: &m.repairs,
		store: store, identity: store.Meta().Identity,
	}
	wait := 0
	if m.session == nil { // only a store that this process finds can have been rolled back
		wait = startTicks
	}
	archive := m.describeArchive(s.identity.Lineage.Blank())
	if err = s.restore(&m.heard, wait, archive); err == nil {
		m.followMembers(s)
		s.buildComponents()
		s.definitions = s.newDefinitionKeeper(&m.file)
		s.kept.earlier = m.options.Dir.TakeWatchers()
		s.openFrontends(m.buildFrontends)
		s.origin.Hold(s.level.HoldsClients())
		status := s.replica.Local().Status
		s.announced = status.Counter
		err = s.environment.Begin(store, status)
	}
	if err != nil {
		store.Close() // the first error is the one that counts
		return nil, err
	}
	s.level.Begin()
	return s, nil
}

// buildComponents creates the components. It lists everything that each of them can reach.
func (s *session) buildComponents() {
	o, peers, ticks, logger := s.options, s.peers, &s.ticks, s.logger

	s.clock.Use(calendar{s})
	s.links = liveness.New(ticks)
	s.messages = msgcache.New(s.store, ticks, o.TailBytes)
	s.barriers = readindex.New(readindex.Config{
		Peers: peers, Ticks: ticks, Replica: s.replica, Lineage: s.identity.Lineage,
		Applied: func() uint64 { return s.machine.Applied() }, Done: s.barriered,
	})
	s.pulls = recall.New(peers, ticks, &s.frontends, len(o.servedAccounts()))
	s.handoff = handoff.New(handoff.Config{
		Host: s, Peers: peers, Ticks: ticks, Logger: logger, Replica: s.replica, Responsive: s.links.Responsive,
		Compare: func(a, b string) int { return s.ranking.Compare(a, b) },
	})

	s.space = space.New(space.Config{
		Peers: peers, Ticks: ticks, Logger: logger, Store: s.store, Replica: s.replica,
		Admit: func(bytes, turnover int64) {
			s.queue.Admit(bytes)
			s.queue.AdmitTurnover(turnover)
			s.origin.SetFreeSpace(bytes)
		},
		AdmitReserve: func(spare, reserve int64) { frontend.AdmitReserve(s.queue, spare, reserve) },
	})
	s.retention = retention.New(retention.Config{
		Peers: peers, Ticks: ticks, Replica: s.replica, Space: s.space, Linked: s.links.Names,
		First: s.store.First, Surplus: func() int64 { return s.machine.Surplus() }, MaxBytes: o.HoldBytes, Archives: o.Archives,
	})
	s.checkpoints = checkpoint.New(checkpoint.Config{
		Ticks: ticks, Machine: s.machine, Store: s.store, Replica: &upkeepQueue{Replica: s.replica, environment: s.environment},
		Horizon: s.retention.Horizon, Short: s.space.NeedsCheckpoints, Background: s.Background,
		MaxBytes: o.CheckpointBytes, Interval: o.CheckpointInterval, CaptureWork: o.CaptureWork,
	})
	s.compactor = compaction.New(compaction.Config{
		Host: s, Ticks: ticks, Logger: logger, Machine: s.machine, Store: s.store,
		Checkpoints: s.checkpoints, Headroom: s.space.Headroom, Refusing: s.space.Refusing, SlackBytes: o.RewriteSlackBytes,
	})
	s.eraser = erasure.New(erasure.Config{
		Ticks: ticks, Machine: s.machine, Store: s.store, Checkpoints: s.checkpoints, Horizon: s.retention.Horizon, HurryLeader: s.hurryErasures,
	})
	s.packer = packing.New(packing.Config{
		Host: s, Ticks: ticks, Machine: s.machine, Store: s.store, Checkpoints: s.checkpoints, Free: s.space.Local,
	})
	scrubbing := scrub.Config{
		Host: s, Ticks: ticks, Logger: logger, Dir: o.Dir, Store: s.store, Elapsed: o.Elapsed,
		BytesPerSecond: o.ScrubBytesPerSecond, Interval: o.ScrubInterval,
	}
	s.scrubber, s.directory = scrub.New(scrubbing), scrub.NewChecker(scrubbing)
	s.repairer = repair.New(repair.Config{
		Host: s, Peers: peers, Ticks: ticks, Logger: logger, Store: s.store, Machine: s.machine, Links: s.links,
		Totals: s.repairs, Random: o.Random, Receiving: func() bool { return s.receiver.Active() }, Scrub: s.scrubber.Request,
	})
	s.log.Repairer = s.repairer

	s.sender = transfer.NewSender(transfer.SenderConfig{
		Peers: peers, Ticks: ticks, Logger: logger, Store: s.store, Replica: s.replica,
		Checkpoints: s.checkpoints, Retention: s.retention, ChunkBytes: o.CopyChunkBytes,
		Repairs: s.repairer, Background: s.Background, StoreFailed: s.StoreFailed,
	})
	s.receiver = transfer.NewReceiver(transfer.ReceiverConfig{
		Peers: peers, Ticks: ticks, Logger: logger, Dir: o.Dir, Store: s.store, Replica: s.replica,
		Random: o.Random, Background: s.Background, Progress: o.Restoring,
	})
	s.backups = transfer.NewBackups(transfer.BackupsConfig{
		Ticks: ticks, Store: s.store, Replica: s.replica, Checkpoints: s.checkpoints, Erasures: s.eraser,
		Applied: func() uint64 { return s.machine.Applied() }, Barrier: s.barriers.Request,
	})

	s.disk = stall.New(stall.Config{
		Ticks: ticks, Replica: s.replica, Path: s.store.Path, Exhausted: s.space.Exhausted, Lack: s.store.Lack,
	})
	s.accounts = reach.NewAccounts(peers, s.links.Responsive, o.reachedAccounts(), logger)
	s.accounts.Lacks = o.LacksAccount
	s.routes = reach.NewRoutes(reach.RoutesConfig{
		Peers: peers, Ticks: ticks, Logger: logger, Addresses: o.Routes,
		IsLinked: s.links.IsLinked,
	})
	s.routes.SetAccounts(o.reachedAccounts())
	s.ranking = fitness.New(fitness.Config{
		Host: s, Peers: peers, Ticks: ticks, Replica: s.replica, Disk: s.disk, Space: s.space, Routes: s.routes, Handoff: s.handoff,
		Linked: s.links.Names, Uplinks: o.Uplinks, UplinkDelay: o.UplinkDelay,
		Avoids: func() bool { return o.AvoidLeading || s.repairs.Failing() },
	})
	s.comparison = digest.New(peers, s.identity, s.machine.Stamp(), logger)
}

// Running reports whether the session has not ended yet.
func (s *session) Running() bool { return s.ended == running }

// Background runs work beside the loop; see Environment.
func (s *session) Background(work, done func()) { s.environment.Background(work, done) }

// end ends the session. Only the first reason counts.
func (s *session) end(how ending, cause error) {
	if s.Running() {
		s.ended, s.cause = how, cause
	}
}

// StoreFailed ends the session after an error of its store. Two errors are not the store's fault: a
// format of another release, and a write that this program should not have made. They stop the
// member, because otherwise every member might quarantine its store in turn.
func (s *session) StoreFailed(err error) {
	switch {
	case errors.Is(err, protocol.ErrUnknownFormat):
		s.end(endStop, fmt.Errorf("%w: %w", ErrUnreadable, err))
	case errors.Is(err, wal.ErrInvalidWrite):
		s.end(endStop, err)
	case errors.Is(err, wal.ErrRemoved):
		s.end(endReattach, err)
	default:
		s.end(endQuarantine, err)
	}
}

// finish ends the session in order, with a checkpoint.
func (s *session) finish() {
	s.handoff.End()
	if s.checkpoints.Finish() {
		s.settle()
	}
	if s.tenure.Serving { // no member took over
		s.endTenure(s.machine.Applied() >= s.lastIndex(), s.frontends.Shutdown)
	}
	s.origin.Abandon()
	s.stop = s.replica.StopPosition(s.machine.Applied())
	s.end(endStop, nil)
}

// close stops everything that runs on the store, and closes the store. It returns the fate of a
// store that the session has given up.
func (s *session) close() (fate, error) {
	if s.closed {
		return fate{}, nil
	}
	s.closed = true
	if s.tenure.Serving {
		s.endTenure(false, s.frontends.Follow)
	}
	s.frontends.Retire()
	s.saveKept()
	s.frontends.EachReader(frontend.FollowerReader.CloseDirect)
	s.frontends.EachReporter(frontend.Reporter.Silence)
	s.reading.interrupt()
	s.writeHeld()
	s.environment.End()
	s.reading.close()
	s.receiver.Close()
	s.sender.Close()
	s.backups.Close()
	fate := s.judgeStore()
	err := s.store.Close()
	fate.contained = fate.contained && err == nil
	return fate, err
}

// releaseState drops every reference of a closed session to its state machine, so that the old
// state and the next one need not fit into memory together. The session can still report its status.
func (s *session) releaseState() {
	s.machine, s.results = machine.New(machine.Options{}), machine.Results{}
	s.frontends, s.queue, s.messages, s.compactor = frontends.Set{}, nil, nil, nil
	s.leader, s.served, s.packer = nil, nil, nil
	s.origin.End()
	s.checkpoints.ReleaseMachine()
	s.eraser.ReleaseMachine()
	s.repairer.ReleaseMachine()
}
