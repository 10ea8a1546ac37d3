// Package silentsite decides which invited sites of a hub are silent.
//
// A site is silent while its newest report is older than [After]. It falls silent only once the hub has been able to store
// reports for that long, so the hub's own outage is blamed on no site. Nothing but a report ends a silence.
//
// Every member has the reports, and so judges by itself. A new leader changes nothing.
package silentsite

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/internal/health"
	"holdfast/internal/sites/sitereport"
)

const (
	// After is the age of a site's newest report beyond which the site is silent.
	After = 3 * sitereport.InvitedInterval
	// Notice is how long a site is overdue before it falls silent.
	Notice = time.Minute
	// shortOutage is too short to make a running site silent. It costs that site at most one report, as an election may.
	shortOutage = sitereport.InvitedInterval / 2

	// maxWarnings bounds a status, and maxNames a text about several sites.
	maxWarnings = 100
	maxNames    = 20
)

// ID names an invited site.
type ID struct{ Account, Name string }

// Site is an invited site that has reported.
type Site struct {
	ID
	// ReportedAt is the log's time of its newest report, in nanoseconds. ReportDate is the date of that time.
	ReportedAt int64
	ReportDate time.Time
	IsSilent   bool
}

// IsOverdue reports whether the site is silent at the log's time now, or may be so within Notice.
func (s *Site) IsOverdue(now int64) bool { return now-s.ReportedAt > int64(After-Notice) }

// Watch follows the sites at one member. The zero Watch is ready for use.
type Watch struct {
	hearsSince, heardAt int64 // in the log's time
	isSilent            map[ID]bool
}

// Judge sets IsSilent of the overdue sites. A site that has it already was silent before this member started. hears says
// that the hub can store reports. Call it every few seconds, because a pause between two calls counts as an outage.
func (w *Watch) Judge(overdue []Site, now int64, hears bool) {
	if hears {
		if w.heardAt == 0 || now-w.heardAt > int64(shortOutage) {
			w.hearsSince = now
		}
		w.heardAt = now
	}
	hasWaited := hears && now-w.hearsSince > int64(After)
	isSilent := map[ID]bool{}
	for i := range overdue {
		s := &overdue[i]
		s.IsSilent = now-s.ReportedAt > int64(After) && (hasWaited || s.IsSilent || w.isSilent[s.ID])
		isSilent[s.ID] = s.IsSilent
	}
	w.isSilent = isSilent
}

// IsSilent returns the result of the last call of Judge.
func (w *Watch) IsSilent(site ID) bool { return w.isSilent[site] }

// Text names no age, so that it stays the same, and is the same at all members.
func (s *Site) Text() string {
	return fmt.Sprintf("site %s is silent, and has last reported at %s UTC", s.Name, s.ReportDate.UTC().Format(time.DateTime))
}

// TextOf describes several silent sites.
func TextOf(sites []Site) string {
	if len(sites) == 1 {
		return sites[0].Text()
	}
	var names []string
	for _, s := range sites {
		names = append(names, s.Name)
	}
	slices.Sort(names)
	text := fmt.Sprintf("%d sites are silent: %s", len(sites), strings.Join(names[:min(len(names), maxNames)], ", "))
	if len(names) > maxNames {
		text += fmt.Sprintf(" and %d more", len(names)-maxNames)
	}
	return text
}

// Warnings returns one for each silent site. Those beyond maxWarnings share the last.
func Warnings(sites []Site) (all []health.Problem) {
	silent := slices.DeleteFunc(slices.Clone(sites), func(s Site) bool { return !s.IsSilent })
	for _, s := range silent[:min(len(silent), maxWarnings)] {
		all = append(all, health.Problem{Severity: health.Warning, Kind: health.SilentSite, Text: s.Text(),
			Remedy: "check its power, its line and its nodes; if it is gone for good, delete its [[site]] table"})
	}
	if more := len(silent) - maxWarnings; more > 0 {
		all = append(all, health.Warn(health.SilentSite, "further silent sites: %d; `holdfast fleet` lists them", more))
	}
	return all
}
