package idset

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestIDSet(t *testing.T) {
	for seed := range uint64(50) {
		random := rand.New(rand.NewPCG(seed, 1))
		set, model := &Set{}, map[uint32]bool{}
		for range 300 {
			id := uint32(random.IntN(1 + int(seed)*300))
			if random.IntN(2) == 0 {
				set.Add(id)
				model[id] = true
			} else {
				set.Remove(id)
				delete(model, id)
			}
			expect(t, "has", set.Has(id), model[id])
			expect(t, "IDs", fmt.Sprint(slices.Collect(set.All())), fmt.Sprint(slices.Sorted(maps.Keys(model))))
		}
	}
}

func expect[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("%s\n got  %v\n want %v", what, got, want)
	}
}
