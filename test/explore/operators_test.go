package explore

import (
	"runtime/debug"
	"testing"
	"time"

	"holdfast/test/tier"
)

// operated gives each seed its own mixture of the operator's actions and of faults.
func operated(rules []string, starts map[uint64]*World, seed uint64) (*World, Search) {
	change, mix := listChanges[seed%uint64(len(listChanges))], seed/uint64(len(listChanges))
	kind := seed % uint64(3*len(listChanges))
	if starts[kind] == nil {
		starts[kind] = [...]func([]string, string, string) *World{Operated, Retiring, Changing}[mix%3](rules, change[0], change[1])
	}
	return starts[kind], Search{Brisk: mix%4 != 0, Split: true, Limits: map[Op]int{
		Edit: 4, EditAll: int(mix % 2), Found: 1 + int(mix%2), Discard: 1, Backup: 1, Restore: int(mix % 5 / 2), Rename: int(mix / 3 % 2), Return: int(mix / 2 % 2),
		Timeout: 60, Beat: 60, Propose: 6, Crash: 2, Wipe: int(mix / 2 % 4), Cut: 3,
	},
		// Groups with different members are free to overlap in time; the split check covers them.
		Ignore: []string{"S1", "S3"},
	}
}

// Operators edit lists, found, discard, restore, rename and bring back old stores, in any order with
// crashes, wipes and partitions.
func TestWalksThroughOperatorActionsKeepTheRules(t *testing.T) {
	tier.Long(t)
	defer debug.SetGCPercent(debug.SetGCPercent(300))
	walks, until := uint64(192), time.Time{}
	if minutes := environment(t, "EXPLORE_MINUTES"); minutes > 0 {
		walks, until = 1<<40, time.Now().Add(time.Duration(minutes)*time.Minute/4)
	}
	starts := map[uint64]*World{}
	seed := uint64(0)
	for ; seed < walks && (until.IsZero() || time.Now().Before(until)); seed++ {
		start, s := operated(nil, starts, seed)
		if f := s.Walk(start, seed, 200); f != nil {
			f = s.Shorten(start, f)
			t.Errorf("seed %d: %s: %s\n%s", seed, f.Check, f.What, s.Story(start, f.Path))
		}
	}
	t.Logf("%d walks of 200 steps", seed)
}
