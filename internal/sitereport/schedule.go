package sitereport

import (
	"reflect"
	"time"
)

const (
	// Interval is the time between two reports of a member whose state does not change.
	Interval = 30 * time.Second
	// followUp is the time after a change at which the report is repeated. When a site is split, each side
	// calls the other disconnected, and only a later report shows that a member still runs.
	followUp = 5 * time.Second
)

// Schedule decides when a member reports. The zero Schedule is ready for use.
type Schedule struct {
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
	switch {
	case !reflect.DeepEqual(r.State, s.state):
		s.state, s.changed, s.due = r.State, now, now.Add(followUp)
	case fresh:
		s.due = now.Add(followUp)
	case now.Before(s.due):
		return nil
	default:
		s.due = now.Add(Interval)
	}
	r.SteadySeconds = int64(now.Sub(s.changed) / time.Second)
	return Encode(r)
}
