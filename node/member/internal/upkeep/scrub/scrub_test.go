package scrub

import (
	"testing"
	"time"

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
