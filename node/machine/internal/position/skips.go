package position

import (
	"cmp"
	"slices"
)

// skipGone marks an element of Position.skips whose message was removed.
const skipGone = 1 << 63

func (p *Position) skipIndex(seq uint64) int {
	if len(p.skips) == 0 {
		return -1
	}
	i, ok := slices.BinarySearchFunc(p.skips, seq, func(skip, seq uint64) int { return cmp.Compare(skip&^skipGone, seq) })
	if !ok {
		return -1
	}
	return i
}

// dropSkip removes element i from skips. It moves no other element, because there can be hundreds of
// thousands.
func (p *Position) dropSkip(i int) {
	p.skips[i] |= skipGone
	for len(p.skips) > 0 && p.skips[0]&skipGone != 0 {
		p.skips = p.skips[1:]
	}
	if len(p.skips) == 0 {
		p.skips = nil // frees the memory
	}
}

// liveSkips drops the marked elements from skips, and returns the rest.
func (p *Position) liveSkips() []uint64 {
	p.skips = slices.DeleteFunc(p.skips, func(skip uint64) bool { return skip&skipGone != 0 })
	return p.skips
}
