package msgindex

import (
	"math/rand/v2"
	"testing"

	"holdfast/node/machine/internal/idset"
)

func TestASealedBlockFindsWhatALookAtEachRowFinds(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 142))
	for range 2000 {
		ids := make([]uint32, 1+random.IntN(20))
		for i := range ids { // of each width, with bytes that are alike
			ids[i] = uint32(random.IntN(2))<<(8*random.IntN(4)) | uint32(random.IntN(2))<<(8*random.IntN(3)+7)
		}
		b := &block{first: 1, rows: &openRows{}}
		dead := random.IntN(10)
		for range 1 + random.IntN(300) {
			if b.add(&Record{Subject: ids[random.IntN(len(ids))]}); random.IntN(10) < dead {
				b.kill(b.count - 1)
			}
		}
		from, id := random.IntN(b.count+1), ids[random.IntN(len(ids))]
		want := b.nextOf(from, id) // an open block looks at each row
		set, end, wantNext, wantCount := &idset.Set{}, from+random.IntN(b.count+1-from), -1, 0
		for range random.IntN(3) {
			set.Add(ids[random.IntN(len(ids))])
		}
		for i := b.count - 1; i >= from; i-- {
			if b.isAlive(i) && set.Has(b.subjectAt(i)) {
				if wantNext = i; i < end {
					wantCount++
				}
			}
		}
		b.seal()
		if next, count := b.nextIn(from, set), b.countIn(from, end, set); next != wantNext || count != wantCount {
			t.Fatalf("among %v from %d to %d: the next is %d of %d, want %d of %d", ids, from, end, next, count, wantNext, wantCount)
		}
		if got := b.nextOf(from, id); got != want {
			t.Fatalf("the next of %d among %v from %d is %d, want %d", id, ids, from, got, want)
		}
	}
}
