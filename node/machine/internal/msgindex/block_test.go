package msgindex

import (
	"math/rand/v2"
	"testing"
)

func TestASealedBlockFindsWhatALookAtEachRowFinds(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 142))
	for range 2000 {
		ids := make([]uint32, 1+random.IntN(20))
		for i := range ids { // of each width, with bytes that are alike
			ids[i] = uint32(random.IntN(2))<<(8*random.IntN(4)) | uint32(random.IntN(2))<<(8*random.IntN(3)+7)
		}
		b := &block{first: 1, rows: &openRows{}}
		for range 1 + random.IntN(100) {
			if b.add(&Record{Subject: ids[random.IntN(len(ids))]}); random.IntN(4) == 0 {
				b.kill(b.count - 1)
			}
		}
		from, id := random.IntN(b.count+1), ids[random.IntN(len(ids))]
		want := b.nextOf(from, id) // an open block looks at each row
		b.seal()
		if got := b.nextOf(from, id); got != want {
			t.Fatalf("the next of %d among %v from %d is %d, want %d", id, ids, from, got, want)
		}
	}
}
