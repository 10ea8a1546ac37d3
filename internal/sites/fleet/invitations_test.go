package fleet

import (
	"slices"
	"strings"
	"testing"

	"holdfast/internal/sites/sitelink"
	"holdfast/internal/sites/sitereport"
)

func TestOnlyItsReportsClearASiteWhileTheAuthorityChanges(t *testing.T) {
	trusting := func(ids string) func(*sitereport.Report) {
		return func(r *sitereport.Report) { r.Authorities = strings.Fields(ids) }
	}
	type reports = map[string][]byte
	changing := sitelink.Authorities{Current: []string{"new", "old"}}
	finished := sitelink.Authorities{Current: []string{"new"}, Removed: []string{"old"}}
	for _, c := range []struct {
		name    string
		wanted  sitelink.Authorities
		reports reports
		want    string
	}{
		{"up to date", changing, reports{"s.n1": report(trusting("old own new"))}, ""},
		{"missed", changing, reports{"s.n1": report(trusting("old"))}, "n1: the invitation lacks"},
		{"one member", changing, reports{"s.n1": report(trusting("old new")), "s.n2": report(trusting("old"))}, "n2: the invitation lacks"},
		{"a dead member", changing, reports{"s.n1": report(trusting("old new"), without(0, "n2")), "s.n2": report(trusting("old"))}, ""},
		{"the operator's authority", changing, reports{"s.n1": report(trusting("own"))}, ""},
		{"release 0.6", changing, reports{"s.n1": report()}, "upgrade the site"},
		{"never reported", changing, nil, "no report shows"},
		{"unreadable", changing, reports{"s.n1": []byte("?")}, "no report shows"},
		{"not invited", changing, reports{"s.n1": report(trusting("old new")), "other.n1": report()}, ""},
		{"left behind", finished, reports{"s.n1": report(trusting("old"))}, "the invitation lacks"},
		{"not handed out again", finished, reports{"s.n1": report(trusting("old new"))}, "still trusts"},
		{"release 0.6 afterwards", finished, reports{"s.n1": report()}, ""},
		{"no replacement", sitelink.Authorities{}, reports{"s.n1": report(trusting("old"))}, ""},
	} {
		table := NewTable(0)
		table.SetInvited([]string{"s"})
		table.SetAuthorities(c.wanted)
		for name, payload := range c.reports {
			table.Take(name, payload, at(slices.Index([]string{"s.n2", "s.n1"}, name)))
		}
		for _, second := range []int{2, 86400} { // the last reports of an offline site still count
			got := ""
			for _, site := range table.View(at(second)).Sites {
				for _, p := range site.Problems {
					if p.Kind == OutdatedInvitation {
						got += p.Text
					}
				}
			}
			if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
				t.Errorf("%s, at second %d: got %q, want %q", c.name, second, got, c.want)
			}
		}
	}
}
