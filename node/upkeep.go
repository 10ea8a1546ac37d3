package node

import (
	"cmp"
	"crypto/tls"
	"slices"
	"sync/atomic"
	"time"

	"holdfast/node/internal/admin"
	"holdfast/node/internal/beacon"
	"holdfast/node/internal/certs"
	"holdfast/node/internal/lastbackup"
	"holdfast/node/internal/natsembed"
)

const (
	// sampleInterval is the pause between two samples. It grows if the sources would otherwise take more
	// than one part in sourcesShare of the loop's time.
	sampleInterval = time.Second
	sourcesShare   = 200
	// certificateInterval is the pause between two reads of the member's certificate.
	certificateInterval = time.Minute
	// lastBackupLevel is the first level whose releases know the file with the time of the last backup.
	lastBackupLevel = 3
)

// upkeep holds the parts of the status that do not come from the member's own view: uplinks, sources,
// backups, certificates, reloads and accounts.
type upkeep struct {
	backups *lastbackup.Record
	reloads reloadRecord
	sample  atomic.Pointer[upkeepSample] // nil until the NATS server has been sampled

	sampling atomic.Bool
	due      time.Time // of the next sample; the loop owns it
	warned   []string  // the Status.UpkeepWarnings of the last status; the loop owns it
	mesh     meshExpiry
}

// upkeepSample is not changed once it is published.
type upkeepSample struct {
	uplinks      []UplinkStatus
	uplinksDown  int
	sources      SourcesStatus
	listed       []SourceStatus
	certificates []CertificateStatus
	accounts     string // digest
	openPorts    string // a warning, or ""
}

// meshExpiry caches the expiry of the member's certificate. The goroutine that samples owns it.
type meshExpiry struct {
	end    time.Time // zero if there is no certificate
	readAt time.Time
	reload *reloadOutcome // the last one before the read
}

// tickUpkeep starts a sample if one is due. Whatever may wait for the NATS server or the disk runs beside the loop.
func (n *Node) tickUpkeep() {
	u, now := &n.upkeep, time.Now()
	if !n.listens || now.Before(u.due) || !u.sampling.CompareAndSwap(false, true) {
		return
	}
	sources := n.member.Sources()
	u.due = now.Add(max(sampleInterval, sourcesShare*time.Since(now)))
	for _, name := range n.member.Members() {
		report, _ := n.peers.exchange.Of(name)
		u.backups.Note(report.LastBackup, now)
	}
	if n.member.Store().Level() >= lastBackupLevel {
		u.backups.AllowFile()
	}
	go u.take(n.server, sources, n.peering.tls, n.peering.tls != nil || n.peering.roster.Keys() != nil)
}

// take completes and publishes a sample. mesh is nil without a certificate. authenticated says that the
// mesh is encrypted and admits only members.
func (u *upkeep) take(srv *natsembed.Server, sources []SourceStatus, mesh *tls.Config, authenticated bool) {
	defer u.sampling.Store(false)
	inForce := srv.InForce()
	s := &upkeepSample{accounts: inForce.Accounts.Names, openPorts: inForce.OpenPorts}
	if authenticated {
		s.accounts = inForce.Accounts.Full
	}
	s.sources, s.listed = admin.SumUpSources(sources)
	for _, uplinks := range srv.UplinksByAccount() {
		s.uplinks, s.uplinksDown = append(s.uplinks, UplinkStatus(uplinks)), s.uplinksDown+max(uplinks.Configured-uplinks.Connected, 0)
	}
	for use, end := range inForce.Certificates {
		s.certificates = append(s.certificates, CertificateStatus{Use: use, Expires: end})
	}
	if reload := u.reloads.outcome.Load(); mesh != nil && (reload != u.mesh.reload || time.Since(u.mesh.readAt) >= certificateInterval) {
		u.mesh = meshExpiry{end: certs.End(mesh), readAt: time.Now(), reload: reload}
	}
	if !u.mesh.end.IsZero() {
		s.certificates = append(s.certificates, CertificateStatus{Use: admin.MeshCertificate, Expires: u.mesh.end})
	}
	slices.SortFunc(s.certificates, func(a, b CertificateStatus) int { return cmp.Compare(a.Use, b.Use) })
	u.sample.Store(s)
	u.backups.Save()
}

// share adds to this member's report what the others show of it.
func (u *upkeep) share(report *beacon.Report) {
	report.LastBackup = u.backups.Last()
	if s := u.sample.Load(); s != nil {
		report.UplinksDown, report.Accounts, report.Sources = s.uplinksDown, s.accounts, s.sources
	}
}

// describe completes a status that has the contents of the members' reports.
func (u *upkeep) describe(s *Status) {
	s.LastBackup = u.backups.Last()
	if sample := u.sample.Load(); sample != nil {
		s.Uplinks, s.Certificates = sample.uplinks, sample.certificates
		if sample.openPorts != "" {
			s.Warnings = append(s.Warnings, sample.openPorts)
		}
	}
	if reload := u.reloads.outcome.Load(); reload != nil {
		s.ReloadFailed, s.RestartKeys = reload.failed, reload.restartKeys
	}
	u.warned = s.UpkeepWarnings(time.Now())
	s.Warnings = append(s.Warnings, u.warned...)
}

// listedSources returns the sources that have metrics of their own. Any goroutine may call it.
func (u *upkeep) listedSources() []SourceStatus {
	if s := u.sample.Load(); s != nil {
		return s.listed
	}
	return nil
}
