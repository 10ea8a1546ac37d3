// Package silentsite decides which invited sites of a hub are silent.
//
// A site is silent while its newest report is older than [After]. It falls silent only once the hub has been able to store
// reports for that long, so the hub's own outage is blamed on no site. Nothing but a report ends a silence.
//
// Every member has the reports, and so judges by itself. A new leader changes nothing. The members share their [Uptime], so
// the outage of one member is none of the hub.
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
	// uptimeStep keeps a member from sending its Uptime anew after each look.
	uptimeStep = shortOutage / 3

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

// Uptime is a span of the log's time in which the hub could store reports, apart from short outages.
type Uptime struct {
	From int64 `json:"from"`
	To   int64 `json:"to"`
}

// lasts reports whether the span goes on if the hub can store reports at the time now.
func (u Uptime) lasts(now int64) bool { return u.To != 0 && now-u.To <= int64(shortOutage) }

// Watch follows the sites at one member. The zero Watch is ready for use.
type Watch struct {
	uptime   Uptime
	isSilent map[ID]bool
}

// Uptime returns the latest one that this member knows of, for the other members.
func (w *Watch) Uptime() Uptime {
	return Uptime{From: w.uptime.From, To: w.uptime.To - w.uptime.To%int64(uptimeStep)}
}

// Judge sets IsSilent of the overdue sites. A site that has it already was silent before this member started. hears says
// that the hub can store reports. Call it every few seconds, because a pause between two calls counts as an outage, unless
// the Uptime of another member covers it.
func (w *Watch) Judge(overdue []Site, now int64, hears bool, others []Uptime) {
	if hears {
		from := now
		for _, u := range slices.Concat(others, []Uptime{w.uptime}) {
			if u.lasts(now) {
				from = min(from, u.From)
			}
		}
		w.uptime = Uptime{From: from, To: now}
	}
	hasWaited := hears && now-w.uptime.From > int64(After)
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
