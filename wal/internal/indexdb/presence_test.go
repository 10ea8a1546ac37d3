package indexdb

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
)

// A log that is years old has little work with the entries that are gone.
func TestPresenceKnowsWhatIsThere(t *testing.T) {
	const far = uint64(1) << 40
	p := &Presence{}
	p.Set(1, 1)
	p.Set(far, far+chunkEntries)
	p.Set(far/2, far/2+1)
	p.Clear(far / 2)
	p.Clear(3)
	for index := far + 1; index < far+chunkEntries; index++ {
		p.Clear(index)
	}
	for _, test := range []struct {
		lo, hi uint64
		want   []uint64
	}{
		{1, math.MaxUint64, []uint64{1, far/2 + 1, far, far + chunkEntries}},
		{2, far + chunkEntries, []uint64{far/2 + 1, far}},
		{2, far / 2, nil},
		{far + 1, far + 1, nil},
	} {
		var got []uint64
		err := p.Each(test.lo, test.hi, func(index uint64) error {
			got = append(got, index)
			return nil
		})
		if err != nil || fmt.Sprint(got) != fmt.Sprint(test.want) {
			t.Errorf("from %d to %d there are %v (%v), want %v", test.lo, test.hi, got, err, test.want)
		}
	}
	p.Clear(far/2 + 1)
	for index, want := range map[uint64]bool{1: true, 2: false, far / 2: false, far/2 + 1: false, far: true, far + 1: false, far + chunkEntries: true} {
		if p.Has(index) != want {
			t.Errorf("entry %d is there: %v", index, !want)
		}
	}
}

func TestPresenceEqualsASet(t *testing.T) {
	random := rand.New(rand.NewPCG(5, 6))
	p, set := &Presence{}, map[uint64]bool{}
	for range 3000 {
		index := random.Uint64N(20_000) + 1
		if random.IntN(3) == 0 {
			last := index + random.Uint64N(50)
			p.Set(index, last)
			for at := index; at <= last; at++ {
				set[at] = true
			}
		} else {
			p.Clear(index)
			delete(set, index)
		}
	}
	lo, hi := uint64(3000), uint64(15_001)
	var got []uint64
	if err := p.Each(lo, hi, func(index uint64) error { got = append(got, index); return nil }); err != nil {
		t.Fatal(err)
	}
	want := slices.SortedFunc(maps.Keys(set), cmp.Compare[uint64])
	want = slices.DeleteFunc(want, func(index uint64) bool { return index < lo || index >= hi })
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%d indices, want %d", len(got), len(want))
	}
	for at := range uint64(20_100) {
		if p.Has(at) != set[at] {
			t.Errorf("%d: %v", at, p.Has(at))
		}
	}
}
