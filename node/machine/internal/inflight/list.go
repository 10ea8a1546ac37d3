package inflight

import (
	"sort"

	"holdfast/node/machine/internal/ram"
)

// Delivery is a message that a consumer delivered and the client has not acknowledged.
type Delivery struct {
	Seq         uint64 // in the stream
	ConsumerSeq uint64 // of the first delivery; 0 marks a free position in the list
	Due         int64  // timestamp of the next redelivery; 0 for never
	Order       uint64 // orders deliveries with the same Due; unique within a consumer
	Count       uint32 // deliveries so far, without those that were returned
}

// list holds deliveries in stream order. Adding and acknowledging in that order take constant time.
type list struct {
	items []Delivery // ascending by Seq; the first and the last are never free
	head  int        // the items before this index are free
	count int        // items that are not free
}

// At returns the delivery with that stream sequence, or nil.
func (p *list) At(seq uint64) *Delivery {
	items := p.items[p.head:]
	if len(items) == 0 || seq < items[0].Seq || seq > items[len(items)-1].Seq {
		return nil
	}
	// Sequences ascend, so an item's index is at most its distance from the first sequence.
	guess := min(int(min(seq-items[0].Seq, uint64(len(items)))), len(items)-1)
	if items[guess].Seq != seq {
		guess = sort.Search(guess, func(i int) bool { return items[i].Seq >= seq })
	}
	if d := &items[guess]; d.Seq == seq && d.ConsumerSeq > 0 {
		return d
	}
	return nil
}

// Last returns the highest unacknowledged stream sequence, or 0.
func (p *list) Last() uint64 {
	if p.count == 0 {
		return 0
	}
	return p.items[len(p.items)-1].Seq
}

// append adds a delivery after all others.
func (p *list) append(d Delivery) {
	if free := len(p.items) - p.count; len(p.items) == cap(p.items) && free > p.count {
		p.compact()
	}
	p.items = append(p.items, d)
	p.count++
}

// insert adds a delivery before the last one. It moves the items between its place and the nearest free
// position.
func (p *list) insert(d Delivery) {
	p.append(Delivery{}) // so that a free position exists
	last := len(p.items) - 1
	at := p.head + sort.Search(last-p.head, func(i int) bool { return p.items[p.head+i].Seq >= d.Seq })
	for below, above := at-1, at; ; below, above = below-1, above+1 {
		if p.items[above].ConsumerSeq == 0 {
			copy(p.items[at+1:], p.items[at:above])
			p.items[at] = d
			break
		}
		if below >= 0 && p.items[below].ConsumerSeq == 0 {
			copy(p.items[below:], p.items[below+1:at])
			p.items[at-1], p.head = d, min(p.head, below)
			break
		}
	}
	if p.items[last].ConsumerSeq == 0 {
		p.items = p.items[:last]
	}
}

// remove frees the position of a delivery that At returned.
func (p *list) remove(d *Delivery) {
	d.ConsumerSeq = 0
	p.count--
	if p.count == 0 {
		p.head = 0
		if p.items = p.items[:0]; cap(p.items) > ram.MaxIdleElements {
			p.items = nil
		}
		return
	}
	for p.items[p.head].ConsumerSeq == 0 {
		p.head++
	}
	for p.items[len(p.items)-1].ConsumerSeq == 0 {
		p.items = p.items[:len(p.items)-1]
	}
}

// compact moves the deliveries to the front of the slice.
func (p *list) compact() {
	kept := p.items[:0]
	for i := p.head; i < len(p.items); i++ {
		if p.items[i].ConsumerSeq > 0 {
			kept = append(kept, p.items[i])
		}
	}
	p.items, p.head = kept, 0
}

// After returns the first delivery with a sequence above seq, or nil.
func (p *list) After(seq uint64) *Delivery {
	items := p.items[p.head:]
	if len(items) > 0 && items[0].Seq > seq {
		return &items[0]
	}
	at := sort.Search(len(items), func(i int) bool { return items[i].Seq > seq })
	for ; at < len(items); at++ {
		if items[at].ConsumerSeq > 0 {
			return &items[at]
		}
	}
	return nil
}

// Each calls f for every delivery in stream order. f must not add or remove deliveries.
func (p *list) Each(f func(d *Delivery)) {
	for i := p.head; i < len(p.items); i++ {
		if p.items[i].ConsumerSeq > 0 {
			f(&p.items[i])
		}
	}
}
