package fleet

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"holdfast/internal/sites/hubtrust"
	"holdfast/internal/sites/sitelink"
	"holdfast/internal/sites/sitereport"
)

// Health sums up a site.
type Health string

const (
	Down    Health = "down"    // no member that reports can serve
	Silent  Health = "silent"  // no report for three intervals
	Alarm   Health = "alarm"   // it needs an operator, or refuses new messages
	Warning Health = "warning" // it has other problems
	Healthy Health = "healthy"
)

// healths has the worst first.
var healths = []Health{Down, Silent, Alarm, Warning, Healthy}

// Site is what the reports of a site's members say together. For a silent site, it is what they said last.
type Site struct {
	Name             string    `json:"name"`
	Health           Health    `json:"health"`
	ReportAgeSeconds int64     `json:"report_age_seconds"` // of the newest report
	Problems         []Problem `json:"problems"`
	Leader           string    `json:"leader,omitempty"`
	// NeverReported is true for an invited site without a report. ReportAgeSeconds is then 0.
	NeverReported bool `json:"never_reported,omitempty"`
	// Members is empty if no report is readable. The figures below are then unknown.
	Members  []sitereport.Member `json:"members"`
	Versions []string            `json:"versions"`
	// Deployments has the ID of the deployment of each member that reports one.
	Deployments map[string]string `json:"deployments,omitempty"`
	// Directory is nil unless the caller has compared the site with its directory.
	Directory *Comparison `json:"directory,omitempty"`
	// StoreBytes is the largest, and FreeBytes the least, among the members that report.
	StoreBytes int64 `json:"store_bytes"`
	FreeBytes  int64 `json:"free_bytes"`
	MemberLag  int64 `json:"member_lag"` // log entries
	SourceLag  int64 `json:"source_lag"` // messages
	// SilentSubjects counts those of all the site's streams.
	SilentSubjects int64 `json:"silent_subjects,omitempty"`
	// Backlog is what the hub has yet to copy from the site.
	Backlog sitereport.Backlog `json:"backlog,omitzero"`
	// BackupAgeSeconds is nil if no backup is known. CertificateSeconds is the time until the first
	// certificate expires, or nil.
	BackupAgeSeconds   *int64 `json:"backup_age_seconds,omitempty"`
	CertificateSeconds *int64 `json:"certificate_seconds,omitempty"`
	// ArchiveLagSeconds is the largest lag of an archive as of the reports, or nil if the site has none.
	ArchiveLagSeconds *int64 `json:"archive_lag_seconds,omitempty"`
	// Trusts has the invitation of each member whose report counts.
	Trusts []hubtrust.Trust `json:"-"`
}

// connected counts the members that are connected.
func (s *Site) connected() (count int) {
	for _, m := range s.Members {
		if m.Connected {
			count++
		}
	}
	return count
}

// judge combines the last reports of a site's members. An invited site may have none.
func judge(name string, entries []*entry, now time.Time, maxBackupAge time.Duration, authorities sitelink.Authorities) Site {
	s := Site{Name: name, Health: Healthy, Problems: []Problem{}, Members: []sitereport.Member{}, Versions: []string{}}
	if len(entries) == 0 {
		s.Health, s.NeverReported = Silent, true
		s.add(Silent, "silent", "invited, but has never reported")
		s.judgeInvitation(nil, authorities)
		return s
	}
	newest := slices.MaxFunc(entries, byArrival)
	s.ReportAgeSeconds = seconds(now.Sub(newest.received))
	asOf := now
	if now.Sub(newest.received) > newest.silentAfter() {
		asOf = newest.received
		s.add(Silent, "silent", "no report for %s", formatSeconds(s.ReportAgeSeconds))
	}
	slices.SortFunc(entries, func(a, b *entry) int { return cmp.Compare(a.member, b.member) })
	var readable []*entry
	hasSecondSite := false
	for _, e := range entries {
		switch {
		case asOf.Sub(e.received) > e.lifetime():
		case errors.Is(e.unreadable, sitereport.ErrSecondSite):
			hasSecondSite = true // the stream and the subscription give the notice different senders
		case e.report == nil:
			s.add(Alarm, "unreadable", "the report of %s cannot be read: %v", e.member, e.unreadable)
		default:
			readable = append(readable, e)
		}
	}
	if hasSecondSite {
		s.add(Alarm, "shared_name", "%v", sitereport.ErrSecondSite)
	}
	current := slices.DeleteFunc(slices.Clone(readable), func(e *entry) bool { return slices.ContainsFunc(readable, e.isOutdatedBy) })
	if len(current) > 0 {
		best := slices.MaxFunc(current, func(a, b *entry) int { return cmp.Or(a.rank(asOf)-b.rank(asOf), byArrival(a, b)) }).report
		s.takeFigures(best, current, now)
		s.findProblems(best, current, asOf, maxBackupAge)
	}
	s.judgeInvitation(current, authorities)
	for _, e := range current {
		s.Trusts = append(s.Trusts, hubtrust.Trust{Authorities: e.report.Authorities, Addresses: e.report.HubAddresses, CertificateHosts: e.report.HubHosts})
	}
	slices.SortStableFunc(s.Problems, func(a, b Problem) int { return a.order() - b.order() })
	if len(s.Problems) > 0 {
		s.Health = s.Problems[0].Severity
	}
	return s
}

// order puts the worst problem first. Silence comes before everything, because the rest is then out of date.
func (p Problem) order() int {
	if p.Severity == Silent {
		return -1
	}
	return slices.Index(healths, p.Severity)
}

// isOutdatedBy reports whether another member has found since this report that its sender cannot send
// another. A dead leader's last report would otherwise count until it is too old.
func (e *entry) isOutdatedBy(other *entry) bool {
	changed := other.received.Add(-time.Duration(other.report.SteadySeconds) * time.Second)
	canReport := func(m sitereport.Member) bool { return m.Name == e.member && m.CanReport() }
	return e.received.Before(changed) && !slices.ContainsFunc(other.report.Members, canReport)
}

// rank prefers the view of a member that serves. If a site is split, that is the side with the majority. A rare
// report may be too old to show that.
func (e *entry) rank(asOf time.Time) int {
	if e.report.Serving && asOf.Sub(e.received) <= e.silentAfter() {
		return 1
	}
	return 0
}

func (s *Site) takeFigures(best *sitereport.Report, current []*entry, now time.Time) {
	s.Leader, s.Members, s.MemberLag, s.SourceLag, s.FreeBytes = best.Leader, best.Members, best.MemberLag, best.SourceLag, best.FreeBytes
	s.Backlog = best.Backlog
	for _, m := range best.Members {
		if m.Version != "" && !slices.Contains(s.Versions, m.Version) {
			s.Versions = append(s.Versions, m.Version)
		}
	}
	slices.Sort(s.Versions)
	lower := func(least **int64, value int64) {
		if *least == nil || value < **least {
			*least = &value
		}
	}
	s.Deployments = map[string]string{}
	for _, e := range current {
		r, age := e.report, seconds(now.Sub(e.received))
		if r.Deployment != "" {
			s.Deployments[e.member] = r.Deployment
		}
		s.StoreBytes, s.FreeBytes = max(s.StoreBytes, r.StoreBytes), min(s.FreeBytes, r.FreeBytes)
		if r.BackupAgeSeconds != nil {
			lower(&s.BackupAgeSeconds, *r.BackupAgeSeconds+age)
		}
		if lag := r.ArchiveLagSeconds; lag != nil && (s.ArchiveLagSeconds == nil || *lag > *s.ArchiveLagSeconds) {
			s.ArchiveLagSeconds = lag
		}
		if r.CertificateSeconds != nil {
			lower(&s.CertificateSeconds, *r.CertificateSeconds-age)
		}
	}
}

func seconds(d time.Duration) int64 { return int64(max(d, 0) / time.Second) }
