package permit

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func TestTheIndexFindsWhatAComparisonWithEachSubjectFinds(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	subjects := func(count int) (all []string) {
		for range count {
			var tokens []string
			for len(tokens) < 4 && !slices.Contains(tokens, ">") && (len(tokens) == 0 || random.IntN(4) > 0) {
				tokens = append(tokens, []string{"a", "b", "c", "a*", "*", ">"}[random.IntN(6)])
			}
			all = append(all, strings.Join(tokens, "."))
		}
		return all
	}
	set := func(list []string) []string { return slices.Compact(slices.Sorted(slices.Values(list))) }
	for range 2000 {
		added, filters := subjects(random.IntN(20)), subjects(random.IntN(3))
		var index subjectIndex
		for _, subject := range added {
			index.add(subject)
		}
		want := slices.DeleteFunc(set(added), func(subject string) bool { return !overlaps(filters, subject) })
		if got := set(index.overlapping(filters)); !slices.Equal(got, want) {
			t.Fatalf("%q among %q: got %q, want %q", filters, added, got, want)
		}
	}
}
