package statusbuilder

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"time"

	"holdfast/internal/host"
	"holdfast/internal/mqtt/bridge"
	"holdfast/internal/sites/silentsite"
	"holdfast/node/config"
	"holdfast/node/embedding/natsembed"
	"holdfast/node/machine"
	"holdfast/node/member"
	"holdfast/node/process/peering"
	"holdfast/node/process/reload"
	"holdfast/node/recovery/record"
	"holdfast/node/serving/ratelimit"
	"holdfast/node/status/collect/history"
	"holdfast/node/status/collect/peerreport"
	"holdfast/node/status/collect/streamstats"
	"holdfast/node/status/collect/workmeter"
	"holdfast/node/status/internal/metrics"
	"holdfast/node/status/internal/statuspage"
	"holdfast/node/status/monitor"
	"holdfast/node/status/nodestatus"
	"holdfast/node/status/silence"
	"holdfast/protocol"
)

// Loop is the node's event loop.
type Loop interface {
	// Post runs f in a later turn.
	Post(f func())
	// CallWithin runs f and waits for it, unless ctx or the node ends first.
	CallWithin(ctx context.Context, f func()) error
}

// Journal keeps the silences of sites and of subjects across a restart. See journal.Journal.
type Journal interface {
	RecallSilentSites([]silentsite.Site)
	SilenceMarks() (all []silence.Mark, isLoaded bool)
	NoteSilences(*silence.Result)
}

// Options are what an Observer needs.
type Options struct {
	Config   *config.Config // as of the start
	Version  string
	Loop     Loop
	Board    *nodestatus.Board
	Notify   *host.Notifier
	Meter    *workmeter.Meter
	History  *history.History
	Journal  Journal
	Peers    *peering.Peers
	Reloader *reload.Reloader
	Record   *record.Keeper
	NextWait func() string   // why the next start would wait for its data, or ""
	HTTPAddr func() net.Addr // of the console, or nil
	Logger   *slog.Logger

	RateLimits      *ratelimit.Limits
	StoreLimitBytes int64 // 0 for none
}

// Observer publishes the status of one node.
type Observer struct {
	config  *config.Config
	version string
	loop    Loop
	board   *nodestatus.Board
	notify  *host.Notifier
	meter   *workmeter.Meter
	limits  *ratelimit.Limits
	journal Journal
	peers   *peering.Peers
	member  *member.Member
	links   *natsembed.Links
	taker   *streamstats.Taker

	httpAddr       func() net.Addr
	monitorAddress string

	reports   memberReports
	bridges   []*bridge.Settings // of this member's files
	upkeep    upkeep
	uplinks   uplinkWatch
	archives  archiveWatch
	record    recordWatch
	streams   streamWatch
	findings  findingWatch
	silences  silenceWatch
	holders   holderWatch
	mqttMeter mqttMeter
	written   writeMeter
	fleet     fleetReporter
	sites     siteWatch
	foundings foundingHistory
	repairs   nodestatus.RepairStatus // of the last status
	keptUp    bool                    // the member has caught up with the leader at least once

	sharedNoticed map[string]time.Time // by site: when the fleet was last told of its second site

	history *history.History
	work    workmeter.Sample // of the last second
	second  int64            // of the uptime, at the last sample
}

// New returns an Observer. The caller must hold the lock of the store's directory.
func New(options Options) *Observer {
	o := &Observer{config: options.Config, version: options.Version, loop: options.Loop, board: options.Board,
		notify: options.Notify, meter: options.Meter, history: options.History, peers: options.Peers, httpAddr: options.HTTPAddr}
	o.upkeep.backups, o.upkeep.reloads = openLastBackup(o.config.Name, lastBackupFiles(o.config), options.Logger), options.Reloader
	o.upkeep.deployment = watchDeployment(o.config)
	o.streams = streamWatch{directory: o.config.Store, limitBytes: options.StoreLimitBytes, ramDiskMB: o.config.RAMDiskMB, logger: options.Logger}
	o.archives = watchArchives(o.config)
	o.limits, o.journal = options.RateLimits, options.Journal
	o.record = watchRecord(o.config, options.Record, options.NextWait)
	o.SetFleet(o.config.Fleet, o.config.Hub)
	o.watchFindings()
	o.taker = streamstats.NewTaker(o.visitState, o.LogClock)
	return o
}

// Watch gives the Observer the member and its links, before the first call of Publish.
func (o *Observer) Watch(m *member.Member, links *natsembed.Links) { o.member, o.links = m, links }

// AddRoutes adds the metrics and the status page to the monitor.
func (o *Observer) AddRoutes(monitor *monitor.Monitor) {
	o.monitorAddress = monitor.Addr().String()
	monitor.Handle("GET /metrics", metrics.Handler(metrics.Sources{
		Version: o.version, Status: o.board.Status, Totals: o.meter.Totals, Inventory: o.Inventory, Copies: o.upkeep.listedSources,
		MQTT: o.measureMQTT, RateLimits: o.limits.Totals,
	}))
	statuspage.Register(monitor.Handle, statuspage.Sources{
		Status: o.board.Status, StartState: o.board.StartState, History: o.history, Inventory: o.Inventory,
	})
}

// Inventory is streamstats.Taker.Take.
func (o *Observer) Inventory(ctx context.Context) (*streamstats.Inventory, error) {
	return o.taker.Take(ctx)
}

// StreamRate is streamstats.Sampler.Rate.
func (o *Observer) StreamRate(stream machine.Incarnation) (perSecond float64, known bool) {
	return o.findings.sampler.Rate(stream)
}

// visitState is a streamstats.Loop.
func (o *Observer) visitState(ctx context.Context, visit func(*machine.Machine)) error {
	return o.loop.CallWithin(ctx, func() { visit(o.member.Machine()) })
}

// Beacon takes the other members' reports. Any goroutine may use it.
func (o *Observer) Beacon() *peerreport.Exchange { return &o.reports.exchange }

// NoteBackup records a complete backup that began at a time, of a store with these foundings.
// It waits for the disk, beside the loop.
func (o *Observer) NoteBackup(began time.Time, foundings []protocol.Founding) {
	o.upkeep.backups.NoteOwn(began, foundings[0].Attempt.ID, time.Now())
	o.upkeep.backups.Save()
}

// Publish shows the current state to the monitor, systemd and the fleet, and returns it. Ticks is the number
// of ticks since the last call. The server is nil until it runs, and listens says that it accepts clients.
func (o *Observer) Publish(ticks int, srv *natsembed.Server, listens bool) *nodestatus.Status {
	o.reports.ticks += ticks
	o.streams.ticksLeft -= ticks
	if listens {
		o.tickUpkeep(srv)
	}
	// Without an upkeep sample, the status lacks warnings. It must not show as serving, or go to the fleet.
	sampled := o.upkeep.sample.Load() != nil
	status := o.status(listens && sampled)
	if _, migrates := o.links.MigrateDelay(); srv != nil && len(status.Members) > 1 && migrates {
		o.uplinks.tick(srv, o.loop)
	}
	if srv != nil {
		o.reportSharedInvitations(status, srv)
	}
	if sampled {
		o.reportToFleet(status)
	}
	o.board.Publish(status)
	o.notifySystemd(status) // whoever learns that the node is ready may read the status at once
	o.recordHistory(status)
	o.tickFindings(status, srv)
	o.tickSilences(status)
	return status
}

func (o *Observer) notifySystemd(s *nodestatus.Status) {
	o.keptUp = o.keptUp || o.member.KeepsUp()
	switch {
	case !s.Serving:
		o.notify.Unavailable(s.Waiting)
	case !o.keptUp: // not ready yet: a rolling restart would stop the next node at once
		o.notify.Waiting(cmp.Or(s.Waiting, fmt.Sprintf("%s is the leader, and this node is still applying the entries that it missed", s.Leader)))
	default:
		o.notify.Serving()
	}
}

// recordHistory adds a point to the history with the first status of each second. A follower
// records the leader's rates, so that every node's page shows the cluster.
func (o *Observer) recordHistory(s *nodestatus.Status) {
	if second := int64(s.UptimeSeconds); second > o.second {
		point := history.Point{Time: int64(s.UptimeSeconds * 1000), StoreBytes: float64(s.StoreBytes)}
		o.second = second
		mqtt := o.member.MQTTTotals()
		o.mqttMeter.sample(mqtt.Publishes, mqtt.Deliveries, s.UptimeSeconds)
		if o.keptUp { // a start and its catching up say nothing about a day
			o.written.sample(host.WrittenBytes(), second)
		}
		o.work, point.Sync = o.meter.Sample()
		if point.Sample = o.work; s.Leader != s.Name {
			point.Sample = o.reports.reportOf(s.Leader, s).Work
		}
		if s.Usage != nil {
			c := &s.Usage.Clients
			point.Clients, point.MQTTReceived, point.MQTTSent = float64(c.NATS+c.MQTT), c.MQTTRates.Received, c.MQTTRates.Sent
		}
		o.history.Add(point)
	}
}
