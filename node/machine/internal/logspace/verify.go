package logspace

import (
	"fmt"
	"iter"
)

// Verify compares the segments with the given live messages, each as its entry and its MessageSize.
// It visits all messages and segments, so it is for tests. No removal may be deferred.
func (t *Table) Verify(messages iter.Seq2[uint64, int]) error {
	live := make(map[*segment]uint32)
	for entry, size := range messages {
		c := t.chunk(entry)
		if c == nil || c.segmentOf(placeOf(entry)) < 0 {
			return fmt.Errorf("entry %d is in no segment", entry)
		}
		live[&c.segments[c.segmentOf(placeOf(entry))]] += uint32(size)
	}
	var settled [sixteenths + 1]usage
	for _, p := range t.chunks {
		for k := 0; p.chunk != nil && k < len(p.chunk.segments); k++ {
			g := &p.chunk.segments[k]
			first := p.number<<entryChunkBits | uint64(g.place)
			if g.live != live[g] || g.live > g.size && g.fraction() != sixteenths {
				return fmt.Errorf("the segment at %d has %d live bytes (%d/16), want %d", first, g.live, g.fraction(), live[g])
			}
			if first < t.settled {
				settled[g.fraction()].stored += int64(g.size)
				settled[g.fraction()].live += int64(g.live)
			}
		}
	}
	if settled != t.usage {
		return fmt.Errorf("usage is %v, want %v", t.usage, settled)
	}
	return nil
}
