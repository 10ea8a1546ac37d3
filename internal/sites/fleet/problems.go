package fleet

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/internal/health"
	"holdfast/internal/sites/sitereport"
)

// Problem is one thing that is wrong at a site.
type Problem struct {
	Severity Health `json:"severity"`
	Kind     string `json:"kind"` // a constant of this package, so it is safe as a label
	Text     string `json:"text"`
}

// maxOfKind bounds a site's problems of one kind, so that no site fills the screen.
const maxOfKind = 5

func (s *Site) add(severity Health, kind, format string, args ...any) {
	count := 0
	for _, p := range s.Problems {
		if p.Kind == kind {
			count++
		}
	}
	switch {
	case count < maxOfKind:
		s.Problems = append(s.Problems, Problem{severity, kind, fmt.Sprintf(format, args...)})
	case count == maxOfKind:
		s.Problems = append(s.Problems, Problem{severity, kind, "and more of this kind"})
	}
}

// findProblems takes the problems of the whole site from the best report, and those of one member from its own.
func (s *Site) findProblems(best *sitereport.Report, current []*entry, asOf time.Time, maxBackupAge time.Duration) {
	if !best.Serving {
		s.add(Down, "not_serving", "not serving: %s", cmp.Or(best.Waiting, "the site gives no reason"))
	}
	seen := map[string]bool{} // members often have the same texts
	quote := func(severity Health, kind, member string, texts []string, count int) {
		for _, text := range texts {
			if !seen[text] {
				seen[text] = true
				s.add(severity, kind, "%s: %s", member, text)
			}
		}
		if count > len(texts) {
			s.add(severity, kind, "%s: and %d more in its status", member, count-len(texts))
		}
	}
	for _, e := range current {
		quote(Alarm, "alarm", e.member, e.report.Alarms, e.report.AlarmCount)
		quote(Warning, "other", e.member, e.report.Warnings, e.report.WarningCount)
		if best.Serving && e.report.Waiting != "" {
			s.add(Warning, "member", "%s: %s", e.member, e.report.Waiting)
		}
	}
	s.findMemberProblems(current, asOf)
	s.judgeFigures(current)
	s.takeFindings(best, current)
	for _, m := range best.Members {
		switch trouble := m.Facts().Trouble(); {
		case m.Connected && m.UplinksDown > 0:
			s.add(Warning, "uplink", "%s has an uplink that is down", m.Name)
		case trouble != "" && (best.Serving || !m.Connected):
			s.add(Warning, "member", "%s %s", m.Name, trouble)
		}
	}
	if s.MemberLag > health.TolerableLag {
		s.add(Warning, "member", "a member is %d log entries behind", s.MemberLag)
	}
	if best.StalledSources > 0 {
		s.add(Warning, "source", "sources or mirrors that cannot copy messages: %d", best.StalledSources)
	}
	if best.Stalled != "" {
		s.add(Warning, "source", "%s", best.Stalled)
	}
	for _, p := range (health.Figures{SourceLag: s.SourceLag}).Problems() {
		s.add(Warning, p.Kind, "%s", p.Text)
	}
	if best.AccountsDiffer {
		s.add(Warning, "accounts", "the members have different users or accounts")
	}
	if len(s.Versions) > 1 {
		s.add(Warning, "versions", "the members run different versions")
	}
	if age := s.BackupAgeSeconds; age != nil && maxBackupAge > 0 && *age > seconds(maxBackupAge) {
		s.add(Warning, "backup", "the last backup is %s old", formatSeconds(*age))
	}
	if left := s.CertificateSeconds; left != nil && *left <= 0 {
		s.add(Alarm, "certificate", "a certificate expired %s ago", formatSeconds(-*left))
	} else if left != nil && *left < seconds(health.ExpiryNotice) {
		s.add(Warning, "certificate", "a certificate expires in %s", formatSeconds(*left))
	}
	for _, e := range current {
		s.takeVerdict(e)
	}
}

// takeVerdict adds a member's verdict unless a problem explains it. So a site never looks better here than in its own
// status, although a report has no field for some problems. A member that does not serve leaves the site to the others.
func (s *Site) takeVerdict(e *entry) {
	verdict, severity := e.report.Judged(), Warning
	if verdict == health.NeedsAttention {
		severity = Alarm
	}
	explains := func(p Problem) bool { return p.Severity != Silent && p.order() <= slices.Index(healths, severity) }
	if verdict != health.Healthy && !slices.ContainsFunc(s.Problems, explains) {
		s.add(severity, "other", "%s: its verdict is %q; run `holdfast status` there", e.member, verdict)
	}
}

// judgeFigures adds the problems that the members' own statuses derive from the same figures.
func (s *Site) judgeFigures(current []*entry) {
	var found []health.Problem
	members := map[health.Problem][]string{}
	for _, e := range current {
		for _, p := range e.report.Figures().Problems() {
			if members[p] == nil {
				found = append(found, p)
			}
			members[p] = append(members[p], e.member)
		}
	}
	for _, p := range found {
		s.add(Warning, p.Kind, "%s: %s", strings.Join(members[p], ", "), p.Text)
	}
}

// findMemberProblems adds one problem for each condition, with the members that have it.
func (s *Site) findMemberProblems(current []*entry, asOf time.Time) {
	for _, c := range []struct {
		severity   Health
		kind, text string
		applies    func(*entry) bool
	}{
		{Alarm, health.NoSpace, "no free space for new messages", func(e *entry) bool { return e.report.NoSpace }},
		{Alarm, health.NoMemory, "no memory for new messages", func(e *entry) bool { return e.report.NoMemory }},
		{Alarm, "shared_name", "several sites report under this name; give each its own fleet.site", func(e *entry) bool { return !asOf.After(e.sharedUntil) }},
		{Warning, "reload", "the last reload failed", func(e *entry) bool { return e.report.ReloadFailed }},
		{Warning, "restart", "changed keys need a restart", func(e *entry) bool { return e.report.RestartNeeded }},
	} {
		var names []string
		for _, e := range current {
			if c.applies(e) {
				names = append(names, e.member)
			}
		}
		if len(names) > 0 {
			s.add(c.severity, c.kind, "%s: %s", strings.Join(names, ", "), c.text)
		}
	}
}
