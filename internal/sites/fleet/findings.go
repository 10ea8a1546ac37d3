package fleet

import (
	"cmp"
	"fmt"

	"holdfast/internal/health"
	"holdfast/internal/sites/sitereport"
)

// takeFindings adds a problem for each kind of finding. The leader's report has the causes. Without it, the
// best report counts, unless its sender runs a release without findings.
func (s *Site) takeFindings(best *sitereport.Report, current []*entry) {
	list := best.Findings
	for _, e := range current {
		if found := e.report.Findings; len(found) > 0 && e.report.Serving && (len(list) == 0 || e.member == best.Leader) {
			list = found
		}
	}
	for _, f := range list {
		kind, title := f.Kind, health.TitleOf(f.Kind)
		if title == "" { // a site chooses the kinds in its reports, so only the known ones may become labels
			kind, title = health.Other, "a finding of the kind "+f.Kind
		}
		text := cmp.Or(f.Cause, title)
		switch {
		case f.Subjects == 1:
			text = "1 subject is silent"
		case f.Subjects > 1:
			text = fmt.Sprintf("%d subjects are silent", f.Subjects)
		case f.Count > 1:
			text += fmt.Sprintf(" (and %d more like it)", f.Count-1)
		}
		s.SilentSubjects += int64(f.Subjects)
		s.add(Warning, kind, "%s", text)
	}
}
