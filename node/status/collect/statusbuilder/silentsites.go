package statusbuilder

import (
	"cmp"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/health"
	"holdfast/internal/sites/silentsite"
	"holdfast/internal/sites/sitelink"
	"holdfast/internal/sites/sitereport"
	"holdfast/node/machine"
	"holdfast/node/status/nodestatus"
)

// siteLookInterval is the pause between two looks at the reports of a hub's sites.
const siteLookInterval = 2 * time.Second

// siteWatch finds the silent sites of a hub. The loop owns it.
type siteWatch struct {
	silentsite.Watch
	lookedAt time.Time
	overdue  []silentsite.Site // nil before the first look; earlier statuses keep their list
	warnings []health.Problem
}

// describeSilentSites keeps the last result while this member's state may be stale.
func (o *Observer) describeSilentSites(s *nodestatus.Status) {
	w := &o.sites
	if s.Serving && o.member.KeepsUp() && time.Since(w.lookedAt) >= siteLookInterval {
		now := o.member.LogTime()
		w.lookedAt, w.overdue = time.Now(), overdueSites(o.member.Machine(), now)
		if len(w.overdue) > 0 {
			o.journal.RecallSilentSites(w.overdue)
		}
		storesReports := s.Shortage == "" && s.MemoryShortage == ""
		w.Judge(w.overdue, now, storesReports, o.hubUptimes(s))
		w.warnings = silentsite.Warnings(w.overdue)
	}
	s.OverdueSites = w.overdue
	nodestatus.Add(s, w.warnings...)
}

// awaitsFirstLook reports whether this member of a hub cannot judge the sites yet. It needs the current state, and what its leader
// knows of the hub's uptime.
func (o *Observer) awaitsFirstLook(s *nodestatus.Status) bool {
	if !o.config.IsHub() || o.sites.overdue != nil {
		return false
	}
	return !o.member.KeepsUp() || !o.reports.hasHeardLeader(s)
}

// hubUptimes returns those of the other members.
func (o *Observer) hubUptimes(s *nodestatus.Status) (all []silentsite.Uptime) {
	for i := range s.Members {
		if name := s.Members[i].Name; name != s.Name {
			all = append(all, o.reports.reportOf(name, s).HubUptime)
		}
	}
	return all
}

// overdueSites never returns nil. It leaves out the sites that have never reported.
func overdueSites(m *machine.Machine, now int64) []silentsite.Site {
	overdue := []silentsite.Site{}
	for _, account := range m.AccountsWithStreams() {
		reports := account.Stream(sitelink.ReportStreamName)
		if reports == nil {
			continue
		}
		newest := newestReports(reports)
		for name := range strings.FieldsSeq(reports.Config().Metadata[sitelink.InvitedKey]) {
			report, hasReported := newest[name]
			if !hasReported {
				continue
			}
			id := silentsite.ID{Account: cmp.Or(account.Name(), server.DEFAULT_GLOBAL_ACCOUNT), Name: name}
			site := silentsite.Site{ID: id, ReportedAt: reports.LogTime(report.Seq), ReportDate: time.Unix(0, report.Stamp)}
			if site.IsOverdue(now) {
				overdue = append(overdue, site)
			}
		}
	}
	return overdue
}

// newestReports returns the newest report of any member of each site. It reads only the index.
func newestReports(reports *machine.Stream) map[string]machine.Stored {
	newest := map[string]machine.Stored{}
	for m, exists := reports.Next(0, ""); exists; m, exists = reports.Next(m.Seq+1, "") {
		site, _, _ := strings.Cut(strings.TrimPrefix(reports.SubjectOf(m.Seq), sitereport.DefaultPrefix+"."), ".")
		newest[site] = m
	}
	return newest
}

// markSources marks the stalled sources that the warning about their silent site explains.
func (w *siteWatch) markSources(sources []nodestatus.SourceStatus) {
	for i := range sources {
		s := &sources[i]
		site := (&server.ExternalStream{ApiPrefix: s.API}).Domain()
		s.OfSilentSite = s.Stalled != "" && !s.Incomplete && w.IsSilent(silentsite.ID{Account: s.Account, Name: site})
	}
}
