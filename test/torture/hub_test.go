package main

import "testing"

func TestCheckCopyFindsGapsRepeatsAndSwaps(t *testing.T) {
	messages := func(ids string) (all []stored) {
		for i, id := range ids {
			all = append(all, stored{seq: uint64(i + 1), id: string(id)})
		}
		return all
	}
	for copied, want := range map[string][ruleCount]int{
		"abc": {}, "ac": {nothingLost: 1}, "abbc": {nothingTwice: 1}, "acb": {inOrder: 2}, "abb": {nothingLost: 1, nothingTwice: 1},
	} {
		var v verdict
		if v.checkCopy(messages("abc"), messages(copied)); v.counts != want {
			t.Errorf("%s: %q", copied, v.examples)
		}
	}
}
