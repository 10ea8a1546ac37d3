package sitereport

import (
	"fmt"
	"slices"
	"time"

	"holdfast/internal/health"
)

// A report carries the problems of a status in the fields that every release reads. The functions of this file turn
// those fields into a list again.

// quotedAlarm is the released kind of every alarm whose text a report has.
const quotedAlarm = "alarm"

// Quote adds the text of a problem, unless other fields stand for it. Encode keeps only the first texts.
func (r *Report) Quote(p health.Problem) {
	isShortage := p.Kind == health.NoSpace || p.Kind == health.NoMemory
	switch {
	case p.Severity == health.Alarm && !isShortage:
		r.Alarms = append(r.Alarms, p.Sentence())
		r.AlarmCount++
	case p.Severity == health.Warning && !slices.Contains(health.MeasuredKinds, p.Kind):
		r.Warnings, r.WarningKinds = append(r.Warnings, p.Sentence()), append(r.WarningKinds, p.Kind)
		r.WarningCount++
	}
}

// OwnProblems returns the alarms and warnings that may differ between the members of a site, except for certificates.
// Their kinds are constants, so they are safe as labels.
func (r *Report) OwnProblems() []health.Problem {
	all := health.Problems(health.Alarm, quotedAlarm, r.Alarms...)
	add := func(applies bool, severity health.Severity, kind, text string) {
		if applies {
			all = append(all, health.Problems(severity, kind, text)...)
		}
	}
	addRest := func(severity health.Severity, kind string, count int) {
		add(count > 0, severity, kind, fmt.Sprintf("and %d more in its status", count))
	}
	addRest(health.Alarm, quotedAlarm, r.AlarmCount-len(r.Alarms))
	add(r.NoSpace, health.Alarm, health.NoSpace, "no free space for new messages")
	add(r.NoMemory, health.Alarm, health.NoMemory, "no memory for new messages")
	for i, text := range r.Warnings {
		kind := health.Other
		if i < len(r.WarningKinds) && slices.Contains(health.QuotedKinds, r.WarningKinds[i]) {
			kind = r.WarningKinds[i]
		}
		add(true, health.Warning, kind, text)
	}
	addRest(health.Warning, health.Other, r.WarningCount-len(r.Warnings))
	add(r.ReloadFailed, health.Warning, health.Reload, "the last reload failed")
	add(r.RestartNeeded, health.Warning, health.Restart, "changed keys need a restart")
	figures := health.Figures{StoreBytes: r.StoreBytes, FreeBytes: r.FreeBytes, NoSpace: r.NoSpace, RecentRepair: r.RecentRepair, RepairedEntries: r.RepairedEntries}
	return append(all, figures.Problems()...)
}

// SiteProblems returns the warnings about sources, uplinks and accounts, which the members of a site share.
func (r *Report) SiteProblems() (all []health.Problem) {
	for _, m := range r.Members {
		if m.Connected && m.UplinksDown > 0 {
			all = append(all, health.Warn(health.Uplink, "%s has an uplink that is down", m.Name))
		}
	}
	if r.StalledSources > 0 {
		all = append(all, health.Warn(health.Source, "sources or mirrors that cannot copy messages: %d", r.StalledSources))
	}
	if r.Stalled != "" {
		all = append(all, health.Warn(health.Source, "%s", r.Stalled))
	}
	all = append(all, health.Figures{SourceLag: r.SourceLag}.Problems()...)
	if r.AccountsDiffer {
		all = append(all, health.Warn(health.Accounts, "the members have different users or accounts"))
	}
	return all
}

// CertificateProblem returns the warning about a certificate that has so much time left, if one is due. The text
// begins with name.
func CertificateProblem(name string, left time.Duration) (p health.Problem, isDue bool) {
	if left <= 0 {
		return health.Warn(health.Certificate, "%s expired %s ago", name, FormatAge(-left)), true
	}
	return health.Warn(health.Certificate, "%s expires in %s", name, FormatAge(left)), left < health.ExpiryNotice
}
