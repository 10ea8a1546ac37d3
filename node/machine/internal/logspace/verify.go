package logspace

import (
	"fmt"
	"iter"
)

// Verify compares the segments with the given live messages, each as its entry and its MessageSize.
// It visits all messages and segments, so it is for tests. No removal may be deferred.
func (t *Table) Verify(messages iter.Seq2[uint64, int]) error {
	live, counts := make(map[*segment]uint32), make(map[*segment]int)
	for entry, size := range messages {
		c := t.chunk(entry)
		if c == nil || c.segmentOf(placeOf(entry)) < 0 {
			return fmt.Errorf("entry %d is in no segment", entry)
		}
		g := &c.segments[c.segmentOf(placeOf(entry))]
		live[g] += uint32(size)
		counts[g]++
	}
	var settled [sixteenths + 1]usage
	var all usage
	for _, p := range t.chunks {
		for k := 0; p.chunk != nil && k < len(p.chunk.segments); k++ {
			g := &p.chunk.segments[k]
			first := p.number<<entryChunkBits | uint64(g.place)
			if g.live != live[g] || g.live > g.size && g.fraction() != sixteenths {
				return fmt.Errorf("the segment at %d has %d live bytes (%d/16), want %d", first, g.live, g.fraction(), live[g])
			}
			if int(g.messages) != counts[g] {
				return fmt.Errorf("the segment at %d has %d live messages, want %d", first, g.messages, counts[g])
			}
			all.stored += int64(g.size)
			all.live += int64(g.live)
			if first < t.settled {
				settled[g.fraction()].stored += int64(g.size)
				settled[g.fraction()].live += int64(g.live)
			}
		}
	}
	if all != t.all {
		return fmt.Errorf("the usage of all segments is %v, want %v", t.all, all)
	}
	if settled != t.usage {
		return fmt.Errorf("usage is %v, want %v", t.usage, settled)
	}
	return nil
}
