package sorted

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// The rule: each step of From yields the lowest string above the previous one, whatever has changed in between.
func TestFromAgreesWithASortedSlice(t *testing.T) {
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 0))
		keys := []int{3, 300, 3000}[seed%3]
		var set Set
		var model []string
		change := func(addsInTen int) {
			key := fmt.Sprint(random.IntN(keys))
			at, found := slices.BinarySearch(model, key)
			if random.IntN(10) < addsInTen {
				set.Add(key)
				if !found {
					model = slices.Insert(model, at, key)
				}
				return
			}
			set.Remove(key)
			if found {
				model = slices.Delete(model, at, at+1)
			}
		}
		for _, addsInTen := range []int{10, 5, 0, 0, 0, 0, 8, 2} {
			for range 2 * keys {
				change(addsInTen)
			}
			if got := slices.Collect(set.From("")); !slices.Equal(got, model) {
				t.Fatalf("seed %d: the set has %q, and the model %q", seed, got, model)
			}
			lowest := fmt.Sprint(random.IntN(keys))
			for key := range set.From(lowest) {
				if at, _ := slices.BinarySearch(model, lowest); at == len(model) || model[at] != key {
					t.Fatalf("seed %d: %q is not the first string from %q on", seed, key, lowest)
				}
				lowest = key + "\x00"
				for range random.IntN(3) {
					change(addsInTen)
				}
			}
			if at, _ := slices.BinarySearch(model, lowest); at < len(model) {
				t.Fatalf("seed %d: the walk has ended before %q", seed, model[at])
			}
		}
	}
}
