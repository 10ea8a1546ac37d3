package scrub

import (
	"testing"
	"time"

	"holdfast/node/machine"
	"holdfast/node/member/internal/membertest"
	"holdfast/node/member/internal/tick"
)

// The background check takes at most a twentieth of the time, also where a step has few bytes
// and takes long.
func TestScrubRestsAfterASlowStep(t *testing.T) {
	for took, rest := range map[time.Duration]time.Duration{
		15 * time.Millisecond: 280 * time.Millisecond, time.Second: 19 * time.Second, time.Hour: 19 * time.Minute,
	} {
		s := New(Config{Ticks: &tick.Counter{}, BytesPerSecond: 8 << 20})
		if s.finishStep(1, took, false, nil); tick.Duration(s.due) != rest {
			t.Errorf("after a step of %v it rests %v, want %v", took, tick.Duration(s.due), rest)
		}
	}
}

// inline does background work at once.
type inline struct{ *testing.T }

func (inline) Background(work, done func()) { work(); done() }
func (inline) Running() bool                { return true }
func (h inline) StoreFailed(err error)      { h.Fatal(err) }

func TestRoundsFollowAStartARequestAndTheInterval(t *testing.T) {
	var ticks tick.Counter
	s := New(Config{
		Host: inline{t}, Ticks: &ticks, Store: membertest.NewLog(t, machine.Options{}).Store,
		Elapsed: func() int64 { return 0 }, BytesPerSecond: 8 << 20, Interval: time.Hour,
	})
	expectAfter := func(d time.Duration, want uint64) {
		t.Helper()
		for range tick.Count(d) {
			ticks.Advance(1)
			s.Tick()
		}
		if _, rounds := s.Totals(); rounds != want {
			t.Fatalf("%d rounds after %v, want %d", rounds, tick.Duration(ticks.Now()), want)
		}
	}
	expectAfter(time.Second, 1)
	expectAfter(59*time.Minute, 1)
	expectAfter(2*time.Minute, 2)
	s.Request()
	expectAfter(time.Second, 3)
	s.Request()
	s.Request()
	expectAfter(time.Second, 3)
	expectAfter(59*time.Minute, 4)
}
