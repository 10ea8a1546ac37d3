package layout

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// setOf returns the set of the bytes whose bits are set in a mask.
func setOf(mask uint64) (set []Extent) {
	for at := range int64(64) {
		if mask&(1<<at) != 0 {
			set = Extend(set, Extent{at, at + 1})
		}
	}
	return set
}

func TestExtentsEqualBitMasks(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		a, b := random.Uint64()|random.Uint64(), random.Uint64()&random.Uint64()
		if got := Subtract(setOf(a), setOf(b)); !slices.Equal(got, setOf(a&^b)) {
			t.Fatalf("%b without %b: %v", a, b, got)
		}
		if got := Union(setOf(a&^b), setOf(b)); !slices.Equal(got, setOf(a|b)) {
			t.Fatalf("%b with %b: %v", a, b, got)
		}
		if got, overlap := Sorted(append(setOf(a), setOf(b)...)); !slices.Equal(got, setOf(a|b)) || overlap != (a&b != 0) {
			t.Fatalf("%b and %b sorted: %v, overlap %v", a, b, got, overlap)
		}
		list, cut := setOf(a), random.Int64N(70)
		front := Slice(nil, list, 0, cut)
		if Length(front) != min(cut, Length(list)) || !slices.Equal(Slice(front, list, cut, 100), list) {
			t.Fatalf("%v cut at %d: %v", list, cut, front)
		}
	}
}
