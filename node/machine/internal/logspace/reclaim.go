package logspace

import (
	"cmp"
	"iter"
	"slices"
	"sort"
)

// Reclaiming is the compaction of a nearly full disk. It differs from the usual one in two ways.
//
// It accepts a higher cost, because the alternative is to refuse publishes: up to fifteen rewritten
// bytes for a freed byte.
//
// And it has a budget. Messages move stream by stream, so an entry of several streams is free only at
// the end of a round. A round therefore takes only as many entries as the disk can hold copies of.
//
// It judges regions of adjacent segments. A single segment shares pages with its neighbours, so moving
// a nearly full one could take more space than it frees.
//
// It also counts the unused end of a large entry's last block, which is up to a fifth of its space. A move
// joins such entries, so it frees space although all their messages are live.
const (
	// regionBytes is the largest region of several segments.
	regionBytes = 256 << 10
	// A region must free a sixteenth of its size, and at least minGainBytes, which is a page.
	minGainBytes = 8 << 10
	// movedOverhead is about what a move needs for a message beside its subject and content.
	movedOverhead = 14
)

// region is a run of settled segments.
type region struct {
	from, to uint64 // its first entry, and the first entry behind it
	usage
	messages int64
}

// cost estimates the bytes that copies of the region's live messages take in the store.
func (r *region) cost() int64 {
	return int64(storedSize(int(r.live - r.messages*(messageOverhead-movedOverhead))))
}

// regions yields the regions in log order.
func (t *Table) regions() iter.Seq[region] {
	return func(yield func(region) bool) {
		var r region
		for _, p := range t.chunks {
			for i := 0; p.chunk != nil && i < len(p.chunk.segments); i++ {
				g := &p.chunk.segments[i]
				if r.to = p.number<<entryChunkBits | uint64(g.place); r.to >= t.settled {
					break
				}
				if r.stored > 0 && r.stored+g.allocated() > regionBytes {
					if !yield(r) {
						return
					}
					r = region{from: r.to}
				}
				r.stored += g.allocated()
				r.live += int64(g.live)
				r.messages += int64(g.messages)
			}
		}
		if r.to = t.settled; r.stored > 0 {
			yield(r)
		}
	}
}

// Reclaim is the part of the log that one round empties.
type Reclaim struct {
	regions []region // ascending
	stored  int64
	// removed is Table.removed after the round, if no message dies meanwhile.
	removed int64
}

// PlanReclaim chooses the emptiest regions whose live messages fit into budget bytes. It returns nil
// if no region is worth moving. It visits all segments.
func (t *Table) PlanReclaim(budget int64) *Reclaim {
	var classes [sixteenths - 1]struct { // by the fraction that is in use
		regions []region
		cost    int64
	}
	for r := range t.regions() {
		cost := r.cost()
		if r.stored-cost <= max(r.stored/sixteenths, minGainBytes) {
			continue
		}
		if class := &classes[cost*sixteenths/r.stored]; class.cost+cost <= budget {
			class.regions, class.cost = append(class.regions, r), class.cost+cost
		}
	}
	plan := &Reclaim{removed: t.removed}
	for _, class := range classes {
		for _, r := range class.regions {
			if r.cost() <= budget {
				budget -= r.cost()
				plan.regions = append(plan.regions, r)
				plan.stored += r.stored
				plan.removed += r.live
			}
		}
	}
	if len(plan.regions) == 0 {
		return nil
	}
	slices.SortFunc(plan.regions, func(a, b region) int { return cmp.Compare(a.from, b.from) })
	return plan
}

// Contains reports whether the round moves the messages of an entry.
func (p *Reclaim) Contains(entry uint64) bool {
	at := sort.Search(len(p.regions), func(i int) bool { return p.regions[i].to > entry })
	return at < len(p.regions) && p.regions[at].from <= entry
}

// Futile reports whether a round whose moves had so many bytes has freed next to nothing, and too
// little has died since to pay for another try. The cost of a region is an estimate. If it is too low,
// the copies look worth moving too, and only this check ends the rewriting.
func (t *Table) Futile(p *Reclaim, written int64) bool {
	gain := p.stored - written - written/pieceShare
	return gain < p.stored/(2*sixteenths) && t.removed-p.removed < written/sixteenths
}
