package readings

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

var start = time.Date(2025, 3, 4, 0, 0, 0, 0, time.UTC)

// valueCells returns the text of a row after its fixed columns.
func valueCells(t *testing.T, fields Fields, decimalComma bool, payload string) string {
	t.Helper()
	var file strings.Builder
	sheet := NewSheet(&file, fields, decimalComma)
	if sheet.Add(&Row{Arrival: start, Payload: []byte(payload)}) != nil || sheet.Finish() != nil {
		t.Fatal("the sheet has failed")
	}
	parts := strings.Split(file.String(), start.Format(timeLayout))
	return strings.TrimSuffix(parts[2][1:], "\r\n")
}

func TestNumbersStayNumbersAndTextIsNoFormula(t *testing.T) {
	for _, c := range []struct{ payload, point, comma string }{
		{"-18.5", "-18.5", `"-18,5"`},
		{"\ufeff -18.5\r\n", "-18.5", `"-18,5"`},
		{"+1.5e-3", "+1.5e-3", `"+1,5e-3"`},
		{"1.2.3", "1.2.3", "1.2.3"},
		{"-1+2", "'-1+2", "'-1+2"},
		{"=1+1", "'=1+1", "'=1+1"},
		{" @SUM(A1)", "' @SUM(A1)", "' @SUM(A1)"},
		{"\r=1", "\"'\r\n=1\"", "\"'\r\n=1\""},
		{"a;=1+1", `"a;=1+1"`, `"a;=1+1"`},
		{"a,=1+1", `"a,=1+1"`, `"a,=1+1"`},
		{"a\t=1+1", "\"a\t=1+1\"", "\"a\t=1+1\""},
		{"Kühlung \"ok\"\nzwei", "\"Kühlung \"\"ok\"\"\r\nzwei\"", "\"Kühlung \"\"ok\"\"\r\nzwei\""},
		{"\x00\xff", "base64:AP8=", "base64:AP8="},
		{"", "", ""},
	} {
		if point, comma := valueCells(t, nil, false, c.payload), valueCells(t, nil, true, c.payload); point != c.point || comma != c.comma {
			t.Errorf("%q becomes %q and %q, want %q and %q", c.payload, point, comma, c.point, c.comma)
		}
	}
}

func TestNamesAreNoFormulas(t *testing.T) {
	var file strings.Builder
	sheet := NewSheet(&file, Fields{"=field"}, false)
	if sheet.Add(&Row{Subject: "=subject", Header: []byte("NATS/1.0\r\nHoldfast-Sender: =user\r\nHoldfast-Sender-Client: =id\r\n\r\n")}) != nil || sheet.Finish() != nil {
		t.Fatal("the sheet has failed")
	}
	if strings.Count(file.String(), ",'=") != 4 {
		t.Errorf("got %q", file.String())
	}
}

func TestFieldsFindValuesInJSON(t *testing.T) {
	fields, err := ParseFields(" t, air.pm2.5 ,list.1,id,note,none,absent.deeper,air")
	if err != nil {
		t.Fatal(err)
	}
	for payload, want := range map[string]string{
		`{"t": -18.5, "air": {"pm2.5": "7.5"}, "list": [1, true], "id": 12345678901234567890, "note": "=\u00e9", "none": null}`: `"-18,5";"7,5";true;12345678901234567890;'=é;;;"{""pm2.5"": ""7.5""}"`,

		`{"t": 1`: ";;;;;;;",
		`5`:       ";;;;;;;",
	} {
		if got := valueCells(t, fields, true, payload); got != want {
			t.Errorf("%s becomes %s, want %s", payload, got, want)
		}
	}
}

// The rule: however long the range, a plot has the extreme values at their times, and exactly the outages as gaps.
func TestPlotsKeepPeaksAndGaps(t *testing.T) {
	for seed := range uint64(12) {
		random := rand.New(rand.NewPCG(seed, 0))
		count := []int{40, 900, 130_000}[seed%3]
		peak, outages := random.IntN(count), []int{count / 3, count - 5}
		var rows []Row
		var gaps []Span
		at := start
		for i := range count {
			pause := time.Minute + time.Duration(random.IntN(10_000))*time.Millisecond
			if slices.Contains(outages, i) {
				pause = 4 * time.Minute
				gaps = append(gaps, Span{at.UnixMilli(), at.Add(pause).UnixMilli()})
			}
			at = at.Add(pause)
			rows = append(rows, Row{Subject: "a", Arrival: at, Payload: fmt.Append(nil, -18-random.Float64())})
		}
		rows[peak].Payload = []byte("4.5")
		peakTime := rows[peak].Arrival.UnixMilli()
		plotter := NewPlotter(nil)
		// A hub may get the later half first.
		late := count / 2 * int(seed%2)
		for _, row := range slices.Concat(rows[late:], rows[:late], []Row{{Subject: "a", Payload: []byte("NaN")}, {Payload: []byte("1e999")}}) {
			if err := plotter.Add(&row); err != nil {
				t.Fatal(err)
			}
		}
		plot := plotter.Plot(Span{})
		series := plot.Series[0]
		if len(plot.Series) != 1 || plot.Skipped != 2 || len(series.Columns) > maxColumns+1 || !slices.Equal(series.Gaps, gaps) {
			t.Errorf("seed %d: %d series, %d skipped, %d columns, gaps %v, want %v", seed, len(plot.Series), plot.Skipped, len(series.Columns), series.Gaps, gaps)
		}
		for _, c := range series.Columns {
			if hasPeak := c.From <= peakTime && peakTime <= c.To; hasPeak != (c.Max == 4.5) || c.Min < -19 {
				t.Errorf("seed %d: column %+v, with the peak at %d", seed, c, peakTime)
			}
		}
		after := Span{plot.To, at.Add(time.Hour).UnixMilli()}
		if got := plotter.Plot(Span{To: after.To}).Series[0].Gaps; !slices.Equal(got, append(gaps, after)) {
			t.Errorf("seed %d: the gaps %v lack the silence at the end", seed, got)
		}
	}
}

func TestGapsDoNotDependOnTheLengthOfTheRange(t *testing.T) {
	const day = 24 * time.Hour
	// Each sender repeats its pauses. An outage of five hours follows the first round.
	for name, c := range map[string]struct {
		round   []time.Duration
		longest time.Duration // of the pauses that are no gap
	}{
		"a break every 4 hours": {append(slices.Repeat([]time.Duration{5 * time.Minute}, 44), 20*time.Minute), 5 * time.Minute},
		"off at night":          {append(slices.Repeat([]time.Duration{5 * time.Minute}, 96), 16*time.Hour), 5 * time.Minute},
		"a burst every hour":    {append(slices.Repeat([]time.Duration{time.Second}, 50), time.Hour), time.Hour},
		"three in one instant":  {[]time.Duration{0, 0, 10 * time.Minute}, 10 * time.Minute},
	} {
		for _, length := range []time.Duration{day, 7 * day, 30 * day, 90 * day} {
			plotter, at := NewPlotter(nil), start
			var want []Span
			for i := 0; at.Sub(start) < length; i++ {
				pause := c.round[i%len(c.round)]
				if i == len(c.round)+len(c.round)/2 {
					pause = 5 * time.Hour
				}
				if i > 0 && pause > c.longest {
					want = append(want, Span{at.UnixMilli(), at.Add(pause).UnixMilli()})
				}
				at = at.Add(pause)
				if err := plotter.Add(&Row{Arrival: at, Payload: []byte("1")}); err != nil {
					t.Fatal(err)
				}
			}
			if got := plotter.Plot(Span{}).Series[0].Gaps; !slices.Equal(got, want) {
				t.Errorf("%s, for %v: %d gaps, want %d", name, length, len(got), len(want))
			}
		}
	}
}

func TestAnOutageOfNearlyTheWholeRangeIsAGap(t *testing.T) {
	plotter := NewPlotter(nil)
	for _, minute := range []time.Duration{0, 1, 2, 3, 9000, 9001} {
		if err := plotter.Add(&Row{Arrival: start.Add(minute * time.Minute), Payload: []byte("1")}); err != nil {
			t.Fatal(err)
		}
	}
	if gaps := plotter.Plot(Span{}).Series[0].Gaps; len(gaps) != 1 {
		t.Errorf("the gaps are %v", gaps)
	}
}
