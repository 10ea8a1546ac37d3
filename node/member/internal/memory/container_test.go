package memory

import "testing"

func TestOnlyASiteThatHasOutgrownItsContainerKeepsTheBudgetOfTheHost(t *testing.T) {
	container := RAM{Limit: 512 * mib, HostLimit: 24_000 * mib}
	type step struct {
		ram                    RAM
		stateMiB               int64
		isUpgrading, keepsHost bool
	}
	for name, steps := range map[string][]step{
		"a small site":                 {{container, 100, true, false}, {container, 100, false, false}},
		"a site that fills its credit": {{container, 100, false, false}, {container, 205, false, false}},
		"a large site":                 {{container, 300, false, true}, {container, 150, false, true}, {container, 130, false, false}},
		"a fleet that returns":         {{container, 30, true, false}, {container, 145, true, true}, {container, 170, false, true}},
		"a container that gets more":   {{container, 300, true, true}, {RAM{Limit: 1024 * mib, HostLimit: container.HostLimit}, 300, true, false}},
		"a store on a RAM disk":        {{RAM{Limit: container.Limit, HostLimit: container.HostLimit, HoldsStore: true}, 1, false, true}},
		"a control group":              {{RAM{Limit: 512 * mib, HostLimit: 512 * mib}, 300, true, false}},
	} {
		var c Container
		for i, s := range steps {
			want := s.ram.Limit
			if s.keepsHost {
				want = s.ram.HostLimit
			}
			if got := c.Choose(s.ram, s.stateMiB*mib, 300*mib, s.isUpgrading).Limit; got != want || (c.Warning() != "") != s.keepsHost {
				t.Errorf("%s, step %d: the limit is %d MiB, want %d; the warning is %q", name, i, got/mib, want/mib, c.Warning())
			}
		}
	}
}
