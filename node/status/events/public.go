package events

import (
	"fmt"

	"holdfast/internal/health"
)

// Public returns the part of a list that anybody may see: the kind, the members and the times of each event. The list must not be
// merged yet. alias must give equal results only for equal texts. howToSee is a sentence such as "run X".
func (l List) Public(alias func(string) string, howToSee string) List {
	public := List{Events: make([]Event, len(l.Events)), Missing: l.Missing, Clocks: l.Clocks, Digests: l.Digests}
	for i := range l.Events {
		public.Events[i] = l.Events[i].public(alias)
	}
	public.Notes = []string{"the texts of events are hidden; to see them, " + howToSee}
	if len(l.Notes) > 0 {
		public.Notes = append(public.Notes, "some events may be missing; that command says why")
	}
	return public
}

func (e *Event) public(alias func(string) string) Event {
	public := Event{
		ID: e.ID, Time: e.Time, Member: e.Member, Kind: e.Kind, Severity: e.Severity, Ends: e.Ends, IsOpen: e.IsOpen, Continues: e.Continues,
		Text: health.DescribeKind(e.Kind), StoppedAfter: e.StoppedAfter, Count: e.Count, Last: e.Last, Period: e.Period,
	}
	switch {
	case e.Ends:
		public.Text = "ended: " + public.Text
	case e.Continues:
		public.Text = "still: " + public.Text
	}
	// The subject stands for all the hidden fields that standsFor compares. So the same events share a line for every reader.
	if e.Subject != "" {
		public.Subject = alias(fmt.Sprintf("%q %q %q", e.Subject, e.Account, e.comparedText()))
	}
	return public
}
