package benchmark

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"holdfast/test/servers"
)

// Unit says how a figure is shown and compared.
type Unit struct {
	Layout string
	Scale  float64 // multiplies a value before it is shown
	Higher bool    // more is better
}

// These units take seconds, bytes and fractions of 1.
var (
	PerSecond    = &Unit{"%.0f/s", 1, true}
	Share        = &Unit{"%.0f %%", 100, true}
	Seconds      = &Unit{"%.2f s", 1, false}
	Microseconds = &Unit{"%.1f µs", 1e6, false}
	Kibibytes    = &Unit{"%.2f KiB", 1.0 / (1 << 10), false}
	Mebibytes    = &Unit{"%.1f MiB", 1.0 / (1 << 20), false}
)

func (u *Unit) format(value float64) string { return fmt.Sprintf(u.Layout, value*u.Scale) }

// Figure is one row of a table. An empty Detail marks the main figure of its load.
type Figure struct {
	Load, Detail string
	Unit         *Unit
}

func (f Figure) String() string {
	if f.Detail == "" {
		return f.Load
	}
	return f.Load + ": " + f.Detail
}

// Results are the figures of all turns.
type Results struct {
	Targets []*servers.Target // each gets a column
	Figures []Figure          // in the order of their first measurement
	Values  map[Figure]map[*servers.Target][]float64
}

// NewResults compares the first target with the others.
func NewResults(targets ...*servers.Target) *Results {
	return &Results{Targets: targets, Values: map[Figure]map[*servers.Target][]float64{}}
}

// Add records the value of one round, and logs it.
func (r *Results) Add(t *servers.Target, load, detail string, u *Unit, value float64) {
	f := Figure{load, detail, u}
	if r.Values[f] == nil {
		r.Figures, r.Values[f] = append(r.Figures, f), map[*servers.Target][]float64{}
	}
	r.Values[f][t] = append(r.Values[f][t], value)
	fmt.Fprintf(os.Stderr, "  %-68s %s\n", f, u.format(value))
}

// Table is Markdown with a row for each of the figures. It has a column of medians for each target. All targets but the first
// also get a column that says how many times better the first one is.
func (r *Results) Table(figures []Figure) string {
	titles := []string{""}
	for _, t := range r.Targets {
		titles = append(titles, t.Title)
	}
	for _, t := range r.Targets[1:] {
		titles = append(titles, "× "+t.Name)
	}
	table := Header(titles...)
	for _, f := range figures {
		cells := []string{f.String()}
		for _, t := range r.Targets {
			cells = append(cells, f.Unit.median(r.Values[f][t]))
		}
		for _, t := range r.Targets[1:] {
			cells = append(cells, f.Unit.ratio(r.Values[f][r.Targets[0]], r.Values[f][t]))
		}
		table += row(cells)
	}
	return table
}

// Legend explains the ratios of a table, if it has any.
func (r *Results) Legend() string {
	if len(r.Targets) == 1 {
		return ""
	}
	return fmt.Sprintf("\n× says how many times better %s is: above 1 better, below 1 worse.\n", r.Targets[0].Title)
}

// Header begins a table in Markdown. The first column names the rows, and the others have numbers.
func Header(titles ...string) string {
	return row(titles) + "| --- |" + strings.Repeat(" ---: |", len(titles)-1) + "\n"
}

func row(cells []string) string {
	return strings.ReplaceAll("| "+strings.Join(cells, " | ")+" |\n", "|  |", "| |")
}

func (u *Unit) median(values []float64) string {
	if len(values) == 0 {
		return "–"
	}
	return u.format(Median(values))
}

// ratio is how many times better ours is than theirs; less than 1: worse.
func (u *Unit) ratio(ours, theirs []float64) string {
	if len(ours) == 0 || len(theirs) == 0 {
		return "–"
	}
	a, b := Median(ours), Median(theirs)
	if !u.Higher {
		a, b = b, a
	}
	if b == 0 {
		return "–"
	}
	return fmt.Sprintf("%.2f×", a/b)
}

// Median needs at least one value. Of an even number, it is the mean of the two in the middle.
func Median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// Quantile is the smallest of the values that at least so many thousandths of them do not exceed.
func Quantile(values []float64, thousandths int) float64 {
	rank := (len(values)*thousandths + 999) / 1000
	return slices.Sorted(slices.Values(values))[rank-1]
}
