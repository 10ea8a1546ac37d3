package statusbuilder

import (
	"cmp"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/holder"
	"holdfast/internal/host/unit"
	"holdfast/node/embedding/natsembed"
	"holdfast/node/machine"
	"holdfast/node/member"
	"holdfast/node/mqtt/broker"
	"holdfast/node/status/collect/streamstats"
	"holdfast/node/status/findings"
	"holdfast/node/status/nodestatus"
)

const (
	// DefaultFindingsAfter is the default of findings_after.
	DefaultFindingsAfter = time.Minute
	// The pause between two samples is a part of findings_after, within these bounds.
	samplesPerFinding   = 6
	minFindingsInterval = 250 * time.Millisecond
	maxFindingsInterval = 10 * time.Second
	// pausePerConsumer lengthens the pause beyond 20,000 consumers, so that samples take little of the processor.
	pausePerConsumer = 500 * time.Microsecond
	// sharedOfKind bounds the findings of one kind that a member reports to the others.
	sharedOfKind = 5
)

// findingWatch runs the rules of package findings beside the loop. The loop owns it, except that the watcher
// and the sampler belong to the goroutine of a sample while sampling is set.
type findingWatch struct {
	watcher     *findings.Watcher
	hasRecalled bool // the watcher has the space of earlier runs; it is owned like the watcher
	sampler     *streamstats.Sampler
	interval    time.Duration
	// isService is true for the node of the systemd unit, which the backup timers of the machine are for.
	isService bool

	sampling    bool
	due         time.Duration // uptime of the next sample
	interrupted bool          // the state was not current at some time since the last sample began

	diskForecast *findings.Forecast

	own, shared findings.List
	merged      findings.List // with those of the other members
}

func (o *Observer) watchFindings() {
	after := cmp.Or(o.config.FindingsAfter, DefaultFindingsAfter)
	o.findings = findingWatch{
		watcher: findings.NewWatcher(o.config.Name, after), sampler: streamstats.NewSampler(o.visitState, o.LogClock, o.checkDeliveries),
		interval: min(max(after/samplesPerFinding, minFindingsInterval), maxFindingsInterval),
		merged:   findings.Merge(), isService: slices.ContainsFunc(o.config.Files(), unit.Reads),
	}
}

// checkDeliveries is a streamstats.DeliveryCheck.
func (o *Observer) checkDeliveries(c *machine.Consumer) error { return o.member.CheckDeliveries(c) }

// LogClock is a streamstats.Clock.
func (o *Observer) LogClock() (now, date int64) { return logClockOf(o.member) }

func logClockOf(m *member.Member) (now, date int64) {
	now = m.LogTime()
	return now, m.Machine().Date(now)
}

// isCurrent reports whether this member serves, and has applied nearly all of the log.
func (o *Observer) isCurrent(s *nodestatus.Status) bool {
	return s.Serving && s.Waiting == "" && o.member.KeepsUp()
}

// tickFindings starts a sample if one is due. A member whose state may be stale takes none. It goes on showing
// its last findings, but does not report them to the others.
func (o *Observer) tickFindings(s *nodestatus.Status, srv *natsembed.Server) {
	w := &o.findings
	if !o.isCurrent(s) {
		w.interrupted, w.shared = true, findings.List{}
		return
	}
	uptime := time.Duration(s.UptimeSeconds * float64(time.Second))
	if w.sampling || (uptime < w.due && !o.holders.isStale(s)) {
		return
	}
	if w.interrupted {
		w.watcher.Interrupt()
	}
	w.sampling, w.due, w.interrupted = true, uptime+w.interval, false
	_, date := o.LogClock()
	sample := &findings.Sample{Elapsed: uptime, Date: time.Unix(0, date), LastBackup: s.LastBackup, Space: o.FreeSpace(s), Archives: o.archiveFindings(s)}
	var ranking holder.Ranking
	sample.Memory = o.sampleHolders(s, &ranking)
	sample.Lowered = o.loweredLimits(sample.Memory.Largest.Largest)
	if upkeep := o.upkeep.sample.Load(); upkeep != nil {
		sample.RefusedInboxes, sample.StoppedMirrors = upkeep.refusedInboxes, stoppedMirrors(upkeep.listed)
		sample.FailingDevices = upkeep.failingDevices
		sample.UserIDPorts = upkeep.userIDPorts
		sample.Skips = upkeep.skips
		sample.LargeClients = upkeep.largeClients
		sample.Congestion = upkeep.congestion
		sample.HasOverflowed = upkeep.hasOverflowed
	}
	sample.Displacements = o.reports.displacements(s)
	sample.SlowSubscribers = o.slowSubscribers()
	outage := slices.ContainsFunc(s.Members, func(m nodestatus.MemberStatus) bool { return m.UplinksDown > 0 })
	go func() {
		if w.isService {
			sample.BackupTimer = findings.BackupTimer(unit.ReadBackupTimer())
		}
		sample.LimitedClients = o.limitedClients()
		if err := w.sampler.Fill(sample, outage); err != nil {
			o.loop.Post(func() { w.sampling, w.interrupted = false, true })
			return
		}
		if !w.hasRecalled {
			var earlier []findings.Space
			earlier, w.hasRecalled = o.history.EarlierSpace()
			w.watcher.RecallSpace(earlier)
		}
		o.history.NoteSpace(sample.Space)
		list, diskForecast := w.watcher.Observe(sample), w.watcher.DiskForecast()
		shared := list.Shortened(sharedOfKind)
		due := uptime + time.Duration(len(sample.Consumers))*pausePerConsumer
		addNATSClients(&ranking, srv)
		o.loop.Post(func() {
			w.sampling, w.own, w.shared, w.due = false, list, shared, max(w.due, due)
			o.holders.largest, w.diskForecast = ranking.List(), diskForecast
		})
	}()
}

// slowSubscribers must run on the loop.
func (o *Observer) slowSubscribers() (all []findings.MQTTClient) {
	for _, account := range o.member.BrokerAccounts() {
		for p := range broker.SlowSubscribersOf(o.member.Broker(account), o.findings.watcher.MissPeriod()) {
			all = append(all, findings.MQTTClient{Account: cmp.Or(account, server.DEFAULT_GLOBAL_ACCOUNT), Client: p.ClientID, User: p.User})
		}
	}
	return all
}

func (o *Observer) limitedClients() (all []findings.LimitedClient) {
	for _, d := range o.limits.DropsWithin(findings.DropPeriod) {
		all = append(all, findings.LimitedClient{
			Account: cmp.Or(d.Account, server.DEFAULT_GLOBAL_ACCOUNT), Protocol: d.Protocol.String(),
			Name: cmp.Or(d.Name, d.AssignedName), User: d.Login, Host: d.Host, PerSecond: d.PerSecond,
		})
	}
	return all
}

func stoppedMirrors(sources []nodestatus.SourceStatus) (stopped []findings.Mirror) {
	for _, s := range sources {
		if s.Stopped {
			stopped = append(stopped, findings.Mirror{Account: s.Account, Stream: s.Stream, Origin: s.Origin, UnknownHistory: s.UnknownHistory})
		}
	}
	return stopped
}

func skipsOf(sources []nodestatus.SourceStatus) (skips []findings.Skip) {
	for _, s := range sources {
		if s.SkippedUpTo == 0 && s.Duplicates == 0 && s.PassedOver == 0 {
			continue
		}
		if s.API != "" {
			s.Origin += " at " + s.API
		}
		skips = append(skips, findings.Skip{
			Account: s.Account, Stream: s.Stream, Origin: s.Origin, SkippedUpTo: s.SkippedUpTo, Skipped: s.Skipped, Duplicates: s.Duplicates,
			PassedOver: s.PassedOver,
		})
	}
	return skips
}

// FreeSpace counts the space that compaction will free as free. Only the loop may call it.
func (o *Observer) FreeSpace(s *nodestatus.Status) (space findings.Space) {
	if state := o.member.Machine(); s.Shortage == "" {
		space.FreeDisk = s.RoomBytes + max(state.Excess(), 0) + max(state.Surplus(), 0)
	}
	if s.MemoryShortage == "" {
		space.FreeMemory = max(s.MemoryBudgetBytes-s.MemoryUsedBytes, 0)
	}
	return space
}

// mergeFindings renews the list that the status shows.
func (o *Observer) mergeFindings(s *nodestatus.Status) {
	lists := []findings.List{o.findings.own, o.silences.findings}
	for i := range s.Members {
		if m := &s.Members[i]; m.Connected && m.Name != s.Name {
			lists = append(lists, o.reports.reportOf(m.Name, s).Findings)
		}
	}
	o.findings.merged = findings.Merge(lists...)
}
