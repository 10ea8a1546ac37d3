package readings

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
)

const (
	// MaxSeries is the number of colours that the console has for lines.
	MaxSeries = 6
	// maxColumns is about the width of a plot in pixels.
	maxColumns = 1024
	// A pause is a gap if it is gapFactor times as long as the usual one. So one late or missing reading is none.
	gapFactor = 2.5
)

// ErrTooManySeries says that a plot would have more than MaxSeries lines.
var ErrTooManySeries = fmt.Errorf("a plot has at most %d lines; choose fewer subjects or fields", MaxSeries)

// Span has two times, in milliseconds since 1970.
type Span struct {
	From int64 `json:"from"`
	To   int64 `json:"to"`
}

func (s Span) length() int64 { return s.To - s.From }

func longer(a, b Span) Span {
	if b.length() > a.length() {
		return b
	}
	return a
}

// Column sums up the values from its first to its last one.
type Column struct {
	Span
	Min   float64 `json:"min"`
	Max   float64 `json:"max"`
	pause Span    // the longest one without a value
}

// join adds another column, or a single value. Those may come in any order of time.
func (c Column) join(other Column) Column {
	if other.From < c.From {
		c, other = other, c
	}
	if other.From >= c.To {
		c.pause = longer(longer(c.pause, other.pause), Span{c.To, other.From})
	} else if c.pause.From < other.From && other.From < c.pause.To {
		c.pause = longer(Span{c.pause.From, other.From}, Span{other.From, c.pause.To})
	}
	c.To, c.Min, c.Max = max(c.To, other.To), min(c.Min, other.Min), max(c.Max, other.Max)
	return c
}

// Series is one line of a plot.
type Series struct {
	Subject string   `json:"subject"`
	Field   string   `json:"field,omitempty"`
	Columns []Column `json:"columns"`
	Gaps    []Span   `json:"gaps"`
}

// Plot has the numbers of a range of time.
type Plot struct {
	Span
	Series []Series `json:"series"`
	// Skipped counts the rows without a number.
	Skipped int `json:"skipped"`
}

type seriesName struct{ subject, field string }

// columns has those of one series, by their time divided by their width.
type columns map[int64]Column

func (all columns) add(c Column, width int64) {
	if present, exists := all[c.From/width]; exists {
		c = present.join(c)
	}
	all[c.From/width] = c
}

// line is a series that is being built.
type line struct {
	columns columns
	rhythm  rhythm
}

// Plotter builds a Plot. The range of the times is not known in advance, so it doubles the width of its columns as needed.
type Plotter struct {
	fields  Fields
	series  map[seriesName]*line
	span    Span
	width   int64 // of a column, in milliseconds
	skipped int
}

// NewPlotter returns a Plotter with a line for each subject and field.
func NewPlotter(fields Fields) *Plotter {
	return &Plotter{fields: fields, series: map[seriesName]*line{}, span: Span{From: math.MaxInt64}, width: 1}
}

// Add takes the numbers of a row. Its only error is ErrTooManySeries.
func (p *Plotter) Add(row *Row) error {
	at, hasNumber := row.Time().UnixMilli(), false
	for i, text := range p.fields.values(row.Payload) {
		number, isNumber := asNumber(text)
		value, err := strconv.ParseFloat(number, 64)
		if !isNumber || err != nil {
			continue
		}
		hasNumber = true
		name := seriesName{subject: row.Subject}
		if len(p.fields) > 0 {
			name.field = p.fields[i]
		}
		if p.series[name] == nil {
			if len(p.series) == MaxSeries {
				return ErrTooManySeries
			}
			p.series[name] = &line{columns: columns{}}
		}
		p.cover(at)
		p.series[name].rhythm.add(at)
		p.series[name].columns.add(Column{Span: Span{at, at}, Min: value, Max: value}, p.width)
	}
	if !hasNumber {
		p.skipped++
	}
	return nil
}

// cover extends the plot to a time.
func (p *Plotter) cover(at int64) {
	p.span = Span{min(p.span.From, at), max(p.span.To, at)}
	for p.span.length()/p.width >= maxColumns {
		p.width *= 2
		for _, l := range p.series {
			wide := columns{}
			for _, c := range l.columns {
				wide.add(c, p.width)
			}
			l.columns = wide
		}
	}
}

// Plot returns the result for a range that includes all rows. A limit of 0 stands for the first or the last number.
func (p *Plotter) Plot(asked Span) Plot {
	plot := Plot{Span: asked, Series: []Series{}, Skipped: p.skipped}
	if len(p.series) > 0 {
		plot.Span = Span{cmp.Or(asked.From, p.span.From), cmp.Or(asked.To, p.span.To)}
	}
	for name, l := range p.series {
		sorted := slices.SortedFunc(maps.Values(l.columns), func(a, b Column) int { return cmp.Compare(a.From, b.From) })
		plot.Series = append(plot.Series, Series{name.subject, name.field, sorted, gapsOf(sorted, plot.Span, l.rhythm.usualPause())})
	}
	slices.SortFunc(plot.Series, func(a, b Series) int {
		return cmp.Or(cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Field, b.Field))
	})
	return plot
}

// gapsOf returns the pauses that are much longer than usual, in order. Of those inside a column, it has the longest.
func gapsOf(sorted []Column, whole Span, usualMillis float64) []Span {
	var pauses []Span
	previous := whole.From
	for _, c := range sorted {
		pauses, previous = append(pauses, Span{previous, c.From}, c.pause), c.To
	}
	pauses = append(pauses, Span{previous, whole.To})
	return slices.DeleteFunc(pauses, func(pause Span) bool { return float64(pause.length()) <= gapFactor*usualMillis })
}
