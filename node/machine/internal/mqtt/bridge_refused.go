package mqtt

import (
	"cmp"
	"slices"

	"holdfast/internal/feature"
	"holdfast/internal/mqtt/mqttlog"
)

// This file keeps the messages that the far side refuses from harming the others. They are the dead letters, and the messages of
// the held topics. They hold up no other message, and a full queue loses them first.

func (b *Bridge) hold(subject string, how mqttlog.Refusal) {
	if b.Held == nil {
		b.Held = map[string]mqttlog.Refusal{}
	}
	b.Held[subject] = how
	b.sifted = 0
}

// IsBlockedByRefusals reports whether the window of a bridge has reached MaxBridgeWindow.
func (s *Session) IsBlockedByRefusals() bool {
	most := s.registry.MaxBridgeWindow()
	if len(s.window) < most {
		return false
	}
	// A gap among the newest numbers shows that the far side still takes other messages.
	hasGap := s.window[len(s.window)-most].Number+uint64(most) <= s.lastNumber
	return !hasGap || s.registry.all.Level() < feature.ReconciledBridges
}

func (s *Session) isHeld(at Place) bool {
	_, isHeld := s.Bridge.Held[s.registry.publishedSubject(at)]
	return isHeld
}

// dropRefused loses the oldest refused messages until the queues are down to a goal. It spares a bridge whose backlog is below
// that of the next loser, so a forgotten session pushes no dead letter out.
func (r *Registry) dropRefused(ofLoser, goal uint64, of func(space) uint64) (hasDropped bool) {
	if r.all.Level() < feature.ReconciledBridges {
		return false
	}
	isOver := func() bool { return of(r.used()) > goal }
	frees := func(at Place) bool { return at.Stream == r.QueueStream || of(space{memory: 1}) > 0 }
	for _, s := range r.bridges {
		if of(s.backlog()) <= reduced(ofLoser) {
			continue
		}
		before := s.Messages()
		s.dropDeliveries(func(d *Delivery) bool {
			return isOver() && frees(d.Place()) && (d.Refusal() != 0 || s.isHeld(d.Place()))
		})
		if len(s.Bridge.Held) > 0 {
			s.Bridge.sifted = s.dropEntries(s.Bridge.sifted, isOver, func(at Place) bool { return frees(at) && s.isHeld(at) })
			s.touch()
		}
		if dropped := before - s.Messages(); dropped > 0 {
			s.countLosses(mqttlog.FullQueue, dropped)
			hasDropped = true
		}
	}
	return hasDropped
}

// discardRefused is the operator's decision, and so counts no loss.
func (s *Session) discardRefused() {
	r, b := s.registry, s.Bridge
	isGivenUp := func(at Place) bool { return s.isHeld(at) || !s.sendsOut(r.publishedSubject(at)) }
	s.discardLetters(s.lastNumber)
	s.dropDeliveries(func(d *Delivery) bool { return isGivenUp(d.Place()) })
	for _, sp := range s.spansByAge() {
		if len(sp.list.spans) > 1 {
			sp.unshare()
		}
	}
	s.dropEntries(0, func() bool { return true }, isGivenUp)
	for subject := range b.Held {
		b.giveUp(r.RetainedOf(subject))
	}
	b.Held = nil
	b.Former = nil
}

// dropDeliveries removes some of the deliveries that have their message, the oldest first.
func (s *Session) dropDeliveries(isDropped func(*Delivery) bool) {
	sift := func(list []Delivery) (kept []Delivery) {
		for i := range list {
			if d := &list[i]; d.HasMessage() && isDropped(d) {
				s.letGo(d)
			} else {
				kept = append(kept, *d)
			}
		}
		return kept
	}
	before := len(s.window)
	s.window = sift(s.window)
	s.waiting = sift(s.waiting)
	if s.Connected {
		s.registry.inWindows -= uint64(before - len(s.window))
	}
}

// dropEntries removes some messages of the spans from an order on, and returns the order that it has reached. A span cannot have
// a hole, so an entry stays if another queue waits for it too. Its loss would free nothing anyway.
func (q *queue) dropEntries(order uint64, goesOn func() bool, isDropped func(Place) bool) uint64 {
	q.revokeCredit()
	for goesOn() {
		sp, b, i := q.firstEntry(order)
		if sp == nil {
			break
		}
		order = b.orderAt(i) + 1
		readers := b.common
		if b.readers != nil {
			readers += b.readers[i]
		}
		if readers == 1 && isDropped(Place{b.track.stream, b.seqAt(i)}) {
			released := sp.list.release(order-1, order)
			sp.subtract(released)
			sp.moveTo(sp.next)
		}
	}
	return order
}

// firstEntry returns the queue's first entry with at least that order, or nil for the span.
func (q *queue) firstEntry(order uint64) (found *span, in *block, at int) {
	for _, sp := range q.spans {
		b, i := sp.list.first(max(order, sp.next))
		if b != nil && b.orderAt(i) < sp.end && (found == nil || b.orderAt(i) < in.orderAt(at)) {
			found, in, at = sp, b, i
		}
	}
	return found, in, at
}

// unshare replaces a span by a closed one, whose list is a copy of its entries.
func (sp *span) unshare() {
	q, r := sp.queue, sp.queue.registry
	sp.close()
	var blocks []*block
	sp.list.eachPart(sp.next, sp.end, func(b *block, _, _ int) { blocks = append(blocks, b) })
	// The order of the tracks is no part of the state, and must not decide the new IDs.
	slices.SortFunc(blocks, func(a, b *block) int { return cmp.Compare(a.serial, b.serial) })
	own := &span{next: sp.next, end: sp.end, options: sp.options, counted: sp.counted}
	own.list = &list{registry: r, id: r.takeID(), pattern: sp.list.pattern}
	for _, b := range blocks {
		copied := own.list.trackOf(b.track.stream).addBlock(r.takeID(), b.order, b.seq)
		copied.common = 1
		for _, e := range b.entries[b.search(sp.next):b.search(sp.end)] {
			copied.add(e)
			b.track.of.counts.add(b.seq+uint64(e.seq), 1)
		}
	}
	sp.advance(openEnd)
	q.addSpan(own)
	q.counted = q.counted.plus(own.counted)
	r.spanned += own.counted.messages
}
