package statusbuilder

import (
	"cmp"
	"crypto/tls"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"holdfast/internal/health"
	"holdfast/internal/host/unit"
	"holdfast/node/embedding/natsembed"
	"holdfast/node/process/certs"
	"holdfast/node/process/reload"
	"holdfast/node/status/collect/peerreport"
	"holdfast/node/status/findings"
	"holdfast/node/status/nodestatus"
)

const (
	// sampleInterval is the pause between two samples. It grows if the sources would otherwise take more
	// than one part in sourcesShare of the loop's time.
	sampleInterval    = time.Second
	sourcesShare      = 200
	maxSampleInterval = 5 * time.Second
	// certificateInterval is the pause between two reads of the member's certificate.
	certificateInterval = time.Minute
)

// upkeep holds the parts of the status that do not come from the member's own view: uplinks, sources,
// backups, certificates, reloads and accounts.
type upkeep struct {
	backups *lastBackup
	reloads *reload.Reloader
	sample  atomic.Pointer[upkeepSample] // nil until the NATS server has been sampled

	startWarning atomic.Pointer[string]

	sampling   atomic.Bool
	due        time.Time // of the next sample; the loop owns it
	mesh       meshExpiry
	deployment deploymentWatch // the goroutine that samples owns it
}

// upkeepSample is not changed once it is published.
type upkeepSample struct {
	uplinks        []nodestatus.UplinkStatus
	uplinksDown    int
	usage          nodestatus.Usage
	sources        nodestatus.SourcesStatus
	backlog        nodestatus.BacklogStatus
	listed         []nodestatus.SourceStatus
	skips          []findings.Skip
	certificates   []nodestatus.CertificateStatus
	accounts       string            // digest
	mqtt           map[string]string // see natsembed.InForce
	deployment     string            // ID
	warnings       []health.Problem
	refusedInboxes []string // see natsembed.Server.RefusedInboxes
	failingDevices []findings.FailingDevice
	displacements  []findings.Displacement
	userIDPorts    map[string][]string
	largeClients   []findings.LargeClient
	congestion     findings.Congestion
	hasOverflowed  bool
}

// meshExpiry caches the expiry of the member's certificate. The goroutine that samples owns it.
type meshExpiry struct {
	end    time.Time // zero if there is no certificate
	readAt time.Time
	reload *reload.Outcome // the last one before the read
}

// tickUpkeep starts a sample if one is due. Whatever may wait for the NATS server or the disk runs beside the loop.
func (o *Observer) tickUpkeep(srv *natsembed.Server) {
	u, now := &o.upkeep, time.Now()
	if now.Before(u.due) || !u.sampling.CompareAndSwap(false, true) {
		return
	}
	sources, backlog := o.member.Sources(), nodestatus.SumUpBacklog(o.member.Outbound())
	o.sites.markSources(sources)
	u.due = now.Add(samplePause(time.Since(now)))
	for _, name := range o.member.Members() {
		report, _ := o.reports.exchange.Of(name)
		u.backups.Note(backupNote{report.LastBackup, report.BackupMaker}, now)
	}
	keys, mesh := o.peers.Credentials()
	go func() {
		defer u.sampling.Store(false)
		u.take(srv, sources, backlog, mesh, mesh != nil || keys != nil)
		u.backups.Save()
	}()
}

// samplePause returns the pause after a sample that has held the loop for some time. That time includes any
// stall of the process, so it says little about the next sample and must not postpone it for long.
func samplePause(held time.Duration) time.Duration {
	return min(max(sourcesShare*held, sampleInterval), maxSampleInterval)
}

// take completes and publishes a sample. mesh is nil without a certificate. authenticated says that the
// mesh is encrypted and admits only members.
func (u *upkeep) take(srv *natsembed.Server, sources []nodestatus.SourceStatus, backlog nodestatus.BacklogStatus, mesh *tls.Config, authenticated bool) {
	inForce := srv.InForce()
	s := &upkeepSample{backlog: backlog, accounts: inForce.Accounts.Names, warnings: inForce.Warnings, refusedInboxes: srv.RefusedInboxes()}
	s.mqtt = maps.Clone(inForce.MQTT)
	if authenticated {
		s.accounts = inForce.Accounts.Full
	} else {
		delete(s.mqtt, natsembed.MQTTLogin)
	}
	for _, failure := range srv.FailingDevices() {
		s.failingDevices = append(s.failingDevices, findings.FailingDevice(failure))
	}
	s.congestion = findings.Congestion(srv.DeviceCongestion())
	s.hasOverflowed = srv.OverflowedWithin(findings.OverflowPeriod)
	s.usage = sampleUsage(srv)
	s.displacements = sampleDisplacements(srv)
	s.warnings = slices.Concat(s.warnings, srv.ClosedListeners())
	s.userIDPorts = srv.UserIDPorts()
	if unit.RunsDisabled() {
		const text = "the service is disabled, so this node does not start at the next boot: run `systemctl enable holdfast`"
		s.warnings = append(s.warnings, health.Warn(health.NextStart, text))
	}
	for _, c := range srv.SuspectClients() {
		s.largeClients = append(s.largeClients, findings.LargeClient{
			Account: c.Account, User: c.User, Name: c.Name, Address: c.Address,
			Subscriptions: c.Subscriptions, MaxSubscriptions: c.MaxSubscriptions, UnsentBytes: c.UnsentBytes, IsClosed: c.IsClosed,
		})
	}
	s.deployment = u.deployment.current()
	s.skips = skipsOf(sources) // before the summary merges and cuts the list
	isRemoved := func(source nodestatus.SourceStatus) bool { return source.Origin == "" }
	s.sources, s.listed = nodestatus.SumUpSources(slices.DeleteFunc(sources, isRemoved))
	for _, uplinks := range srv.UplinksByAccount() {
		s.uplinks, s.uplinksDown = append(s.uplinks, nodestatus.UplinkStatus(uplinks)), s.uplinksDown+max(uplinks.Configured-uplinks.Connected, 0)
	}
	for use, end := range inForce.Certificates {
		s.certificates = append(s.certificates, nodestatus.CertificateStatus{Use: use, Expires: end})
	}
	if reload := u.reloads.Outcome(); mesh != nil && (reload != u.mesh.reload || time.Since(u.mesh.readAt) >= certificateInterval) {
		u.mesh = meshExpiry{end: certs.End(mesh), readAt: time.Now(), reload: reload}
	}
	if !u.mesh.end.IsZero() {
		s.certificates = append(s.certificates, nodestatus.CertificateStatus{Use: nodestatus.MeshCertificate, Expires: u.mesh.end})
	}
	slices.SortFunc(s.certificates, func(a, b nodestatus.CertificateStatus) int { return cmp.Compare(a.Use, b.Use) })
	u.sample.Store(s)
}

// share adds to this member's report what the others show of it.
func (u *upkeep) share(report *peerreport.Report) {
	backup := u.backups.Last()
	report.LastBackup, report.BackupMaker = backup.time, backup.maker
	if s := u.sample.Load(); s != nil {
		report.UplinksDown, report.Accounts, report.Sources, report.Backlog = s.uplinksDown, s.accounts, s.sources, s.backlog
		report.Displacements = s.displacements
	}
}

// describe completes a status that has the contents of the members' reports.
func (u *upkeep) describe(s *nodestatus.Status) {
	if sample := u.sample.Load(); sample != nil {
		s.Uplinks, s.Certificates = sample.uplinks, sample.certificates
		nodestatus.Add(s, sample.warnings...)
	}
	if reload := u.reloads.Outcome(); reload != nil {
		s.Reloads, s.ReloadFailed, s.RestartKeys = reload.Number, reload.Failed, reload.RestartKeys
	}
	if text := u.startWarning.Load(); text != nil {
		nodestatus.AddWarnings(s, health.NextStart, *text)
	}
}

// SetStartWarning sets the warning about the node's next start, or ends it with "". Any goroutine may call it.
func (o *Observer) SetStartWarning(text string) { o.upkeep.startWarning.Store(&text) }

// listedSources returns the sources that have metrics of their own. Any goroutine may call it.
func (u *upkeep) listedSources() []nodestatus.SourceStatus {
	if s := u.sample.Load(); s != nil {
		return s.listed
	}
	return nil
}
