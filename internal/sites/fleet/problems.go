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
	Kind     string `json:"kind"` // a constant of the program, so it is safe as a label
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

// take adds a problem of the site's own list. It leaves out the remedy, which is for somebody at the site.
func (s *Site) take(p health.Problem) {
	severity := Warning
	if p.Severity == health.Alarm {
		severity = Alarm
	}
	s.add(severity, p.Kind, "%s", p.Text)
}

// findProblems takes the problems of the whole site from the best report, and those of one member from its own.
func (s *Site) findProblems(best *sitereport.Report, current []*entry, asOf time.Time, maxBackupAge time.Duration) {
	if !best.Serving {
		s.add(Down, "not_serving", "not serving: %s", cmp.Or(best.Waiting, "the site gives no reason"))
	}
	s.takeOwnProblems(best, current, asOf)
	s.takeFindings(best, current)
	for _, m := range best.Members {
		if trouble := m.Facts().Trouble(); trouble != "" && (best.Serving || !m.Connected) {
			s.add(Warning, "member", "%s %s", m.Name, trouble)
		}
	}
	if (health.Member{Connected: true, Lag: uint64(s.MemberLag)}).Lags() {
		s.add(Warning, "member", "a member is %d log entries behind", s.MemberLag)
	}
	for _, p := range best.SiteProblems() {
		s.take(p)
	}
	if len(s.Versions) > 1 {
		s.add(Warning, "versions", "the members run different versions")
	}
	if age := s.BackupAgeSeconds; age != nil && maxBackupAge > 0 && *age > seconds(maxBackupAge) {
		s.add(Warning, "backup", "the last backup is %s old", formatSeconds(*age))
	}
	if left := s.CertificateSeconds; left != nil {
		p, isDue := sitereport.CertificateProblem("a certificate", time.Duration(*left)*time.Second)
		if *left <= 0 { // the site itself only warns, because an alarm would stop the deployment of a new certificate
			p.Severity = health.Alarm
		}
		if isDue {
			s.take(p)
		}
	}
	for _, e := range current {
		s.takeVerdict(e)
	}
}

// takeOwnProblems adds each problem of the members once, with the names of those that have it.
func (s *Site) takeOwnProblems(best *sitereport.Report, current []*entry, asOf time.Time) {
	var found []health.Problem
	members := map[health.Problem][]string{}
	for _, e := range current {
		own := e.report.OwnProblems()
		if !asOf.After(e.sharedUntil) {
			own = append(own, health.Problems(health.Alarm, health.SharedName, "several sites report under this name; give each its own fleet.site")...)
		}
		if best.Serving {
			own = append(own, health.Problems(health.Warning, "member", e.report.Waiting)...)
		}
		for _, p := range own {
			if members[p] == nil {
				found = append(found, p)
			}
			members[p] = append(members[p], e.member)
		}
	}
	for _, p := range found {
		p.Text = strings.Join(members[p], ", ") + ": " + p.Text
		s.take(p)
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
		s.add(severity, health.Other, "%s: its verdict is %q; run `holdfast status` there", e.member, verdict)
	}
}
