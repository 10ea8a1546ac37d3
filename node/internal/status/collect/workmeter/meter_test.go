package workmeter

import (
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine"
)

func TestASampleCoversTheTimeSinceThePreviousSample(t *testing.T) {
	now := time.Unix(0, 0)
	m := NewMeter(func() time.Time { return now })
	commit := func(index uint64, took time.Duration) {
		m.Proposed(index)
		now = now.Add(took)
		m.Applied(index, &machine.Tally{Publishes: 10, Refusals: []*server.ApiError{server.NewJSStreamWrongLastSequenceError(1)}})
	}
	commit(1, 500*time.Millisecond)
	commit(2, 1500*time.Millisecond)
	m.Synced(time.Second)
	if got, syncs := m.Sample(); got != (Sample{Publishes: 10, Refusals: 1, Commit: Timing{1, 1.5}}) || syncs != (Timing{1, 1}) {
		t.Errorf("first sample: %+v, %+v", got, syncs)
	}
	commit(3, 250*time.Millisecond)
	if got, syncs := m.Sample(); got != (Sample{Publishes: 40, Refusals: 4, Commit: Timing{0.25, 0.25}}) || syncs != (Timing{}) {
		t.Errorf("second sample: %+v, %+v", got, syncs)
	}
	m.Applied(3+maxProposals, &machine.Tally{})
	if got := m.Totals(); got.Commit.Count != 3 || got.Refusals[WrongExpectation] != 3 {
		t.Errorf("an entry was timed from the proposal of another, or a refusal is missing: %+v", got)
	}
}

func TestABucketIncludesItsBound(t *testing.T) {
	var h Histogram
	for _, d := range []time.Duration{0, Bounds[0], Bounds[0] + 1, time.Hour} {
		h.observe(d)
	}
	if h.Buckets != [len(Bounds)]uint64{2, 1} || h.Count != 4 {
		t.Errorf("%+v", h)
	}
}

func TestHistoryKeepsTheLatestPoints(t *testing.T) {
	var h History
	for i := range int64(historyPoints + 5) {
		h.Add(Point{Time: i})
		if got := h.Points(); len(got) != int(min(i+1, historyPoints)) || got[len(got)-1].Time != i || got[0].Time != max(0, i+1-historyPoints) {
			t.Fatalf("after point %d: %d points from %d", i, len(got), got[0].Time)
		}
	}
}

// BenchmarkMeter is the cost of one log entry, whatever the number of its messages.
func BenchmarkMeter(b *testing.B) {
	m, tally := NewMeter(time.Now), machine.Tally{Publishes: 100}
	for index := uint64(1); b.Loop(); index++ {
		m.Proposed(index)
		m.Applied(index, &tally)
	}
}

func TestHistoryKeepsTheMeansOfTheLastDay(t *testing.T) {
	var h History
	for second := range int64(26 * 3600) {
		p := Point{Time: 1000 * second}
		if second%2 == 1 {
			p.Publishes, p.Commit = 10, Timing{Mean: 2, Longest: float64(second % 60)}
		}
		h.Add(p)
	}
	day := h.Day()
	first := day[0]
	if len(day) != 1440 || first.Time != (2*3600+59)*1000 || int(first.Publishes+0.5) != 5 || first.Commit != (Timing{Mean: 2, Longest: 59}) {
		t.Errorf("%d points from %+v", len(day), first)
	}
}
