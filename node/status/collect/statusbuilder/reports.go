package statusbuilder

import (
	"sync/atomic"

	"holdfast/internal/forecast"
	"holdfast/internal/mqtt/bridge"
	"holdfast/mesh"
	"holdfast/node/config"
	"holdfast/node/status/collect/peerreport"
	"holdfast/node/status/nodestatus"
	"holdfast/replication"
)

// reportTicks is the pause between two looks at this member's report: 200 ms.
const reportTicks = 10

// memberReports supplies each member's version, role and lag to the status. Apart from the exchange and
// boot, it belongs to the loop.
type memberReports struct {
	exchange peerreport.Exchange
	boot     atomic.Pointer[forecast.Boot]
	own      peerreport.Report
	bridges  []bridge.Status // as this member sees them
	mqtt     *config.MQTT    // of the last reload; nil before the first
	ticks    int             // since the last look at the report
}

// shareReport renews this member's report from its status, and sends it to the others.
func (o *Observer) shareReport(s *nodestatus.Status, members []mesh.MemberView) {
	p := &o.reports
	if p.ticks < reportTicks && p.own.Role == s.Role {
		return
	}
	p.ticks = 0
	p.own = peerreport.Report{Version: s.Version, Role: s.Role, Commit: s.Commit, Work: o.work, Uplinks: o.uplinks.count,
		AvoidsLeading: o.config.Cluster.AvoidLeading, Findings: o.findings.shared, OrdersEmpty: o.record.ordersEmpty}
	p.own.HeardBoots = p.heardBoots(members)
	p.own.Boot = p.boot.Load() // after those of the others; see Report.HeardBoots
	p.own.Silence = o.silences.sharedView(s)
	if o.config.IsHub() {
		p.own.HubUptime = o.sites.Uptime()
	}
	o.mergeFindings(s)
	if r := s.Repairs; r.Entries > 0 || r.Waiting > 0 || r.DiskFailing {
		p.own.Repairs = &r
	}
	o.upkeep.share(&p.own)
	p.own.Clients = o.ownClients()
	p.own.MQTT = o.sharedMQTTSettings()
	o.archives.share(&p.own)
	p.bridges = o.ownBridges()
	if s.Role == replication.Leader.String() {
		p.own.Bridges = p.bridges
		p.own.Lags = p.measureLags(s, members, o.member.Progress())
	}
	p.exchange.Send(&p.own, func(to string, body []byte) bool { return o.peers.Send(to, peerreport.FrameKind, body) })
}

func (p *memberReports) heardBoots(members []mesh.MemberView) map[string]forecast.Boot {
	heard := map[string]forecast.Boot{}
	for i := range members {
		if report, _ := p.exchange.Of(members[i].Name); report.Boot != nil {
			heard[members[i].Name] = *report.Boot
		}
	}
	return heard
}

// SetBoot sets peerreport.Report.Boot. Any goroutine may call it.
func (o *Observer) SetBoot(boot forecast.Boot) { o.reports.boot.Store(&boot) }

// measureLags returns, on the leader, how many committed entries each member has not stored. If a
// member's present store has acknowledged nothing to this leader, the member's last report counts.
func (p *memberReports) measureLags(s *nodestatus.Status, members []mesh.MemberView, progress []replication.Progress) map[string]uint64 {
	lags := map[string]uint64{s.Name: 0}
	for i := range members {
		m := &members[i]
		report, known := p.exchange.Of(m.Name)
		stored := report.Commit
		for _, store := range progress {
			if store.Voter == m.Status.Voter() && store.Match > 0 {
				stored, known = store.Match, true
			}
		}
		if known {
			lags[m.Name] = s.Commit - min(stored, s.Commit)
		}
	}
	return lags
}

// reportOf returns the last report of a member, which may be this one.
func (p *memberReports) reportOf(name string, s *nodestatus.Status) peerreport.Report {
	if name == s.Name {
		return p.own
	}
	report, _ := p.exchange.Of(name)
	return report
}

// hasHeardLeader reports whether this member leads, or has a report from the present link to its leader.
// A member can serve before that report arrives.
func (p *memberReports) hasHeardLeader(s *nodestatus.Status) bool {
	return s.Leader == s.Name || p.reportOf(s.Leader, s).Role != ""
}

// describe adds the contents of the members' reports to a status.
func (p *memberReports) describe(s *nodestatus.Status) {
	leader := p.reportOf(s.Leader, s)
	s.Sources, s.Backlog = leader.Sources, leader.Backlog
	for i := range s.Members {
		m := &s.Members[i]
		report := p.reportOf(m.Name, s)
		if m.Version, m.AvoidsLeading = report.Version, report.AvoidsLeading; m.Connected {
			m.Role, m.UplinksDown, m.Repairs = report.Role, report.UplinksDown, report.Repairs
			m.AccountsDiffer = report.Accounts != p.own.Accounts && report.Accounts != "" && p.own.Accounts != ""
		}
		if lag, known := leader.Lags[m.Name]; known {
			m.Lag = &lag
		}
	}
}
