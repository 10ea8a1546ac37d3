package fleet

import (
	"cmp"
	"fmt"

	"holdfast/internal/sites/sitereport"
)

// findingTitles has the kinds of findings that a site reports. A site chooses the kinds in its reports, so only
// these may become labels.
var findingTitles = map[string]string{
	"lost_messages":      "a consumer has lost messages",
	"will_lose_messages": "a consumer will lose unread messages",
	"disk_filling":       "a disk will be full soon",
	"memory_filling":     "the memory budget will be full soon",
	"max_ack_pending":    "a consumer is stuck at its max_ack_pending",
	"no_worker":          "a consumer has a backlog and no worker",
	"redelivering":       "a consumer redelivers the same messages",
	"site_limit":         "a site has reached its max_bytes_per_day",
	"dead_letters":       "a consumer has dead letters",
	"archive_behind":     "an archive lacks recent changes",
	"failed_backup":      "a nightly backup has failed, or has never run",
	"refused_inbox":      "clients get no responses, because of their inbox prefix",
}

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
		kind, title := f.Kind, findingTitles[f.Kind]
		if title == "" {
			kind, title = "other", "a finding of the kind "+f.Kind
		}
		text := cmp.Or(f.Cause, title)
		if f.Count > 1 {
			text += fmt.Sprintf(" (and %d more like it)", f.Count-1)
		}
		s.add(Warning, kind, "%s", text)
	}
}
