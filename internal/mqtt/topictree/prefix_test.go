package topictree

import (
	"strings"
	"testing"
)

func TestMayMatchMissesNoOverlapAndRejectsOtherPrefixes(t *testing.T) {
	patterns := strings.Fields("> * a b a.> *.> a.* *.a a.b *.* a.b.> a.*.> *.b.a a.*.b b.a.a")
	for _, key := range patterns {
		var tree Tree[int]
		tree.Put(key)
		for _, pattern := range patterns {
			// No subject of the pattern is the parent of its last token >.
			isNeeded := Overlap(key, strings.Replace(pattern, ">", "*.>", 1))
			prefix, _, _ := strings.Cut(strings.ReplaceAll(pattern, ">", "*"), "*")
			isAllowed := Overlap(key, strings.TrimPrefix(strings.TrimSuffix(prefix, ".")+".>", "."))
			if got := MayMatch(&tree, pattern); (isNeeded && !got) || (got && !isAllowed) {
				t.Errorf("%s may match a subject of %s: got %t", key, pattern, got)
			}
		}
	}
}
