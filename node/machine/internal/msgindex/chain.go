package msgindex

import "math"

// A stream whose limit per subject is above one records, for each message, the distance to the next
// message of its subject. When the oldest message goes, the next oldest is then found without a
// search. The chains are not part of a checkpoint. They may have gaps (a distance of zero), and the
// caller then falls back to a search.

// Link records that seq is the next message of its subject after previous.
func (x *Index) Link(previous, seq uint64) {
	if seq-previous > math.MaxUint32 {
		return
	}
	b := x.find(previous)
	if b == nil {
		return
	}
	if b.next == nil {
		b.next = make([]uint32, max(x.size, b.count))
		x.measure(b)
	}
	b.next[previous-b.first] = uint32(seq - previous)
}

// NextInChain returns the first live message that the chain of a removed message leads to.
func (x *Index) NextInChain(removed Removal) (uint64, bool) {
	b, i := removed.block, removed.position
	for seq := b.first + uint64(i); b.next != nil && b.next[i] != 0; {
		seq += uint64(b.next[i])
		if b = x.find(seq); b == nil {
			break
		}
		if i = int(seq - b.first); b.isAlive(i) {
			return seq, true
		}
	}
	return 0, false
}

// DropChains removes all links.
func (x *Index) DropChains() {
	for _, b := range x.blocks {
		b.next = nil
		x.measure(b)
	}
}
