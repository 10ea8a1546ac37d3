package memory

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

// The rule: the host's budget counts until the finalization, and afterwards while the container's is below the use at that
// moment. Neither a restart nor the later use changes that.
func TestOnlyTheUseAtTheFinalizationKeepsTheBudgetOfTheHost(t *testing.T) {
	for seed := range uint64(500) {
		random := rand.New(rand.NewPCG(seed, 0))
		ram := RAM{Limit: 512 * mib, HostLimit: 24_000 * mib, HoldsStore: random.IntN(2) == 0}
		var c Container
		var atFinalization int64
		upgradeSteps := random.IntN(4) // none for a new cluster
		for step := range 20 {
			isUpgrading := step < upgradeSteps
			if step != upgradeSteps && random.IntN(3) == 0 {
				c = Container{Outgrown: c.Outgrown} // a restart
			}
			state, store := random.Int64N(300*mib), random.Int64N(100*mib)
			used := state
			if ram.HoldsStore {
				used += store
			}
			if isUpgrading {
				atFinalization = used
			}
			isTooSmall := atFinalization > ram.budget()
			want := ram.Limit
			if isUpgrading || isTooSmall {
				want = ram.HostLimit
			}
			got, warning := c.Choose(ram, state, store, isUpgrading).Limit, c.Warning()
			hasWayOut := strings.Contains(warning, "MemoryMax=") // after the finalization, shrinking alone ends nothing
			if got != want || (warning != "") != isTooSmall || hasWayOut != (isTooSmall && !isUpgrading) {
				t.Fatalf("seed %d, step %d: the limit is %d MiB, want %d; the warning is %q", seed, step, got/mib, want/mib, warning)
			}
			if _, remedy, warns := strings.Cut(warning, "at least "); warns && !isUpgrading && random.IntN(5) == 0 {
				_, err := fmt.Sscan(remedy, &ram.Limit)
				if ram.Limit *= mib; err != nil || ram.budget() <= max(used, atFinalization) {
					t.Fatalf("seed %d, step %d: %q is no remedy", seed, step, remedy)
				}
			}
		}
	}
}

func TestTheLimitOfAControlGroupHasNoException(t *testing.T) {
	var c Container
	for _, isUpgrading := range []bool{true, false} {
		c.Choose(RAM{Limit: 512 * mib, HostLimit: 512 * mib}, 300*mib, 0, isUpgrading)
		if c.Warning() != "" || c.Outgrown != 0 {
			t.Errorf("the container is %+v", c)
		}
	}
}

// Only the leader holds the filters of all devices, and the smallest budget counts for all.
func TestAllMembersKeepTheBudgetOfTheHostIfOneHasOutgrownItsContainer(t *testing.T) {
	ram := RAM{Limit: 512 * mib, HostLimit: 24_000 * mib}
	for leadersUse, want := range map[int64]int64{200 * mib: ram.HostLimit, 100 * mib: ram.Limit} {
		var leader, follower, wiped Container
		leader.Choose(ram, leadersUse, 0, true)
		follower.Share(leader.Share(0))
		follower.Choose(ram, mib, 0, true)
		warns := follower.Warning() != ""
		got := follower.Choose(ram, mib, 0, false).Limit
		wiped.Share(follower.Share(0))
		if healed := wiped.Choose(ram, mib, 0, false).Limit; got != want || healed != want || warns != (want == ram.HostLimit) {
			t.Errorf("with %d MiB at the leader, the limits are %d and %d MiB; a warning: %t", leadersUse/mib, got/mib, healed/mib, warns)
		}
	}
}
