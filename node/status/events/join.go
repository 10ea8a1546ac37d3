package events

import (
	"slices"
	"time"

	"holdfast/internal/health"
)

// together is how far apart two members may date the same event. Beyond that, both are shown.
const together = time.Minute

// Merged returns the list with one entry for each event that several members have recorded.
func (l List) Merged() List {
	merged, old := []Event{}, 0
	for _, e := range l.Events {
		for old < len(merged) && e.Newest().Sub(merged[old].Newest()) > together { // this only saves work
			old++
		}
		if !join(merged[old:], &e) {
			merged = append(merged, e)
		}
	}
	l.Events, l.Digests = merged, nil
	return l
}

// join adds the member of e to the last line that stands for e. It reports whether there is one.
func join(lines []Event, e *Event) bool {
	for i := len(lines) - 1; i >= 0; i-- {
		if lines[i].standsFor(e) {
			lines[i].Also = append(lines[i].Also, e.Member)
			return true
		}
	}
	return false
}

// standsFor is the only rule for joining, which must never hide an occurrence. So it is false in doubt. An event without a subject
// is never joined: two members that do not serve may each have their own cause.
func (e *Event) standsFor(other *Event) bool {
	isAboutTheSame := e.Subject != "" && e.Subject == other.Subject && e.Kind == other.Kind && e.Severity == other.Severity &&
		e.Account == other.Account && e.Ends == other.Ends && e.Continues == other.Continues && e.Count == other.Count
	if !isAboutTheSame || e.Member == other.Member || slices.Contains(e.Also, other.Member) {
		return false
	}
	if e.comparedText() != other.comparedText() {
		return false
	}
	if e.Time.Sub(other.Time).Abs() > together || e.Newest().Sub(other.Newest()).Abs() > together {
		return false
	}
	// A change of the cluster, such as a founding, has no period. Two empty periods overlap.
	a, b := e.Period, other.Period
	overlap := min(a.length(), b.length(), a.Until.Sub(b.From), b.Until.Sub(a.From))
	if e.Ends { // its text has the length, so a short outage must not stand for a long one around it
		return overlap >= max(a.length(), b.length())/2
	}
	return overlap >= 0
}

// comparedText is the text of an alarm or a warning, or else "". Their subjects leave out the figures, which may be each member's own.
func (e *Event) comparedText() string {
	if e.Severity == health.Alarm || e.Severity == health.Warning {
		return e.Text
	}
	return ""
}

func (p Period) length() time.Duration { return p.Until.Sub(p.From) }
