package nodestatus

import (
	"fmt"

	"holdfast/internal/health"
	"holdfast/internal/holder"
	"holdfast/internal/sites/sitereport"
)

// shortageAlarm returns the alarm of a shortage, with its largest holder if that is known. Without a text, there is none.
func shortageAlarm(kind, text string, largest holder.Holder) []health.Problem {
	alarms := health.Problems(health.Alarm, kind, text)
	if len(alarms) > 0 && largest.Bytes > 0 {
		alarms[0].LikelyCause = health.LikelyCause{
			Account: largest.Account,
			Text:    fmt.Sprintf("the likely cause is the %s, with %s", holder.Describe(largest), sitereport.FormatBytes(largest.Bytes)),
		}
	}
	return alarms
}

// stalledWarning needs at least one stalled copy, which is then the first of the worst.
func (s *SourcesStatus) stalledWarning(stalled int) health.Problem {
	warning := health.Warn(health.Source, "%d of %d sources and mirrors cannot copy messages: check their origins, the uplinks to them, "+
		"and whether a limit of the receiving stream refuses the messages", stalled, s.Count)
	if len(s.Worst) > 0 {
		worst := &s.Worst[0]
		warning.LikelyCause = health.LikelyCause{
			Account: worst.Account,
			Text:    fmt.Sprintf("the copy of %q into %q in account %s is stalled: %q", worst.Origin, worst.Stream, worst.Account, worst.Stalled),
		}
	}
	return warning
}
