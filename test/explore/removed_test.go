package explore

import (
	"math/rand/v2"
	"testing"

	"holdfast/test/tier"
)

// replaced returns a cluster in which d has replaced c. The files of a, b and d still mark c as leaving,
// and the file of c lists only c.
func replaced(t *testing.T, rules []string) *World {
	w := Retiring(rules, "abc", "abd")
	for i := range w.nodes {
		w.Edit(i, w.goal)
	}
	if why := w.form(rand.New(rand.NewPCG(1, 0))); why != "" {
		t.Fatal(why)
	}
	w.lists = append(w.lists, w.set("c"))
	w.Edit(w.index("c"), w.set("c"))
	w.quiet()
	return w
}

func afterRemoval(seed uint64) Search {
	return Search{Brisk: seed%4 != 0, Split: true, Ignore: []string{"S1", "S3"}, Limits: map[Op]int{
		Found: 2, Edit: int(seed % 3), Timeout: 60, Beat: 60, Propose: 4, Crash: 2, Wipe: int(seed / 4 % 2), Cut: 2,
	}}
}

func TestWalksAfterARemovalKeepTheRules(t *testing.T) {
	tier.Long(t)
	start := replaced(t, nil)
	for seed := range uint64(48) {
		s := afterRemoval(seed)
		if f := s.Walk(start, seed, 200); f != nil {
			f = s.Shorten(start, f)
			t.Errorf("seed %d: %s: %s\n%s", seed, f.Check, f.What, s.Story(start, f.Path))
		}
	}
}
