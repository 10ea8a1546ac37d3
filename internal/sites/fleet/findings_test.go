package fleet

import (
	"testing"

	"holdfast/internal/sites/sitereport"
)

func TestFindingsAreProblemsOfTheirSite(t *testing.T) {
	found := func(cause string) func(*sitereport.Report) {
		return func(r *sitereport.Report) {
			r.Findings = []sitereport.Findings{{Kind: "no_worker", Count: 3, Cause: cause}, {Kind: "later", Count: 1}}
		}
	}
	const rest = " (and 2 more like it); a finding of the kind later"
	table := NewTable(0)
	table.Take("s.n2", report(found("")), at(0))
	table.Take("s.n3", report(), at(1)) // of a release without findings
	wantSite(t, table, 2, "warning; a consumer has a backlog and no worker"+rest)
	table.Take("s.n1", report(found("the leader's text")), at(3))
	table.Take("s.n2", report(found("")), at(4))
	wantSite(t, table, 5, "warning; the leader's text"+rest)
	if problems := table.View(at(5)).Sites[0].Problems; problems[0].Kind != "no_worker" || problems[1].Kind != "other" {
		t.Error(problems)
	}
}

func TestASiteHasTheCountOfItsSilentSubjects(t *testing.T) {
	table := NewTable(0)
	table.Take("s.n1", report(func(r *sitereport.Report) {
		r.Findings = []sitereport.Findings{{Kind: "silent_subjects", Count: 2, Subjects: 6}}
	}), at(0))
	wantSite(t, table, 1, "warning; 6 subjects are silent")
	if site := table.View(at(1)).Sites[0]; site.SilentSubjects != 6 || site.Problems[0].Kind != "silent_subjects" {
		t.Errorf("%+v", site)
	}
}
