package explore

import (
	"runtime/debug"
	"testing"
	"time"

	"holdfast/test/tier"
)

// listChanges are the changes of the member list that the searches and the walks make.
var listChanges = [][2]string{{"a", "abc"}, {"abc", "abd"}, {"abc", "bcd"}, {"abc", "b"}, {"abc", "abcde"}, {"abcde", "bcd"}, {"abc", "cde"}, {"ab", "bc"}}

// Any node's file may be changed to the old or the new list at any time, also back.
func TestListChangesKeepTheRules(t *testing.T) {
	tier.Long(t)
	defer debug.SetGCPercent(debug.SetGCPercent(300))
	minutes := environment(t, "EXPLORE_MINUTES")
	for _, change := range listChanges[:4] {
		t.Run(change[0]+" to "+change[1], func(t *testing.T) {
			start := Changing(nil, change[0], change[1])
			s := Search{Brisk: true, States: 1_000, Recover: 100, Memory: uint64(environment(t, "EXPLORE_MEMORY_MB")) << 20,
				Limits: map[Op]int{Edit: 2, EditAll: 2, Timeout: 3, Propose: 1, Wipe: 2, Crash: 1, Cut: 1, Hold: 1}}
			if minutes > 0 {
				s.States, s.Time = 0, time.Duration(minutes)*time.Minute/32
			}
			r := s.Run(start)
			t.Logf("%s", &r)
			if f := r.Finding; f != nil {
				t.Errorf("%s: %s\n%s", f.Check, f.What, s.Story(start, f.Path))
			}
		})
	}
}

func TestWalksThroughListChangesKeepTheRules(t *testing.T) {
	tier.Long(t)
	defer debug.SetGCPercent(debug.SetGCPercent(300))
	walks, until := uint64(64), time.Time{}
	if minutes := environment(t, "EXPLORE_MINUTES"); minutes > 0 {
		walks, until = 1<<40, time.Now().Add(time.Duration(minutes)*time.Minute/4)
	}
	var starts []*World
	for _, change := range listChanges {
		starts = append(starts, Changing(nil, change[0], change[1]))
	}
	seed := uint64(0)
	for ; seed < walks && (until.IsZero() || time.Now().Before(until)); seed++ {
		start, mix := starts[seed%uint64(len(starts))], seed/uint64(len(starts))
		s := Search{Brisk: mix%2 == 1, Packets: mix%4 == 0, Careful: mix%5 == 0, Steps: mix%4 == 3, Limits: map[Op]int{
			Edit: 6, EditAll: 1 + int(mix%3), Timeout: 60, Beat: 100, Propose: 6, Crash: 3, Wipe: int(mix / 2 % 4), Cut: 3, Stall: int(mix % 3), Lose: 5, Compact: int(mix % 3),
		}}
		if f := s.Walk(start, seed, 600); f != nil {
			f = s.Shorten(start, f)
			t.Fatalf("seed %d: %s: %s\n%s", seed, f.Check, f.What, s.Story(start, f.Path))
		}
	}
	t.Logf("%d walks of 600 steps", seed)
}
