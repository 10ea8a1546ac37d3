package statusbuilder

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"
	"time"

	"holdfast/internal/health"
	"holdfast/internal/sites/sitelink"
	"holdfast/internal/sites/sitereport"
	"holdfast/node/config"
	"holdfast/node/jetstream"
	"holdfast/node/status/findings"
	"holdfast/node/status/nodestatus"
)

// fleetLookInterval is the pause between two looks at the state, and so the least time between two reports.
const fleetLookInterval = time.Second

// fleetReporter sends this member's reports for `holdfast fleet`. The loop owns it.
type fleetReporter struct {
	account, subject string   // no subject: it sends none
	authorities      []string // of the invitation
	addresses, hosts []string // of the invitation
	schedule         sitereport.Schedule
	lookedAt         time.Time
	// shown and warning are for the status, as of the last look.
	shown, warning string
}

// SetFleet applies the tables [fleet] and [hub]. Each may be nil.
func (o *Observer) SetFleet(table *config.Fleet, hub *config.Hub) {
	if o.fleet = (fleetReporter{}); table != nil {
		running := *o.config // other names of the member or the cluster need a restart
		running.Fleet = table
		o.fleet.account, o.fleet.subject = table.Account, running.FleetSubject()
		o.fleet.schedule = sitereport.Schedule{Member: running.Name, Invited: running.Hub != nil}
	}
	if hub != nil {
		o.fleet.authorities = authorityIDs(hub.Authority)
		o.fleet.addresses, o.fleet.hosts = hub.Addresses, hub.CertificateHosts
	}
}

func authorityIDs(certificates string) (ids []string) {
	for block, rest := pem.Decode([]byte(certificates)); block != nil; block, rest = pem.Decode(rest) {
		if certificate, err := x509.ParseCertificate(block.Bytes); err == nil {
			ids = append(ids, sitelink.AuthorityID(certificate.RawSubjectPublicKeyInfo))
		}
	}
	return ids
}

// reportToFleet runs on each tick with the new status, to which it adds the state of the reports.
func (o *Observer) reportToFleet(s *nodestatus.Status) {
	f, now := &o.fleet, time.Now()
	if f.subject == "" {
		return
	}
	if now.Sub(f.lookedAt) >= fleetLookInterval {
		f.lookedAt, f.shown, f.warning = now, "reports to "+f.subject, ""
		if link, _, _ := o.links.Find(f.account); link == nil {
			f.shown, f.warning = "", fmt.Sprintf("no fleet reports are sent, because the account %q has no JetStream here: enable it, or correct fleet.account", f.account)
		} else {
			heard := link.Interest(f.subject)
			if !heard {
				f.shown += ", but no stream and no `holdfast fleet` subscribes, or the hub does not permit the subject"
			}
			report := siteReport(s, now)
			report.Authorities, report.HubAddresses, report.HubHosts = f.authorities, f.addresses, f.hosts
			if sample := o.upkeep.sample.Load(); sample != nil {
				report.Deployment = sample.deployment
			}
			payload := f.schedule.Next(report, heard, now)
			if payload != nil {
				o.loop.Post(func() { o.sendReport(f.account, f.subject, payload) }) // the output of this turn has left
			}
		}
	}
	s.Fleet = f.shown
	nodestatus.AddWarnings(s, health.FleetAccount, f.warning)
}

func (o *Observer) sendReport(accountName, to string, payload []byte) {
	link, index, account := o.links.Find(accountName)
	subject := []byte(to)
	if link == nil || len(subject) == 0 {
		return
	}
	link.Publish(subject, nil, nil, payload)
	// A link does not receive its own messages, so a hub's stream would lack the hub's reports.
	if o.member.Serving() && o.member.Machine().Account(account).Match(subject) != nil {
		o.member.HandleLocal(index, &jetstream.Message{Subject: subject, Payload: payload})
	}
}

func siteReport(s *nodestatus.Status, now time.Time) sitereport.Report {
	r := sitereport.Report{
		State: sitereport.State{
			Store: s.Store, Serving: s.Serving, Leader: s.Leader, NoSpace: s.Shortage != "", NoMemory: s.MemoryShortage != "",
			StalledSources: s.Sources.Unexplained(), ReloadFailed: s.ReloadFailed, RestartNeeded: len(s.RestartKeys) > 0,
			RecentRepair:   now.Sub(s.Repairs.Last) < health.RepairNotice,
			AccountsDiffer: slices.ContainsFunc(s.Members, func(m nodestatus.MemberStatus) bool { return m.AccountsDiffer }),
		},
		Waiting: s.Waiting, StoreBytes: s.StoreBytes, FreeBytes: s.RoomBytes, SourceLag: int64(s.Sources.MaxLag),
		RepairedEntries: int64(s.Repairs.Entries),
		Backlog:         s.Backlog.Backlog,
	}
	for _, p := range s.Problems {
		r.Quote(p)
	}
	r.Findings, r.FindingCount = siteFindings(s)
	facts := nodestatus.Facts(s)
	facts.Findings = r.FindingCount
	for i := range facts.Members {
		facts.Members[i].Lag = 0 // it changes too often, and each new verdict costs a report
	}
	r.Verdict = health.Judge(facts).State
	if worst := s.Sources.Worst; len(worst) > 0 && s.Sources.Unexplained() > 0 {
		r.Stalled = fmt.Sprintf("%.64s from %.64s: %s", worst[0].Stream, worst[0].Origin, worst[0].Stalled)
	}
	for i := range s.Members {
		m := &s.Members[i]
		r.Members = append(r.Members, sitereport.Member{Name: m.Name, State: m.State, Connected: m.Connected, Version: m.Version, UplinksDown: m.UplinksDown})
		if m.Connected && m.Lag != nil {
			r.MemberLag = max(r.MemberLag, int64(*m.Lag))
		}
	}
	if !s.LastBackup.IsZero() {
		r.BackupAgeSeconds = new(now.Unix() - s.LastBackup.Unix())
	}
	for _, a := range s.Archives {
		if r.ArchiveLagSeconds == nil || a.LagSeconds > *r.ArchiveLagSeconds {
			r.ArchiveLagSeconds = &a.LagSeconds
		}
	}
	for _, c := range s.Certificates {
		if left := c.Expires.Unix() - now.Unix(); r.CertificateSeconds == nil || left < *r.CertificateSeconds {
			r.CertificateSeconds = &left
		}
	}
	return r
}

// siteFindings counts the findings by kind. The members have the same ones, so only the leader adds causes. It
// omits an old backup, because the hub judges the backup's age by its own limit, and a stopped mirror, which the
// report has as a stalled source.
func siteFindings(s *nodestatus.Status) (kinds []sitereport.Findings, count int) {
	for i, f := range s.Findings {
		omitted := f.Kind == findings.OldBackup || f.Kind == findings.StoppedMirror
		if omitted || (i > 0 && s.Findings[i-1].Kind == f.Kind) {
			continue
		}
		kind := sitereport.Findings{Kind: f.Kind, Count: s.FindingCounts[f.Kind]}
		if f.Kind == findings.SilentSubjects { // its cause names subjects, and the fleet's page has no login
			kind.Subjects = s.SilentSubjects
		} else if s.Leader == s.Name {
			kind.Cause = f.Cause
		}
		kinds, count = append(kinds, kind), count+kind.Count
	}
	return kinds, count
}
