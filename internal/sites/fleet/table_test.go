package fleet

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/internal/health"
	"holdfast/internal/sites/sitereport"
)

var start = time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)

func at(second int) time.Time { return start.Add(time.Duration(second) * time.Second) }

// report is that of a healthy site of three, after the changes.
func report(changes ...func(*sitereport.Report)) []byte {
	r := sitereport.Report{State: sitereport.State{Store: "a1", Serving: true, Leader: "n1"}, StoreBytes: 1 << 30, FreeBytes: 40 << 30}
	for _, name := range []string{"n1", "n2", "n3"} {
		r.Members = append(r.Members, sitereport.Member{Name: name, State: "voter", Connected: true, Version: "0.2.0"})
	}
	for _, change := range changes {
		change(&r)
	}
	return sitereport.Encode(r)
}

// without is the view of a member that has lost the others, so many seconds ago.
func without(steady int64, names ...string) func(*sitereport.Report) {
	return func(r *sitereport.Report) {
		for i := range r.Members {
			r.Members[i].Connected = !slices.Contains(names, r.Members[i].Name)
		}
		if r.SteadySeconds, r.Serving = steady, len(names) < 2; !r.Serving {
			r.Waiting = "no leader"
		}
	}
}

func wantSite(t *testing.T, table *Table, second int, want string) {
	t.Helper()
	site := table.View(at(second)).Sites[0]
	got := string(site.Health)
	for _, problem := range site.Problems {
		got += "; " + problem.Text
	}
	if got != want {
		t.Errorf("at second %d: %s\nwant: %s", second, got, want)
	}
}

func TestTheLastReportOfADeadLeaderDoesNotHideTheOutage(t *testing.T) {
	table := NewTable(0)
	table.Take("s.n1", report(), at(0))
	table.Take("s.n3", report(without(0, "n1", "n2")), at(1))
	const down = "not serving: no leader; n1 is not connected; n2 is not connected"
	wantSite(t, table, 2, "down; "+down)
	wantSite(t, table, 91, "down; "+down)
	wantSite(t, table, 92, "silent; no report for 91 s; "+down)
}

func TestASplitSiteShowsTheSideThatServes(t *testing.T) {
	table := NewTable(0)
	const split = "warning; n3: no leader; n3 is not connected"
	table.Take("s.n1", report(without(5, "n3")), at(5))
	table.Take("s.n3", report(without(5, "n1", "n2")), at(6))
	wantSite(t, table, 7, split)
	table.Take("s.n1", report(without(35, "n3")), at(35))
	wantSite(t, table, 35, split)
}

func TestAnOlderReportFromTheStreamDoesNotReplaceANewer(t *testing.T) {
	table := NewTable(0)
	table.Take("s.n1", report(), at(10))
	table.Take("s.n1", report(without(0, "n2")), at(5))
	wantSite(t, table, 10, "healthy")
}

func TestTwoSitesOfOneNameDifferFromAWipedMember(t *testing.T) {
	table, other := NewTable(0), func(r *sitereport.Report) { r.Store = "b2" }
	table.Take("s.n1", report(), at(0))
	table.Take("s.n1", report(other), at(1))
	wantSite(t, table, 1, "healthy")
	table.Take("s.n1", report(), at(30))
	wantSite(t, table, 30, "alarm; n1: several sites report under this name; give each its own fleet.site")
	table.Take("s.n1", report(), at(130))
	wantSite(t, table, 130, "healthy")
}

func rare(r *sitereport.Report) { r.Rare, r.FreeBytes = true, 1<<30 }

func TestARareReportCountsUntilItsNextIsOverdue(t *testing.T) {
	table := NewTable(0)
	table.Take("s.n2", report(rare), at(0))
	for second, want := range []int64{600: 1 << 30, 720: 40 << 30} {
		if second%60 == 0 {
			table.Take("s.n1", report(), at(second))
		}
		wantSite(t, table, second, "healthy")
		if got := table.View(at(second)).Sites[0].FreeBytes; want != 0 && got != want {
			t.Errorf("at second %d: %d bytes are free, want %d", second, got, want)
		}
	}
}

func TestARareReportHidesNoSilenceAndNoOutage(t *testing.T) {
	table := NewTable(0)
	table.Take("s.n2", report(rare), at(0))
	table.Take("s.n1", report(), at(60))
	wantSite(t, table, 151, "silent; no report for 91 s")
	table.Take("s.n1", report(without(0, "n2", "n3")), at(200))
	wantSite(t, table, 200, "down; not serving: no leader; n2 is not connected; n3 is not connected")
}

func TestAnOldRareReportDoesNotOutrankAMemberThatCannotServe(t *testing.T) {
	table := NewTable(0)
	table.Take("s.n2", report(rare), at(0))
	table.Take("s.n1", report(func(r *sitereport.Report) { r.Serving, r.Waiting = false, "no leader" }), at(100))
	wantSite(t, table, 100, "down; not serving: no leader")
}

func TestASiteWithALongerIntervalMayMissTwoReportsToo(t *testing.T) {
	table, invited := NewTable(0), func(r *sitereport.Report) { r.IntervalSeconds = 60 }
	table.Take("s.n1", report(invited), at(0))
	table.Take("s.n2", report(invited, func(r *sitereport.Report) { r.NoSpace = true }), at(0))
	wantSite(t, table, 180, "alarm; n2: no free space for new messages")
	wantSite(t, table, 181, "silent; no report for 3 min; n2: no free space for new messages")
}

func TestTwoSitesOfOneNameShowBetweenTheRareReportsOfOne(t *testing.T) {
	table := NewTable(0)
	table.Take("s.n1", report(), at(0))
	table.Take("s.n1", report(rare, func(r *sitereport.Report) { r.Store = "b2" }), at(1))
	table.Take("s.n1", report(), at(60))
	table.Take("s.n1", report(), at(600))
	wantSite(t, table, 600, "alarm; n1: several sites report under this name; give each its own fleet.site")
}

// troubles has a change of a report for each kind of problem, and the health that it gives.
var troubles = []struct {
	kind   string
	health Health
	change func(*sitereport.Report)
}{
	{"not_serving", Down, without(0, "n2", "n3")},
	{"alarm", Alarm, func(r *sitereport.Report) { r.Alarms = []string{"messages are lost"} }},
	{"disk", Warning, func(r *sitereport.Report) { r.RecentRepair, r.RepairedEntries = true, 2 }},
	{"no_space", Alarm, func(r *sitereport.Report) { r.NoSpace = true }},
	{"no_memory", Alarm, func(r *sitereport.Report) { r.NoMemory = true }},
	{"certificate", Alarm, func(r *sitereport.Report) { r.CertificateSeconds = new(int64(-5)) }},
	{"unreadable", Alarm, func(r *sitereport.Report) { r.Members = nil }},
	{"certificate", Warning, func(r *sitereport.Report) { r.CertificateSeconds = new(int64(86400)) }},
	{"member", Warning, without(0, "n2")},
	{"member", Warning, func(r *sitereport.Report) { r.MemberLag = 5000 }},
	{"member", Warning, func(r *sitereport.Report) { r.Members[1].State = "joining" }},
	{"uplink", Warning, func(r *sitereport.Report) { r.Members[1].UplinksDown = 1 }},
	{"source", Warning, func(r *sitereport.Report) { r.StalledSources = 1 }},
	{"source", Warning, func(r *sitereport.Report) { r.SourceLag = 50_000 }},
	{"low_space", Warning, func(r *sitereport.Report) { r.FreeBytes = 50 << 20 }},
	{"accounts", Warning, func(r *sitereport.Report) { r.AccountsDiffer = true }},
	{"versions", Warning, func(r *sitereport.Report) { r.Members[2].Version = "0.1.0" }},
	{"other", Warning, func(r *sitereport.Report) { r.Warnings = []string{"a port is open"} }},
	{"open_port", Warning, func(r *sitereport.Report) { r.Quote(health.Warn(health.OpenPort, "a port is open")) }},
	{"other", Warning, func(r *sitereport.Report) { r.Warnings, r.WarningKinds = []string{"text"}, []string{"invented"} }},
	{"reload", Warning, func(r *sitereport.Report) { r.ReloadFailed = true }},
	{"restart", Warning, func(r *sitereport.Report) { r.RestartNeeded = true }},
	{"backup", Warning, func(r *sitereport.Report) { r.BackupAgeSeconds = new(int64(3590)) }}, // it ages after the report
}

func TestEveryProblemIsFoundAndTheWorstSitesComeFirst(t *testing.T) {
	table := NewTable(time.Hour)
	table.Take("a-healthy.n1", report(), at(0))
	table.Take("z-silent.n1", report(), at(-100))
	for i, trouble := range troubles {
		table.Take(fmt.Sprint("t", i, ".n1"), report(trouble.change), at(0))
	}
	v := table.View(at(20))
	for i, trouble := range troubles {
		site := v.Sites[slices.IndexFunc(v.Sites, func(s Site) bool { return s.Name == fmt.Sprint("t", i) })]
		if site.Health != trouble.health || site.Problems[0].Kind != trouble.kind {
			t.Errorf("want %s for %s: %+v", trouble.health, trouble.kind, site)
		}
	}
	var order []Health
	for _, site := range v.Sites {
		order = append(order, site.Health)
	}
	if !slices.Equal(slices.Compact(order), []Health{Down, Silent, Alarm, Warning, Healthy}) || v.Summary() != "25 sites: 1 down, 1 silent, 5 alarm, 17 warning, 1 healthy" {
		t.Error(v)
	}
}

func TestTheTableIsBounded(t *testing.T) {
	table, payload := NewTable(0), report()
	for _, name := range []string{"s", "s.n1.x", "\x1b[2J.n1", "s.<b>", "é.n1", strings.Repeat("s", 65) + ".n1"} {
		table.Take(name, payload, at(0))
	}
	for i := range MaxSites + 4 {
		table.Take(fmt.Sprint("s", i, ".n1"), payload, at(0))
	}
	for i := range 100 {
		table.Take(fmt.Sprint("s0.m", i), payload, at(i))
	}
	if v := table.View(at(0)); len(v.Sites) != MaxSites || v.Ignored != 10 || len(table.sites["s0"]) != sitereport.MaxMembers || table.sites["s0"]["m99"] == nil {
		t.Errorf("%d sites, %d ignored, %d members", len(v.Sites), v.Ignored, len(table.sites["s0"]))
	}
}

func TestTheProblemsOfOneSiteAreBounded(t *testing.T) {
	table := NewTable(0)
	for i := range sitereport.MaxMembers {
		table.Take(fmt.Sprint("s.m", i), report(func(r *sitereport.Report) { r.Alarms, r.ReloadFailed = []string{fmt.Sprint(i)}, true }), at(0))
	}
	if problems := table.View(at(0)).Sites[0].Problems; len(problems) != maxOfKind+2 || problems[maxOfKind+1].Kind != "reload" {
		t.Error(problems)
	}
}

func TestASiteNeverLooksBetterThanItsOwnVerdict(t *testing.T) {
	const advice = "; run `holdfast status` there"
	for want, change := range map[string]func(*sitereport.Report){
		"healthy": func(r *sitereport.Report) { r.Verdict = health.Healthy },
		`warning; n2: its verdict is "degraded"` + advice:       func(r *sitereport.Report) { r.Verdict = health.Degraded },
		`alarm; n2: its verdict is "needs_attention"` + advice:  func(r *sitereport.Report) { r.Verdict = health.NeedsAttention },
		`warning; n2: its verdict is "of a later one"` + advice: func(r *sitereport.Report) { r.Verdict = "of a later one" },
		"warning; n2: the last reload failed":                   func(r *sitereport.Report) { r.Verdict, r.ReloadFailed = health.Serving, true },
		// Release 0.5 sends no verdict, and drops its findings from a large report.
		`warning; n2: its verdict is "serving"` + advice: func(r *sitereport.Report) { r.FindingCount = 1 },
	} {
		table := NewTable(0)
		table.Take("s.n2", report(change), at(0))
		table.Take("s.n1", report(), at(1))
		wantSite(t, table, 1, want)
	}
}
