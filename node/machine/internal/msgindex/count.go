package msgindex

import (
	"math/bits"

	"holdfast/node/machine/internal/idset"
	"holdfast/node/machine/internal/ram"
)

// TallySequences is the length of the spans into which a Tally divides the sequences. A block belongs to
// the span in which it begins.
const TallySequences = 8 * MaxBlockMessages

// Tally remembers the results of CountIn for each span. All its counts must be for the same subjects. The
// zero value is empty.
//
// A span that is not the last can only lose messages. So its count holds while its number of live
// messages is the same.
type Tally struct{ spans map[uint64]spanCount }

type spanCount struct{ live, wanted int32 }

// Memory returns the estimated RAM in bytes.
func (t *Tally) Memory() int64 { return int64(32 * len(t.spans)) }

// CountIn counts the live messages from one sequence up to another whose subject is in ids. The tally may
// be nil.
func (x *Index) CountIn(from, to uint64, ids *idset.Set, tally *Tally) uint64 {
	if tally != nil && len(tally.spans) > len(x.blocks) { // it has spans that are gone
		tally.spans = nil
	}
	total, count := uint64(0), counterOf(from, to, ids)
	for rest := x.blocks[x.search(from):]; len(rest) > 0 && rest[0].first <= to; {
		span, length, live := rest[0].first/TallySequences, 0, int32(0)
		for ; length < len(rest) && rest[length].first/TallySequences == span; length++ {
			live += int32(rest[length].live)
		}
		blocks := rest[:length]
		rest = rest[length:]
		if whole := from <= span*TallySequences && blocks[length-1].end()-1 <= to; tally == nil || !whole || len(rest) == 0 {
			total += uint64(count(blocks))
			continue
		}
		known := tally.spans[span]
		if known.live != live {
			known = spanCount{live, int32(count(blocks))}
			ram.SetIn(&tally.spans, span, known)
		}
		total += uint64(known.wanted)
	}
	return total
}

// counterOf returns CountIn for the given blocks.
func counterOf(from, to uint64, ids *idset.Set) func([]*block) int {
	id, single := ids.Single()
	return func(blocks []*block) (n int) {
		for _, b := range blocks {
			if b.first > to {
				break
			}
			begin, end := int(max(from, b.first)-b.first), int(min(to, b.end()-1)-b.first)+1
			if single {
				n += b.countOf(begin, end, id)
			} else {
				n += b.countIn(begin, end, ids)
			}
		}
		return n
	}
}

// countOf counts the live positions from begin to below end with that subject.
func (b *block) countOf(begin, end int, id uint32) (n int) {
	for i := b.nextOf(begin, id); i >= 0 && i < end; i = b.nextOf(i+1, id) {
		n++
	}
	return n
}

// countIn is countOf for several subjects.
func (b *block) countIn(begin, end int, ids *idset.Set) (n int) {
	for w := begin / 64; w*64 < end; w++ {
		before, behind := max(begin-w*64, 0), max((w+1)*64-end, 0)
		n += bits.OnesCount64(b.wordIn(w, ids) >> before << before << behind)
	}
	return n
}
