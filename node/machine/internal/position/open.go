package position

import (
	"holdfast/node/machine/internal/consumerloss"
	"holdfast/node/machine/internal/deadletter"
	"holdfast/node/machine/internal/idset"
	"holdfast/node/machine/internal/inflight"
)

// A message is open while it waits for its delivery, for its ack, or for its copy as a dead letter. The functions
// of this file describe the open messages that a change is about to take out of the consumer's reach.

// Open returns all open messages.
func (p *Position) Open() (open consumerloss.Messages) {
	if d := p.Unacked.After(0); d != nil {
		open.Delivered = uint64(p.Unacked.Len())
		open.Include(consumerloss.Range{First: d.Seq, Last: p.Unacked.Last(), Count: open.Delivered})
	}
	p.eachLetter(open.IncludeDelivered)
	first := p.cursor
	if len(p.skips) > 0 {
		first = p.skips[0]
	}
	if p.keys.Waiting() > 0 {
		from, _ := p.keys.WaitingFrom()
		first = min(first, from)
	}
	open.Include(p.span(first, p.messages.LastSeq(), p.Waiting()))
	return open
}

// LeftByRestart returns the open messages that the consumer will not deliver after Restart with that sequence.
func (p *Position) LeftByRestart(seq uint64) (left consumerloss.Messages) {
	if len(p.skips) > 0 {
		return left
	}
	seq = p.restartAt(seq)
	wanted := func(seq uint64) bool {
		id, _ := p.messages.Index().SubjectOf(seq)
		return p.Wants(id)
	}
	p.Unacked.Each(func(d *inflight.Delivery) {
		if d.Seq < seq || !wanted(d.Seq) {
			left.IncludeDelivered(d.Seq)
		}
	})
	p.eachLetter(func(letter uint64) {
		if letter >= seq && !wanted(letter) { // the earlier letters go on waiting
			left.IncludeDelivered(letter)
		}
	})
	if p.keys.Waiting() > 0 {
		from, _ := p.keys.WaitingFrom()
		p.messages.Index().NextWhere(from, func(at uint64, id uint32) bool {
			passed := at < min(seq, p.cursor)
			if passed && p.waitsForKey(at, id, p.messages.Subjects().Name(id)) {
				left.Include(consumerloss.One(at))
			}
			return !passed
		})
	}
	if seq > p.cursor {
		left.Include(p.span(p.cursor, seq-1, p.messages.CountFrom(p.cursor, p.matches)-p.messages.CountFrom(seq, p.matches)))
	}
	return left
}

// LeftByFilters returns the undelivered messages that only the former filters cover. Former is the result of
// Matches before SetFilters and Match.
func (p *Position) LeftByFilters(former *idset.Set) (left consumerloss.Messages) {
	if p.matches == nil {
		return left
	}
	if former == nil {
		former = p.messages.Subjects().AllIDs()
	}
	dropped := &idset.Set{}
	for id := range former.All() {
		if !p.matches.Has(id) {
			dropped.Add(id)
		}
	}
	left.Include(p.span(p.cursor, p.messages.LastSeq(), p.messages.CountFrom(p.cursor, dropped)))
	return left
}

// WillDeliver reports whether the stream still has the start of a range, and the consumer has yet to deliver as many
// messages in the range as it counts.
func (p *Position) WillDeliver(r consumerloss.Range) bool {
	if r.First < p.messages.FirstSeq() {
		return false
	}
	from := min(max(r.First, p.cursor), r.Last+1)
	return p.messages.CountFrom(from, p.matches)-p.messages.CountFrom(r.Last+1, p.matches) >= r.Count
}

// span returns a range of live messages, cut to the sequences that the stream has.
func (p *Position) span(first, last, count uint64) consumerloss.Range {
	return consumerloss.Range{First: max(first, p.messages.FirstSeq()), Last: min(last, p.messages.LastSeq()), Count: count}
}

// eachLetter visits the waiting dead letters that await no ack, in no order.
func (p *Position) eachLetter(visit func(seq uint64)) {
	if deadletter.SubjectOf(p.config) == "" {
		return
	}
	for seq := range p.Unacked.Exhausted() {
		if p.Unacked.At(seq) == nil { // a backup may list a message as both
			visit(seq)
		}
	}
}
