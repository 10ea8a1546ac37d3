package fitness

import (
	"math/rand/v2"
	"reflect"
	"testing"
)

// Whichever handicaps count at the moment, a handoff leads to a better rank. So no series of them is a cycle.
func TestEveryHandoffImprovesTheRank(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	handoffs := 0
	for range 10_000 {
		var leader, other rank
		for h := range handicaps {
			leader[h], other[h] = random.IntN(2), random.IntN(2)
		}
		counting := random.Uint64()
		h, yields := leader.reasonToYield(other, func(h handicap) bool { return counting&(1<<h) != 0 })
		if !yields {
			continue
		}
		if handoffs++; other.compare(leader) >= 0 || other[h] >= leader[h] {
			t.Fatalf("%v gives way to %v for handicap %d", leader, other, h)
		}
	}
	if handoffs == 0 {
		t.Error("no leader gives way")
	}
}

func FuzzDecodeReport(f *testing.F) {
	f.Add((&report{stalled: true, avoids: true, unrouted: 2, linked: []string{"n1", "n3"}}).appendTo(nil))
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, body []byte) {
		decoded, err := decodeReport(body)
		if err != nil {
			return
		}
		if again, err := decodeReport(decoded.appendTo(nil)); err != nil || !reflect.DeepEqual(again, decoded) {
			t.Fatalf("%+v comes back as %+v, %v", decoded, again, err)
		}
	})
}
