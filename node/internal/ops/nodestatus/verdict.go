package nodestatus

import (
	"slices"
	"strings"
)

// tolerableLag is the number of log entries by which a healthy member may trail under load.
const tolerableLag = 1000

// verdict sums the status up in a line. The status page has the same rules, in health.js.
func (s *Status) verdict() string {
	alarms, warnings := len(s.Alarms), len(s.Warnings)
	for _, shortage := range []string{s.Shortage, s.MemoryShortage} {
		if shortage != "" {
			alarms++
		}
	}
	if s.QuarantineExcess != "" {
		warnings++
	}
	var problems []string
	note := func(count int, one string) {
		if count > 0 {
			problems = append(problems, counted(uint64(count), one, one+"s"))
		}
	}
	note(alarms, "alarm")
	note(s.FindingCount(), "finding")
	note(warnings, "warning")

	word := "Serving"
	switch {
	case !s.Serving:
		word = "Not serving"
	case alarms > 0:
		word = "Needs attention"
	case s.Waiting != "" || slices.ContainsFunc(s.Members, MemberStatus.troubled):
		word = "Degraded"
	case len(problems) == 0:
		word = "Healthy"
	}
	if len(problems) == 0 {
		return word
	}
	return word + ", with " + strings.Join(problems, " and ")
}

func (m MemberStatus) troubled() bool {
	failing := m.Repairs != nil && m.Repairs.DiskFailing
	lags := m.Lag != nil && *m.Lag > tolerableLag
	return !m.Connected || m.State != "voter" || m.Unrouted != "" || m.Reason != "" || failing || lags
}
