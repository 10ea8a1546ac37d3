// Package idset is a compact set of small integers, such as the IDs of a stream's subjects.
package idset

import (
	"encoding/binary"
	"iter"
	"math/bits"
	"slices"
)

// Set is a set of IDs. It allocates a bitmap only for the chunks in which it has an ID, because a
// stream can have a million subjects and thousands of consumers that each want a few of them.
// The zero value is empty. A nil *Set is empty too, but nothing can be added to it.
type Set struct {
	chunks []*idChunk // an empty chunk is nil, unless it is the only chunk
	start  int        // number of the first chunk

	allocated int // chunks that are not nil
}

// ChunkSize is the number of IDs that one bitmap covers.
const ChunkSize = 2048

type idChunk [ChunkSize / 64]uint64

// Below returns the set of all IDs below n.
func Below(n int) *Set {
	s := &Set{chunks: make([]*idChunk, (n+ChunkSize-1)/ChunkSize)}
	s.allocated = len(s.chunks)
	for i := range s.chunks {
		s.chunks[i] = &idChunk{}
		for w := range s.chunks[i] {
			if left := n - i*ChunkSize - w*64; left > 0 {
				s.chunks[i][w] = ^uint64(0) >> max(64-left, 0)
			}
		}
	}
	return s
}

// Has reports whether the set contains id.
func (s *Set) Has(id uint32) bool {
	if s == nil {
		return false
	}
	i := int(id/ChunkSize) - s.start
	return uint(i) < uint(len(s.chunks)) && s.chunks[i] != nil && s.chunks[i][id%ChunkSize/64]&(1<<(id%64)) != 0
}

// Among is Has for up to 64 IDs at once, and returns a bit for each. They are packed as little-endian distances from base,
// each with a width of up to 4 bytes. Four bytes must be readable at each of them.
func (s *Set) Among(count int, packed []byte, width int, base uint32) (found uint64) {
	if s == nil {
		return 0
	}
	chunks, mask := s.chunks, uint32(uint64(1)<<(8*width)-1)
	base -= uint32(s.start) * ChunkSize
	for k := count - 1; k >= 0; k-- {
		id := base + binary.LittleEndian.Uint32(packed[k*width:k*width+4])&mask
		found <<= 1
		if i := int(id / ChunkSize); i < len(chunks) && chunks[i] != nil {
			found |= chunks[i][id%ChunkSize/64] >> (id % 64) & 1
		}
	}
	return found
}

// All yields the IDs in ascending order. The caller may remove an ID that was already yielded.
func (s *Set) All() iter.Seq[uint32] {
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
					if !yield(uint32((s.start+i)*ChunkSize + w*64 + bits.TrailingZeros64(left))) {
						return
					}
				}
			}
		}
	}
}

// Single returns the set's ID, if it has exactly one.
func (s *Set) Single() (id uint32, ok bool) {
	for next := range s.All() {
		if ok {
			return 0, false
		}
		id, ok = next, true
	}
	return id, ok
}

// Clone returns a copy of a set that is not nil.
func (s *Set) Clone() *Set {
	clone := &Set{chunks: make([]*idChunk, len(s.chunks)), start: s.start, allocated: s.allocated}
	for i, chunk := range s.chunks {
		if chunk != nil {
			clone.chunks[i] = new(*chunk)
		}
	}
	return clone
}

// Add adds id to the set.
func (s *Set) Add(id uint32) {
	i := int(id / ChunkSize)
	if len(s.chunks) == 0 || len(s.chunks) == 1 && *s.chunks[0] == (idChunk{}) { // the set is empty, so its chunk can move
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
	s.chunks[i][id%ChunkSize/64] |= 1 << (id % 64)
}

// Remove removes id from the set.
func (s *Set) Remove(id uint32) {
	if !s.Has(id) {
		return
	}
	i := int(id/ChunkSize) - s.start
	chunk := s.chunks[i]
	chunk[id%ChunkSize/64] &^= 1 << (id % 64)
	if len(s.chunks) > 1 && *chunk == (idChunk{}) {
		s.chunks[i] = nil
		s.allocated--
	}
}

// Memory returns the set's RAM in bytes.
func (s *Set) Memory() int64 {
	if s == nil {
		return 0
	}
	return int64(8*cap(s.chunks) + s.allocated*ChunkSize/8)
}
