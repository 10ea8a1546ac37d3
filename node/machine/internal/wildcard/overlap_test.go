package wildcard

import (
	"fmt"
	"slices"
	"testing"
)

func TestMayOverlapMissesNoOverlap(t *testing.T) {
	tokens := []string{"a", "ab", "*", ">", ""}
	all := slices.Clone(tokens)
	for i := 0; countTokens(all[i]) < 4; i++ {
		for _, token := range tokens {
			all = append(all, all[i]+"."+token)
		}
	}
	indexes := make([]Index[bool], len(all))
	for i, pattern := range all {
		indexes[i].Set(pattern, nil)
	}
	for _, filter := range all {
		table := NewTable([]string{filter})
		for i, pattern := range all {
			found := false
			for range indexes[i].MayOverlap(filter) {
				found = true
			}
			if !found && table.Has(pattern, Overlapping) {
				t.Fatalf("the filter %q overlaps %q, which the index does not yield", filter, pattern)
			}
		}
	}
}

// Otherwise the consumers of a work queue would take quadratic time.
func TestMayOverlapYieldsNoOtherPartition(t *testing.T) {
	for _, forms := range [][]string{{"jobs.%d"}, {"jobs.%d.>"}, {"*.%d"}, {"jobs.%d", "jobs.%d.*"}, {"jobs.%d.new", "jobs.%d.>"}} {
		var index Index[int]
		for i := range 100 {
			filter := fmt.Sprintf(forms[i%len(forms)], i)
			for others := range index.MayOverlap(filter) {
				t.Fatalf("%s yields %v", filter, others)
			}
			index.Set(filter, []int{i})
		}
	}
}
