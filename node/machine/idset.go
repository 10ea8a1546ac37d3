package machine

import (
	"iter"
	"math/bits"
	"slices"
)

// idSet is a set of subject IDs. It takes a bit for each ID in those chunks of them of which
// it has some: a stream can have a million subjects, and thousands of consumers that want a
// few of them, wherever these are. Nil is a set without any, to which none can be added.
type idSet struct {
	chunks []*idChunk // nil where there is none, but for a single one
	start  int        // number of the first chunk

	allocated int // chunks that are not nil
}

const idsPerChunk = 2048

type idChunk [idsPerChunk / 64]uint64

// idsBelow has all IDs below n.
func idsBelow(n int) *idSet {
	s := &idSet{chunks: make([]*idChunk, (n+idsPerChunk-1)/idsPerChunk)}
	s.allocated = len(s.chunks)
	for i := range s.chunks {
		s.chunks[i] = &idChunk{}
		for w := range s.chunks[i] {
			if left := n - i*idsPerChunk - w*64; left > 0 {
				s.chunks[i][w] = ^uint64(0) >> max(64-left, 0)
			}
		}
	}
	return s
}

func (s *idSet) has(id uint32) bool {
	if s == nil {
		return false
	}
	i := int(id/idsPerChunk) - s.start
	return uint(i) < uint(len(s.chunks)) && s.chunks[i] != nil && s.chunks[i][id%idsPerChunk/64]&(1<<(id%64)) != 0
}

// each returns the IDs, ascending. One that was returned may be taken out meanwhile.
func (s *idSet) each() iter.Seq[uint32] {
	return func(yield func(uint32) bool) {
		if s == nil {
			return
		}
		for i, chunk := range s.chunks {
			if chunk == nil {
				continue
			}
			for w, left := range chunk {
				for ; left != 0; left &= left - 1 {
					if !yield(uint32((s.start+i)*idsPerChunk + w*64 + bits.TrailingZeros64(left))) {
						return
					}
				}
			}
		}
	}
}

func (s *idSet) add(id uint32) {
	i := int(id / idsPerChunk)
	if len(s.chunks) == 0 || len(s.chunks) == 1 && *s.chunks[0] == (idChunk{}) { // the last ones may have been far away
		s.start = i
	}
	if i < s.start {
		s.chunks = slices.Insert(s.chunks, 0, make([]*idChunk, s.start-i)...)
		s.start = i
	}
	if i -= s.start; i >= len(s.chunks) {
		s.chunks = append(s.chunks, make([]*idChunk, i+1-len(s.chunks))...)
	}
	if s.chunks[i] == nil {
		s.chunks[i] = &idChunk{}
		s.allocated++
	}
	s.chunks[i][id%idsPerChunk/64] |= 1 << (id % 64)
}

func (s *idSet) remove(id uint32) {
	if !s.has(id) {
		return
	}
	i := int(id/idsPerChunk) - s.start
	chunk := s.chunks[i]
	chunk[id%idsPerChunk/64] &^= 1 << (id % 64)
	if len(s.chunks) > 1 && *chunk == (idChunk{}) {
		s.chunks[i] = nil
		s.allocated--
	}
}
