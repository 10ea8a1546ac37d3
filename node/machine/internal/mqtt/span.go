package mqtt

import (
	"cmp"
	"math"
	"slices"

	"holdfast/internal/heap"
	"holdfast/internal/mqtt/mqttlog"
)

// span is the part of a list that one queue waits for. It begins with the first message that has to wait, and ends when it is empty.
// An open span gets all that is appended to its list. No two spans of a queue have the same message.
type span struct {
	queue     *queue
	list      *list
	next, end uint64               // orders; next is that of its oldest entry
	options   mqttlog.Subscription // as they were when it began
	sub       *Subscription        // nil once it is closed, and for a group

	// These are not part of the state. A publish does not visit an open span before that has used up its credit.
	counted, seen        tally  // its entries at the last visit, and list.added then
	credit               uint64 // messages
	inQueue, inFollowers heap.Position
	inList               int
}

// openEnd is the end of an open span.
const openEnd = math.MaxUint64

func (sp *span) Before(other *span) bool  { return sp.next < other.next }
func (sp *span) Position() *heap.Position { return &sp.inQueue }

// follower orders the open spans of a list by the ends of their credits.
type follower span

func (f *follower) creditEnd() uint64           { return f.seen.messages + f.credit }
func (f *follower) Before(other *follower) bool { return f.creditEnd() < other.creditEnd() }
func (f *follower) Position() *heap.Position    { return &f.inFollowers }

func (q *queue) addSpan(sp *span) {
	l := sp.list
	sp.queue = q
	sp.seen = l.added
	sp.inList = len(l.spans)
	l.spans = append(l.spans, sp)
	if sp.end == openEnd {
		l.followers.Put((*follower)(sp))
	}
	q.spans.Put(sp)
	q.registry.chargeLists(spanMemory)
	q.touch()
}

// unseen returns what the span has got since its last visit.
func (sp *span) unseen() tally {
	if sp.end != openEnd {
		return tally{}
	}
	return sp.list.added.minus(sp.seen)
}

func (sp *span) size() tally { return sp.counted.plus(sp.unseen()) }

// visit brings the counters up to date, and gives an open span a new credit.
func (sp *span) visit(credit uint64) {
	q, unseen := sp.queue, sp.unseen()
	if unseen.messages == 0 && credit == sp.credit {
		return
	}
	sp.counted = sp.counted.plus(unseen)
	sp.seen = sp.list.added
	q.counted = q.counted.plus(unseen)
	q.credit += credit - sp.credit
	sp.credit = credit
	sp.list.followers.Put((*follower)(sp))
}

// subtract keeps the end of the credit where it is.
func (sp *span) subtract(less tally) {
	q := sp.queue
	sp.visit(sp.credit - sp.unseen().messages)
	sp.counted = sp.counted.minus(less)
	q.counted = q.counted.minus(less)
	q.registry.spanned -= less.messages
	q.touch()
}

// close keeps the span's messages, and gives it no more.
func (sp *span) close() {
	if sp.end != openEnd {
		return
	}
	sp.visit(0)
	sp.end = sp.queue.registry.nextOrder
	sp.list.followers.Remove((*follower)(sp))
	sp.queue.touch()
	if sp.sub != nil {
		sp.sub.stopFollowing()
	}
}

// advance gives up the messages below an order.
func (sp *span) advance(order uint64) {
	released := sp.list.release(sp.next, min(order, sp.end))
	sp.subtract(released)
	sp.moveTo(order)
}

// moveTo finds the oldest entry from an order on, or ends an empty span.
func (sp *span) moveTo(order uint64) {
	q, l := sp.queue, sp.list
	if sp.size().messages > 0 {
		b, at := l.first(order)
		sp.next = b.orderAt(at)
		q.spans.Put(sp)
		return
	}
	sp.close()
	q.spans.Remove(sp)
	last := len(l.spans) - 1
	l.spans[sp.inList] = l.spans[last]
	l.spans[sp.inList].inList = sp.inList
	l.spans = slices.Delete(l.spans, last, last+1)
	q.registry.chargeLists(-spanMemory)
}

// spanned returns the messages of all spans. It visits them only for an absent session.
func (q *queue) spanned() tally {
	sum := q.counted
	if q.credit > 0 {
		for _, sp := range q.spans {
			sum = sum.plus(sp.unseen())
		}
	}
	return sum
}

// revokeCredit makes the next message of each span visit the queue.
func (q *queue) revokeCredit() {
	for i := 0; q.credit > 0; i++ {
		q.spans[i].visit(0)
	}
}

// spansByAge returns the spans in an order that depends only on the state.
func (q *queue) spansByAge() []*span {
	return slices.SortedFunc(slices.Values(q.spans), func(a, b *span) int { return cmp.Compare(a.next, b.next) })
}

// hasWaiting reports whether pop has a message.
func (q *queue) hasWaiting() bool {
	if len(q.spans) > 0 {
		q.registry.all.Settle()
	}
	return q.skipGone() || len(q.spans) > 0
}

// isSpanNext reports whether a span has the oldest waiting message. It follows hasWaiting.
func (q *queue) isSpanNext() bool {
	return len(q.spans) > 0 && (len(q.waiting) == 0 || q.spans[0].next < q.waiting[0].order)
}

// pop turns the oldest entry into a delivery.
func (sp *span) pop() (d Delivery) {
	q := sp.queue
	b, i := sp.list.first(sp.next)
	at, p := Place{b.track.stream, b.seqAt(i)}, b.entries[i].published()
	if q.group != nil {
		d.published = p
	} else {
		d = sp.deliveryOf(at, p)
	}
	q.refer(&d, q.registry.hold(at))
	sp.advance(sp.next + 1)
	return d
}

// deliveryOf gives a message the terms of the session's present subscriptions, and at least the QoS of the one that has queued it.
func (sp *span) deliveryOf(at Place, p published) Delivery {
	s, r := sp.queue.session, sp.queue.registry
	if sp.sub != nil && len(s.Subscriptions) == 1 {
		return sp.sub.deliveryOf(p)
	}
	r.match(r.all.subjectAt(at))
	d := r.mergedDelivery(s, p, nil)
	if d.QoS == 0 {
		d = Delivery{origin: newOrigin(sp.options.ID, nil), Retain: p.retain && sp.options.RetainAsPublished}
	}
	d.QoS = max(d.QoS, min(p.qos, sp.options.QoS))
	return d
}

// dropFromSpans loses the oldest messages, up to a number or the next private delivery. It follows isSpanNext.
// It does not visit the messages that other queues still wait for.
func (q *queue) dropFromSpans(most uint64) {
	limit := q.registry.nextOrder
	if len(q.waiting) > 0 {
		limit = q.waiting[0].order
	}
	// No two messages have the same order, so this bound fits. The step then doubles up to its first failure, and halves from there.
	bound := min(q.spans[0].next+most, limit)
	dropped := q.countBelow(bound, 0)
	for step, grows := most, true; dropped < most && bound < limit && step > 0; {
		further := min(bound+step, limit)
		if messages := q.countBelow(further, 0); messages <= most {
			bound, dropped = further, messages
		} else {
			grows = false
		}
		if grows {
			step *= 2
		} else {
			step /= 2
		}
	}
	q.advanceSpans(bound)
	q.countLosses(mqttlog.FullQueue, dropped)
}

// countBelow counts the messages below an order, in the part of the heap that has its root at an index.
func (q *queue) countBelow(order uint64, root int) uint64 {
	if root >= len(q.spans) || q.spans[root].next >= order {
		return 0
	}
	sp := q.spans[root]
	return sp.list.count(sp.next, min(order, sp.end)) + q.countBelow(order, 2*root+1) + q.countBelow(order, 2*root+2)
}

func (q *queue) advanceSpans(order uint64) {
	for len(q.spans) > 0 && q.spans[0].next < order {
		q.spans[0].advance(order)
	}
}

// Waiting returns the number of the session's own messages that wait behind its window. For a connected session, its time
// does not grow with that number. While the session has a replay, it is only an upper bound.
func (s *Session) Waiting() uint64 {
	waiting := s.spanned().messages + s.replayLeft
	if len(s.waiting) == 0 {
		return waiting
	}
	waiting += s.count
	for _, others := range [...][]Delivery{s.window, s.parked} {
		for i := range others {
			if others[i].HasMessage() {
				waiting--
			}
		}
	}
	return waiting
}
