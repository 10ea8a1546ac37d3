package topictree

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// The rule: the levels and the counts follow from the keys, while a level grows wide and while it empties.
func TestLevelsAndCountsAgreeWithTheKeys(t *testing.T) {
	for _, tree := range []Tree[int]{{}, Browsable[int]()} {
		random := rand.New(rand.NewPCG(1, 2))
		token := func() string { return fmt.Sprint(random.IntN(3 * wideChildren)) }
		keys := map[string]bool{}
		check := func(prefix, first string) {
			children, below := map[string]bool{}, 0
			for key := range keys {
				if rest, continues := strings.CutPrefix(key, prefix+"."); continues {
					below++
					if child, _, _ := strings.Cut(rest, "."); child >= first {
						children[child] = true
					}
				}
			}
			got, want := slices.Collect(tree.Children(prefix, first)), slices.Sorted(maps.Keys(children))
			if !slices.Equal(got, want) || tree.CountBelow(prefix) != below {
				t.Fatalf("%s has %d keys and %q from %s on; want %d and %q", prefix, tree.CountBelow(prefix), got, first, below, want)
			}
		}
		for _, putsInTen := range []int{9, 3, 7} {
			for range 1000 {
				key := strings.Join([]string{"a", token(), "b"}[:1+random.IntN(3)], ".")
				if random.IntN(10) < putsInTen {
					tree.Put(key)
					keys[key] = true
				} else {
					tree.Delete(key)
					delete(keys, key)
				}
				check([]string{"a", key}[random.IntN(2)], token())
			}
		}
		for _, key := range slices.Sorted(maps.Keys(keys)) {
			tree.Delete(key)
			delete(keys, key)
			check("a", "")
		}
		if len(tree.orders) > 0 || tree.Nodes() > 0 {
			t.Errorf("an empty tree keeps %d orders and %d nodes", len(tree.orders), tree.Nodes())
		}
	}
}
