package nodestatus

import (
	"fmt"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/health"
	"holdfast/internal/holder"
	"holdfast/internal/sites/sitereport"
)

// FullStore says what takes the space of a member's store. It is zero unless that member itself is short of space.
type FullStore struct {
	Largest holder.Holder
	// OtherBytes is the rest of the used disk. It is 0 if the store has reached its own limit, to which other files do not count.
	OtherBytes int64
}

// shortageAlarm returns the alarm of a shortage. Without a text, there is none.
func shortageAlarm(kind, text string, cause func() health.LikelyCause) []health.Problem {
	alarms := health.Problems(health.Alarm, kind, text)
	if len(alarms) > 0 {
		alarms[0].LikelyCause = cause()
	}
	return alarms
}

func (s *Status) causeOfFullStore() health.LikelyCause {
	switch f := s.FullStore; {
	case health.IsRealShare(min(f.Largest.Bytes, s.StoreBytes), s.StoreBytes+f.OtherBytes): // the files may be compressed
		return blame(f.Largest)
	case f.OtherBytes > s.StoreBytes:
		return health.LikelyCause{Text: fmt.Sprintf("the likely cause is other files on this member's disk: they take %s, and the whole store only %s",
			sitereport.FormatBytes(f.OtherBytes), sitereport.FormatBytes(s.StoreBytes))}
	}
	return health.LikelyCause{}
}

func (s *Status) causeOfFullMemory() health.LikelyCause {
	switch all := s.LargestInMemory; {
	case health.IsRealShare(all.Largest.Bytes, s.MemoryUsedBytes):
		return blame(all.Largest)
	case health.IsRealShare(all.Bytes, s.MemoryUsedBytes): // many small holders
		return blame(holder.Holder{Kind: all.Largest.Kind, Count: all.Count, Bytes: all.Bytes})
	}
	return health.LikelyCause{}
}

func blame(h holder.Holder) health.LikelyCause {
	return health.LikelyCause{
		Account: h.Account,
		Text:    fmt.Sprintf("the likely cause is the %s, with %s", holder.Describe(h), sitereport.FormatBytes(h.Bytes)),
	}
}

// stalledWarning needs at least one stalled copy, which is then the first of the worst.
func (s *SourcesStatus) stalledWarning(stalled int) health.Problem {
	warning := health.Warn(health.Source, "%d of %d sources and mirrors cannot copy messages: check their origins, the uplinks to them, "+
		"and whether a limit of the receiving stream refuses the messages", stalled, s.Count)
	if len(s.Worst) > 0 {
		worst := &s.Worst[0]
		origin := fmt.Sprintf("%q", worst.Origin)
		if domain := (&server.ExternalStream{ApiPrefix: worst.API}).Domain(); domain != "" { // a site's domain is its name
			origin += fmt.Sprintf(" at %q", domain)
		}
		warning.LikelyCause = health.LikelyCause{
			Account: worst.Account,
			Text:    fmt.Sprintf("the copy of %s into %q in account %s is stalled: %q", origin, worst.Stream, worst.Account, worst.Stalled),
		}
	}
	return warning
}
