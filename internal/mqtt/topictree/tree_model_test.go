package topictree

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// naiveMatch compares token by token.
func naiveMatch(pattern, subject string) bool {
	if subject[0] == '$' && (pattern[0] == '*' || pattern[0] == '>') {
		return false
	}
	want, have := strings.Split(pattern, "."), strings.Split(subject, ".")
	for i, token := range want {
		switch {
		case token == ">":
			return true
		case i == len(have), token != "*" && token != have[i]:
			return false
		}
	}
	return len(want) == len(have)
}

func randomKey(r *rand.Rand, isPattern bool) string {
	choices := []string{"a", "b", "$c"}
	if isPattern {
		choices = append(choices, "*")
	}
	tokens := make([]string, 1+r.IntN(4))
	for i := range tokens {
		tokens[i] = choices[r.IntN(len(choices))]
	}
	if isPattern && r.IntN(3) == 0 {
		tokens[len(tokens)-1] = ">"
	}
	return strings.Join(tokens, ".")
}

func TestTreeAgreesWithANaiveMatcher(t *testing.T) {
	for _, holdsPatterns := range []bool{true, false} {
		r := rand.New(rand.NewPCG(1, 2))
		var tree Tree[string]
		keys := map[string]bool{}
		for range 3000 {
			key := randomKey(r, holdsPatterns)
			if r.IntN(3) == 0 {
				value, added := tree.Put(key)
				if added == keys[key] {
					t.Fatalf("put %s: added is %v", key, added)
				}
				*value = key
				keys[key] = true
			} else {
				tree.Delete(key)
				delete(keys, key)
			}
			query := randomKey(r, !holdsPatterns)
			var got []string
			if holdsPatterns {
				for _, value := range tree.Match(nil, query) {
					got = append(got, *value)
				}
			} else {
				tree.Covered(query, func(value *string) { got = append(got, *value) })
			}
			slices.Sort(got)
			want := slices.DeleteFunc(slices.Sorted(maps.Keys(keys)), func(key string) bool {
				if holdsPatterns {
					return !naiveMatch(key, query)
				}
				return !naiveMatch(query, key)
			})
			if !slices.Equal(got, want) || tree.Len() != len(keys) || (tree.Get(key) != nil) != keys[key] {
				t.Fatalf("%s finds %q instead of %q, among %d of %d keys", query, got, want, tree.Len(), len(keys))
			}
		}
		for key := range keys {
			tree.Delete(key)
		}
		if tree.root.only != nil || tree.root.children != nil {
			t.Error("an empty tree keeps nodes")
		}
	}
}
