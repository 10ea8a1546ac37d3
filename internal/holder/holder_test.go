package holder

import (
	"fmt"
	"slices"
	"testing"
)

func TestManySmallHoldersAreListedAsTheirSum(t *testing.T) {
	var r Ranking
	bucket := Holder{Kind: Keys, Stream: "KV_a", Count: 9, Bytes: 2 << 20}
	r.Add(bucket)
	r.Add(Holder{Kind: IDs, Stream: "KV_a", Count: 1, Bytes: 200})
	for i := range 100 {
		r.Add(Holder{Kind: Filters, Client: fmt.Sprint(i), Count: 10, Bytes: 100_000})
	}
	want := []Holder{{Kind: Filters, Count: 1000, Bytes: 10_000_000}, bucket}
	if got := r.List(); !slices.Equal(got, want) || r.LargestKind().Largest.Client != "0" {
		t.Errorf("the list is %+v, and the largest kind %+v", got, r.LargestKind())
	}
}
