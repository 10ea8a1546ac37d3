package msgindex

import (
	"sort"

	"holdfast/node/machine/internal/idset"
)

// locate returns the block that holds seq, or nil.
func (x *Index) locate(seq uint64) *block {
	if at := x.search(seq); at < len(x.blocks) && x.blocks[at].first <= seq {
		return x.blocks[at]
	}
	return nil
}

// search returns the position of the first block that ends above seq.
func (x *Index) search(seq uint64) int {
	for at := x.hint; at < min(x.hint+2, len(x.blocks)); at++ {
		if b := x.blocks[at]; seq < b.end() && (seq >= b.first || at == 0) {
			x.hint = at
			return at
		}
	}
	at := sort.Search(len(x.blocks), func(i int) bool { return seq < x.blocks[i].end() })
	x.hint = at
	return at
}

// find is locate for a sequence that is not near the last lookup.
func (x *Index) find(seq uint64) *block {
	if len(x.blocks) == 0 || seq < x.blocks[0].first {
		return nil
	}
	// In a stream without gaps this is the right block.
	at := int(min((seq-x.blocks[0].first)/uint64(x.size), uint64(len(x.blocks)-1)))
	if b := x.blocks[at]; seq < b.first || seq >= b.end() {
		at = sort.Search(len(x.blocks), func(i int) bool { return seq < x.blocks[i].end() })
	}
	if at < len(x.blocks) && x.blocks[at].first <= seq {
		return x.blocks[at]
	}
	return nil
}

// Get returns the row of a live message.
func (x *Index) Get(seq uint64) (Record, bool) {
	b := x.locate(seq)
	if b == nil || !b.isAlive(int(seq-b.first)) {
		return Record{}, false
	}
	return b.at(int(seq - b.first)), true
}

// Has reports whether a message is live.
func (x *Index) Has(seq uint64) bool {
	b := x.locate(seq)
	return b != nil && b.isAlive(int(seq-b.first))
}

// SubjectOf returns the subject ID of a live message. It is cheaper than Get.
func (x *Index) SubjectOf(seq uint64) (uint32, bool) {
	b := x.locate(seq)
	if b == nil || !b.isAlive(int(seq-b.first)) {
		return 0, false
	}
	return b.subjectAt(int(seq - b.first)), true
}

// Next returns the first live sequence at or after seq.
func (x *Index) Next(seq uint64) (uint64, bool) {
	return x.forward(seq, func(b *block, i int) int { return b.nextAlive(i) })
}

// NextOf returns the first live sequence at or after seq with that subject.
func (x *Index) NextOf(seq uint64, id uint32) (uint64, bool) {
	return x.forward(seq, func(b *block, i int) int { return b.nextOf(i, id) })
}

// NextOfBelow is NextOf for sequences below end.
func (x *Index) NextOfBelow(seq uint64, id uint32, end uint64) (uint64, bool) {
	found, ok := x.forward(seq, func(b *block, i int) int {
		if b.first >= end {
			return b.nextAlive(0) // stops the search
		}
		return b.nextOf(i, id)
	})
	return found, ok && found < end
}

// NextIn returns the first live sequence at or after seq whose subject is in ids.
func (x *Index) NextIn(seq uint64, ids *idset.Set) (uint64, bool) {
	return x.forward(seq, func(b *block, i int) int { return b.nextIn(i, ids) })
}

// NextWhere returns the first live sequence at or after seq that the function accepts.
func (x *Index) NextWhere(seq uint64, accept func(seq uint64, id uint32) bool) (uint64, bool) {
	return x.forward(seq, func(b *block, i int) int {
		for i = b.nextAlive(i); i >= 0 && !accept(b.first+uint64(i), b.subjectAt(i)); i = b.nextAlive(i + 1) {
		}
		return i
	})
}

func (x *Index) forward(seq uint64, find func(b *block, i int) int) (uint64, bool) {
	for at := x.search(seq); at < len(x.blocks); at++ {
		b := x.blocks[at]
		if i := find(b, int(max(seq, b.first)-b.first)); i >= 0 {
			x.hint = at
			return b.first + uint64(i), true
		}
	}
	return 0, false
}

// PreviousOf returns the last live sequence at or before seq with that subject.
func (x *Index) PreviousOf(seq uint64, id uint32) (uint64, bool) {
	at := x.search(seq)
	if at == len(x.blocks) || x.blocks[at].first > seq {
		at--
	}
	for ; at >= 0; at-- {
		b := x.blocks[at]
		if i := b.previousOf(int(min(seq, b.end()-1)-b.first), id); i >= 0 {
			return b.first + uint64(i), true
		}
	}
	return 0, false
}

// TailFrom returns the lowest live sequence from which all live messages lie in that log entry or a later one.
// It searches from the end, because compaction moves older messages into later entries.
func (x *Index) TailFrom(entry uint64) (seq uint64, ok bool) {
	for at := len(x.blocks) - 1; at >= 0; at-- {
		b := x.blocks[at]
		for i := b.previousAlive(b.count - 1); i >= 0; i = b.previousAlive(i - 1) {
			if b.at(i).Entry < entry {
				return seq, seq > 0
			}
			seq = b.first + uint64(i)
		}
	}
	return seq, seq > 0
}

// Backward calls f for the live messages whose subject is in ids, from the sequence from down to the
// block that holds to, until f returns false. f may remove IDs from ids.
func (x *Index) Backward(from, to uint64, ids *idset.Set, f func(seq uint64, id uint32) bool) {
	for at := min(x.search(from), len(x.blocks)-1); at >= 0 && x.blocks[at].end() > to; at-- {
		b := x.blocks[at]
		if b.first > from {
			continue
		}
		for i := b.previousAlive(int(min(from, b.end()-1) - b.first)); i >= 0; i = b.previousAlive(i - 1) {
			if id := b.subjectAt(i); ids.Has(id) && !f(b.first+uint64(i), id) {
				return
			}
		}
	}
}

// SequenceAt returns the first live sequence whose timestamp is at or after the given one.
func (x *Index) SequenceAt(timestamp int64) (uint64, bool) {
	at := sort.Search(len(x.blocks), func(k int) bool {
		r := x.blocks[k].at(x.blocks[k].count - 1)
		return r.Time() >= timestamp
	})
	for ; at < len(x.blocks); at++ {
		b := x.blocks[at]
		i := sort.Search(b.count, func(i int) bool {
			r := b.at(i)
			return r.Time() >= timestamp
		})
		if i = b.nextAlive(i); i >= 0 {
			return b.first + uint64(i), true
		}
	}
	return 0, false
}

// CountFrom counts the live messages at or after seq.
func (x *Index) CountFrom(seq uint64) uint64 {
	n := 0
	for at := x.search(seq); at < len(x.blocks); at++ {
		b := x.blocks[at]
		if seq <= b.first {
			n += b.live
			continue
		}
		for i := b.nextAlive(int(seq - b.first)); i >= 0; i = b.nextAlive(i + 1) {
			n++
		}
	}
	return uint64(n)
}

// Each calls f for every live message in order, until f returns false. f must not keep r.
func (x *Index) Each(f func(seq uint64, r *Record) bool) {
	var r Record
	for _, b := range x.blocks {
		for i := b.nextAlive(0); i >= 0; i = b.nextAlive(i + 1) {
			if r = b.at(i); !f(b.first+uint64(i), &r) {
				return
			}
		}
	}
}

// AppendGaps appends the sequences from first to last that have no live message.
func (x *Index) AppendGaps(gaps []uint64, first, last uint64) []uint64 {
	next := first
	skip := func(end uint64) {
		for ; next < end; next++ {
			gaps = append(gaps, next)
		}
	}
	for _, b := range x.blocks {
		skip(b.first)
		for i := b.nextDead(int(next - b.first)); i < b.count; i = b.nextDead(i + 1) {
			gaps = append(gaps, b.first+uint64(i))
		}
		next = b.end()
	}
	skip(last + 1)
	return gaps
}

// Runs returns at most most ranges of consecutive live sequences at or after from, each with its first and its last
// sequence. It reports whether these are all.
func (x *Index) Runs(from uint64, most int) (runs [][2]uint64, complete bool) {
	for _, b := range x.blocks[x.search(from):] {
		for i := b.nextAlive(int(max(from, b.first) - b.first)); i >= 0; {
			end := b.nextDead(i)
			first, last := b.first+uint64(i), b.first+uint64(end)-1
			switch n := len(runs); {
			case n > 0 && runs[n-1][1]+1 == first:
				runs[n-1][1] = last
			case n == most:
				return runs, false
			default:
				runs = append(runs, [2]uint64{first, last})
			}
			i = b.nextAlive(end)
		}
	}
	return runs, true
}
