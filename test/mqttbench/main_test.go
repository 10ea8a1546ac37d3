package main

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/test/internal/benchmark"
	"holdfast/test/servers"
	"holdfast/test/tier"
)

// A load fails unless its subscribers get each message exactly once.
func TestEveryLoadRuns(t *testing.T) {
	tier.Long(t)
	mosquitto, err := filepath.Abs(tier.Program(t, "mosquitto", "/usr/sbin/mosquitto", "../../.tools/mosquitto/usr/sbin/mosquitto"))
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", os.Getenv("PATH")+":"+filepath.Dir(mosquitto))
	o := options{Options: benchmark.Options{Length: 50 * time.Millisecond, Rounds: 1, Dir: t.TempDir()}, scale: 100}
	var table strings.Builder
	if err := benchmark.Run(t.Context(), func(s *benchmark.Scope) { run(s, o, &table) }); err != nil {
		t.Fatal(err)
	}
	for _, l := range loads {
		if !strings.Contains(table.String(), "| "+l.title+" | ") || strings.Contains(table.String(), l.title+" | 0/s") {
			t.Errorf("the table has no figure for %q:\n%s", l.title, table.String())
		}
	}
}

func trialOptions(t *testing.T) options {
	if err := exec.Command("unshare", "-r", "-m", "true").Run(); err != nil {
		t.Skipf("this machine does not let a process have mounts of its own: %v", err)
	}
	o := options{Options: benchmark.Options{Dir: t.TempDir()}, ramDir: defaultRAMDir, scale: 200}
	o.Binary = filepath.Join(o.Dir, "holdfast")
	if err := servers.Build(t.Context(), "", o.Binary, servers.Targets[0].Source); err != nil {
		t.Fatal(err)
	}
	return o
}

// At this scale no limit is reached, so every count is known.
func TestEveryFleetRunsBesideTheBystander(t *testing.T) {
	tier.Long(t)
	o := trialOptions(t)
	names := slices.Sorted(maps.Keys(setups))
	for i, f := range slices.Concat(holders, fleets) {
		where := "disk1"
		if i < len(holders) { // they take turns, because all pairs would take minutes
			where = names[i%len(names)]
		}
		t.Run(f.name+" on "+where, func(t *testing.T) {
			t.Parallel()
			h, err := tryFleet(t.Context(), o, f, setups[where])
			want := h.offered
			if strings.HasPrefix(f.name, "purge") || f.name == "end" {
				want = 0
			}
			if err != nil || h.lost != 0 || h.got != want || h.offered == 0 || h.pause == 0 || h.restartPeakMiB == 0 {
				t.Errorf("%+v: %v", h, err)
			}
		})
	}
}

// These fleets are large enough to fill a pool, a window or the heap.
func TestClientsAreSlowedDownWithinTheMemoryLimit(t *testing.T) {
	tier.Long(t)
	const limitMiB = 256
	o := trialOptions(t)
	for name, size := range map[string]struct{ scale, members int }{
		"downloads-own": {4, 1},
		"subscriptions": {3, 1},
		"workers":       {2, 3},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			sized := o
			sized.scale = size.scale
			f := holders[slices.IndexFunc(holders, func(f fleet) bool { return f.name == name })]
			f.limitMiB = limitMiB
			h, err := tryFleet(t.Context(), sized, f, setup{members: size.members})
			fits := max(h.peakMiB, h.restartPeakMiB) <= limitMiB || servers.RaceDetector
			isRefused := h.got < h.offered
			if err != nil || h.lost != 0 || !fits || isRefused != (name == "subscriptions") {
				t.Errorf("%+v: %v", h, err)
			}
		})
	}
}
