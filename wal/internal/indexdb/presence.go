package indexdb

import (
	"cmp"
	"math/bits"
	"slices"
	"sync"
)

// Presence remembers which of the entries at or below the horizon are still
// there. It answers Indices without reading the file, and it tells an entry that
// was deleted from one that the file lost. The zero value is empty.
type Presence struct {
	mu     sync.RWMutex
	chunks []*chunk // ascending; none is empty
}

const chunkEntries = 4096

type chunk struct {
	number uint64 // index / chunkEntries
	count  int    // bits that are set
	bits   [chunkEntries / 64]uint64
}

// find returns the place of the chunk with that number, or of the first one behind it.
func (p *Presence) find(number uint64) (at int, ok bool) {
	// The search is nearly always for the last one, or for the next.
	if at = len(p.chunks) - 1; at < 0 || p.chunks[at].number < number {
		return at + 1, false
	}
	if p.chunks[at].number == number {
		return at, true
	}
	return slices.BinarySearchFunc(p.chunks, number, func(c *chunk, number uint64) int { return cmp.Compare(c.number, number) })
}

// Set says that all entries from lo to hi, both included, are there.
func (p *Presence) Set(lo, hi uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for index := lo; index <= hi; index++ {
		at, ok := p.find(index / chunkEntries)
		if !ok {
			p.chunks = slices.Insert(p.chunks, at, &chunk{number: index / chunkEntries})
		}
		c := p.chunks[at]
		word, bit := index%chunkEntries/64, uint64(1)<<(index%64)
		if c.bits[word]&bit == 0 {
			c.bits[word] |= bit
			c.count++
		}
	}
}

// Clear says that an entry is gone.
func (p *Presence) Clear(index uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	at, ok := p.find(index / chunkEntries)
	if !ok {
		return
	}
	c := p.chunks[at]
	word, bit := index%chunkEntries/64, uint64(1)<<(index%64)
	if c.bits[word]&bit == 0 {
		return
	}
	c.bits[word] &^= bit
	c.count--
	if c.count == 0 {
		p.chunks = slices.Delete(p.chunks, at, at+1)
	}
}

// Has reports whether an entry is there.
func (p *Presence) Has(index uint64) bool {
	p.mu.RLock()
	defer p.mu.RUnlock()
	at, ok := p.find(index / chunkEntries)
	return ok && p.chunks[at].bits[index%chunkEntries/64]&(1<<(index%64)) != 0
}

// Each calls fn, without a lock held, for every entry from lo up to but not
// including hi that is there, in ascending order.
func (p *Presence) Each(lo, hi uint64, fn func(index uint64) error) error {
	for lo < hi {
		var c chunk
		p.mu.RLock()
		at, _ := p.find(lo / chunkEntries)
		there := at < len(p.chunks)
		if there {
			c = *p.chunks[at]
		}
		p.mu.RUnlock()
		if !there {
			return nil
		}
		base := c.number * chunkEntries
		skip := max(lo, base) - base
		c.bits[skip/64] &^= 1<<(skip%64) - 1
		for word := skip / 64; word < uint64(len(c.bits)); word++ {
			for set := c.bits[word]; set != 0; set &= set - 1 {
				index := base + word*64 + uint64(bits.TrailingZeros64(set))
				if index >= hi {
					return nil
				}
				if err := fn(index); err != nil {
					return err
				}
			}
		}
		lo = (c.number + 1) * chunkEntries
	}
	return nil
}
