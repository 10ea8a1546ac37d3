package regression

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"holdfast/test/servers"
	"holdfast/test/tier"
	"holdfast/test/wait"
)

var (
	previous = flag.String("previous", servers.PreviousRelease, "the git revision that judges, or the absolute path of its binary")
	next     = flag.String("next", "", "the revision or binary that is judged, in place of this source")
	seeds    = flag.Uint64("seeds", 2, "the number of seeds; an odd seed has one node, and an even seed has three")
)

const timeout = 30 * time.Second

func TestMain(m *testing.M) { os.Exit(servers.RunTests(m)) }

func TestProgramsSeeWhatThePreviousReleaseShowed(t *testing.T) {
	tier.Long(t)
	older, newer := build(t, *previous), build(t, *next)
	// The incidents mostly wait, so they run beside the seeds, however few tests may run in parallel.
	var running sync.WaitGroup
	was, is := make([]facts, len(incidents)), make([]facts, len(incidents))
	for i, incident := range incidents {
		running.Go(func() { t.Run(incident.name+" previous", func(t *testing.T) { was[i] = incident.observe(t, older) }) })
		running.Go(func() { t.Run(incident.name+" next", func(t *testing.T) { is[i] = incident.observe(t, newer) }) })
	}
	v := newVerdict(t, inSites)
	for seed := range *seeds {
		t.Run(fmt.Sprint("seed ", seed+1), func(t *testing.T) { compare(t, seed+1, older, newer, v) })
	}
	running.Wait()
	for i := range incidents {
		for _, f := range unexplained(was[i], is[i], v) {
			t.Errorf("%s: %s: was %q, is %q", f.program, f.aspect, was[i][f], is[i][f])
		}
		noteExplained(was[i], is[i], v)
	}
	v.checkAllShown()
}

func build(t *testing.T, revision string) string {
	if filepath.IsAbs(revision) {
		return revision
	}
	binary := filepath.Join(t.TempDir(), "holdfast")
	if revision == "" {
		check(t, servers.Build(t.Context(), "", binary, servers.Targets[0].Source))
		return binary
	}
	err := servers.BuildRevision(t.Context(), revision, binary)
	if errors.Is(err, servers.ErrNoRevision) {
		t.Skip(err)
	}
	check(t, err)
	return binary
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// during runs a step, and names it if it ends the test.
func during(t *testing.T, name string, step func()) {
	returned := false
	defer func() {
		if !returned {
			t.Log("failed in", name)
		}
	}()
	step()
	returned = true
}

// event happens to both sites before a round of the programs.
type event struct {
	name   string
	happen func(*site)
}

func timeline(random *rand.Rand) []event {
	reload, restart := event{"a reload", (*site).reload}, event{"a restart", (*site).restart}
	later := []event{reload, restart, {"the finalization", (*site).finalize}}
	random.Shuffle(len(later), func(i, j int) { later[i], later[j] = later[j], later[i] })
	return slices.Concat([]event{{"the start", (*site).start}, reload, {"the upgrade", (*site).upgrade}}, later, []event{reload})
}

// unexplained returns the facts that differ, although no difference is listed for them.
func unexplained(was, is facts, v *verdict) []fact {
	return slices.DeleteFunc(slices.Collect(maps.Keys(was)), func(f fact) bool { return was[f] == is[f] || v.explains(f, is[f]) })
}

func noteExplained(was, is facts, v *verdict) {
	for f := range was {
		if was[f] != is[f] {
			v.noteShown(f, is[f])
		}
	}
}

// compare notes the intended differences that it meets in the verdict.
func compare(t *testing.T, seed uint64, older, newer string, v *verdict) {
	judge, judged := newSite(t, seed, older, older), newSite(t, seed, older, newer)
	names := map[*site]string{judge: "the site that keeps the previous release", judged: "the site that is upgraded"}
	reported := map[fact]bool{}
	var was, is facts
	for round, e := range timeline(rand.New(rand.NewPCG(seed, 0))) {
		at := func(s *site, step func()) {
			during(t, fmt.Sprintf("round %d, which begins with %s, at %s", round, e.name, names[s]), step)
		}
		for _, s := range []*site{judge, judged} {
			at(s, func() {
				e.happen(s)
				s.play(round)
			})
		}
		at(judge, judge.awaitVerdict)
		at(judged, judged.awaitVerdict)

		var differing []fact
		wait.Reached(timeout, func() bool { // sources and relays store in the background
			at(judge, func() { was = judge.observe() })
			at(judged, func() { is = judged.observe() })
			differing = slices.DeleteFunc(unexplained(was, is, v), func(f fact) bool { return reported[f] })
			return len(differing) == 0
		})
		noteExplained(was, is, v)
		for _, f := range differing {
			reported[f] = true
			t.Errorf("after %s: %s: %s: was %q, is %q", e.name, f.program, f.aspect, was[f], is[f])
		}
	}
	if testing.Verbose() {
		for f, value := range is {
			t.Logf("%s: %s: %q", f.program, f.aspect, value)
		}
	}
}
