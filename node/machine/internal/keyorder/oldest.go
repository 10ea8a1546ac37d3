package keyorder

import (
	"cmp"
	"slices"
)

// EachOldestBlocked calls f for at most most blocked keys, in the order of the messages that hold them. Its cost does
// not depend on the number of keys. ks may be nil.
func (ks *Keys) EachOldestBlocked(most int, f func(name string, holder, waiting uint64)) {
	if ks == nil || len(ks.blocked) == 0 {
		return
	}
	// The next key is always a child, in the heap, of a key that came before.
	for candidates := []int{0}; len(candidates) > 0 && most > 0; most-- {
		next := slices.MinFunc(candidates, func(a, b int) int { return cmp.Compare(ks.blocked[a].holder, ks.blocked[b].holder) })
		candidates = slices.DeleteFunc(candidates, func(i int) bool { return i == next })
		for child := 2*next + 1; child <= 2*next+2 && child < len(ks.blocked); child++ {
			candidates = append(candidates, child)
		}
		k := ks.blocked[next]
		f(k.name, k.holder, k.waiting)
	}
}
