package events

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"holdfast/internal/host/printable"
)

// maxLineBytes bounds the text of a line.
const maxLineBytes = 2000

// Printer turns events into lines. It begins each day with a line that has the date.
type Printer struct {
	Zone *time.Location

	day   string
	width int // of the column of members
}

// Lines returns a line for each event. The time and the members are one word each, and the third is the label, if there is one.
func (p *Printer) Lines(all []Event) string {
	for i := range all {
		p.width = max(p.width, len(all[i].members()))
	}
	var b strings.Builder
	for i := range all {
		e := &all[i]
		at := e.Newest().In(p.Zone)
		if day := at.Format("Monday, 2006-01-02 (MST)"); day != p.day {
			p.day = day
			fmt.Fprintln(&b, day)
		}
		fmt.Fprintf(&b, "%s  %-*s  %s%s", at.Format(time.TimeOnly), p.width, e.members(), e.label(), printable.Line(e.Text, maxLineBytes))
		if stop := e.StoppedAfter.In(p.Zone); !stop.IsZero() && e.Count <= 1 {
			fmt.Fprint(&b, "; it stopped some time after ", strings.TrimPrefix(stop.Format("2006-01-02 15:04"), at.Format("2006-01-02 ")))
		}
		if e.Count > 1 {
			fmt.Fprintf(&b, " (%d times since %s)", e.Count, e.Time.In(p.Zone).Format(time.DateTime))
		}
		b.WriteString("\n")
	}
	return b.String()
}

func (e *Event) members() string {
	names := slices.Sorted(slices.Values(append([]string{e.Member}, e.Also...)))
	return printable.Line(strings.Join(names, ","), maxLineBytes)
}

// labels let a script select the kinds that have no severity.
var labels = map[string]string{SubjectSilent: "SILENT: ", SubjectReturned: "RETURNED: ", SilenceEnded: "ENDED: "}

func (e *Event) label() string {
	if e.Severity != "" && !e.Ends && !e.Continues {
		return printable.Line(strings.ToUpper(string(e.Severity)), maxLineBytes) + ": "
	}
	return labels[e.Kind]
}

// Remarks returns a line for each reason why the list may be incomplete.
func (l *List) Remarks(now time.Time) (lines []string) {
	for _, name := range l.Missing {
		lines = append(lines, name+" does not respond, so its events are not listed")
	}
	for _, name := range slices.Sorted(maps.Keys(l.Clocks)) {
		if l.Clocks[name].Sub(now).Abs() > together {
			lines = append(lines, "the clock of "+name+" differs from this machine's, and so do the times of its events")
		}
	}
	lines = append(lines, l.Notes...)
	for i := range lines {
		lines[i] = printable.Line(lines[i], maxLineBytes)
	}
	return lines
}
