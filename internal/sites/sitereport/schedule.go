package sitereport

import (
	"reflect"
	"slices"
	"time"

	"holdfast/internal/health"
)

const (
	// Interval is the time between two reports of a member whose state does not change.
	Interval = 30 * time.Second
	// InvitedInterval takes its place at an invited site, whose line may be paid by the byte.
	InvitedInterval = time.Minute
	// RareInterval is the interval of a report that is [State.Rare].
	RareInterval = 10 * time.Minute
	// followUp is the time after a change at which the report is repeated. When a site is split, each side
	// calls the other disconnected, and only a later report shows that a member still runs.
	followUp = 5 * time.Second
)

// Schedule decides when a member reports. The zero Schedule is ready for use.
type Schedule struct {
	Member  string // the sender's name
	Invited bool

	state   State
	heard   bool
	changed time.Time
	due     time.Time
}

// Next returns the payload to send now, or nil. heard says whether anybody subscribes. The first subscriber
// gets a report at once, as does a hub that is back.
func (s *Schedule) Next(r Report, heard bool, now time.Time) []byte {
	fresh := heard && !s.heard
	s.heard = heard
	if s.Invited {
		r.IntervalSeconds, r.Rare = int64(InvitedInterval/time.Second), r.leaderSpeaksFor(s.Member)
	}
	switch {
	case !reflect.DeepEqual(r.State, s.state):
		s.state, s.changed, s.due = r.State, now, now.Add(followUp)
	case fresh:
		s.due = now.Add(followUp)
	case now.Before(s.due):
		return nil
	case r.Rare:
		s.due = now.Add(RareInterval)
	default:
		s.due = now.Add(r.Interval())
	}
	r.SteadySeconds = int64(now.Sub(s.changed) / time.Second)
	return Encode(r)
}

// Interval returns the time between the regular reports of the sender's site.
func (r *Report) Interval() time.Duration {
	return max(Interval, time.Duration(r.IntervalSeconds)*time.Second)
}

// leaderSpeaksFor reports whether the leader can report, and the member has no problem that only it knows. Release 0.4
// drops a rare report long before the next, so it would miss such a problem.
func (r *Report) leaderSpeaksFor(member string) bool {
	leaderReports := slices.ContainsFunc(r.Members, func(m Member) bool { return m.Name == r.Leader && m.CanReport() })
	missesOne := slices.ContainsFunc(r.Members, func(m Member) bool { return !m.Connected }) // the leader may still reach it
	needsCare := r.Waiting != "" || len(r.OwnProblems()) > 0
	expires := r.CertificateSeconds != nil && *r.CertificateSeconds < int64(health.ExpiryNotice/time.Second)
	return r.Serving && r.Leader != member && leaderReports && !missesOne && !needsCare && !expires
}
