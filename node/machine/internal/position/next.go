package position

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/inflight"
)

// Stalled reports whether MaxAckPending forbids new deliveries.
func (p *Position) Stalled() bool {
	limit := p.config.MaxAckPending
	return limit > 0 && p.config.AckPolicy != server.AckNone && p.Unacked.Len() >= limit
}

// Deliverable returns how many new messages MaxAckPending lets the consumer deliver now. With keys, a result
// above 1 is an upper bound.
func (p *Position) Deliverable() uint64 { return p.deliverable(p.Unacked.Len()) }

// deliverable is Deliverable if that many places are taken.
func (p *Position) deliverable(taken int) uint64 {
	count := p.Waiting()
	if p.keys != nil {
		count = p.mostByKey()
	}
	if limit := p.config.MaxAckPending; limit > 0 && p.config.AckPolicy != server.AckNone {
		return min(count, uint64(max(limit-taken, 0)))
	}
	return count
}

// NextNew finds the next message to deliver for the first time.
func (p *Position) NextNew() (seq uint64, found bool) {
	if p.keys == nil {
		return p.nextAhead()
	}
	seq, found, _ = p.nextByKey()
	return seq, found
}

// nextAhead finds the first of the skips, or else the first wanted message from the cursor on.
func (p *Position) nextAhead() (uint64, bool) {
	if p.ahead() == 0 {
		return 0, false
	}
	if len(p.skips) > 0 {
		return p.skips[0], true
	}
	from := p.cursor
	if p.peekCursor == from {
		from = max(from, p.peekSeq)
	}
	seq, ok := p.search(from)
	if ok && len(p.filters) > 0 {
		p.peekCursor, p.peekSeq = p.cursor, seq
	}
	return seq, ok
}

// search finds the first message from a sequence on that the filters match.
func (p *Position) search(from uint64) (uint64, bool) {
	if len(p.filters) == 0 {
		return p.messages.Index().Next(from)
	}
	if id, ok := p.messages.Subjects().Literal(p.filters[0]); ok && len(p.filters) == 1 {
		return p.messages.NextOf(from, id)
	}
	return p.messages.Index().NextIn(from, p.matches)
}

// EachNew visits the sequences of the Deliverable messages in order, until visit returns false.
func (p *Position) EachNew(visit func(seq uint64) bool) {
	switch left := p.Deliverable(); {
	case p.keys == nil:
		p.eachAhead(left, visit)
	case left > 0:
		p.eachByKey(func(seq uint64) bool { left--; return visit(seq) && left > 0 })
	}
}

// FollowsStream reports whether the new messages are the wanted ones from the cursor on, in the stream's order.
func (p *Position) FollowsStream() bool { return p.keys == nil && len(p.skips) == 0 }

// Ahead describes the first deliveries and acks that are in the log, and not applied yet.
type Ahead struct {
	StreamSeq, ConsumerSeq uint64 // of the last delivery
	Freed                  int    // places below MaxAckPending that the acks free, including places of those deliveries
}

// EachNewAfter is EachNew behind the commands that are ahead, if the position FollowsStream. passed is the number of
// their deliveries.
func (p *Position) EachNewAfter(ahead Ahead, passed uint64, visit func(seq uint64) bool) {
	last := ahead.StreamSeq
	for deliverable := p.deliverable(p.Unacked.Len() - ahead.Freed); passed < deliverable; passed++ {
		var found bool
		if passed == 0 {
			last, found = p.nextAhead()
		} else {
			last, found = p.search(last + 1)
		}
		if !found || !visit(last) {
			return
		}
	}
}

// eachAhead visits at most left messages from nextAhead on, until visit returns false.
func (p *Position) eachAhead(left uint64, visit func(seq uint64) bool) {
	for _, seq := range p.skips {
		if seq&skipGone != 0 {
			continue
		}
		if left == 0 || !visit(seq) {
			return
		}
		left--
	}
	for seq := p.cursor; left > 0; left-- {
		var ok bool
		if seq, ok = p.search(seq); !ok || !visit(seq) {
			return
		}
		seq++
	}
}

// LastSeen returns the stream sequence before the consumer's next message. If MaxAckPending stalls the
// consumer, or if it has keys, it returns LastGiven.
func (p *Position) LastSeen() uint64 {
	if p.Stalled() || p.keys != nil {
		return p.lastGiven
	}
	if next, ok := p.NextNew(); ok {
		return next - 1
	}
	return max(p.messages.LastSeq(), p.cursor-1)
}

// PassAll moves past the stream's last message, after NextNew has found none. It reports whether the
// position changed.
func (p *Position) PassAll() bool {
	behind := p.cursor <= p.messages.LastSeq() && !p.Searching()
	if behind {
		p.cursor = p.messages.LastSeq() + 1
	}
	return behind
}

// DeliverNew records the first delivery of the message that NextNew found. It returns the consumer
// sequence of the delivery.
func (p *Position) DeliverNew(seq uint64, now int64) uint64 {
	if len(p.skips) > 0 {
		p.dropSkip(0)
	} else {
		p.cursor = max(p.cursor, seq+1)
	}
	p.count--
	if p.keys == nil {
		p.lastGiven = seq
	} else {
		p.lastGiven = max(p.lastGiven, seq)
		p.hold(seq)
	}
	if p.config.AckPolicy == server.AckNone {
		p.floorConsumer, p.floorStream = p.nextSeq, seq
	} else {
		p.Unacked.Add(inflight.Delivery{Seq: seq, ConsumerSeq: p.nextSeq, Count: 1, Due: p.dueAfter(1, now)})
	}
	return p.delivered(now)
}

// Redeliver is DeliverNew for the delivery that Unacked.NextDue just returned.
func (p *Position) Redeliver(d *inflight.Delivery, now int64) uint64 {
	p.Unacked.Redeliver(d)
	p.Unacked.Arm(d, p.dueAfter(d.Count, now))
	return p.delivered(now)
}

// NumberNotices records so many deliveries without a message, for a consumer without acks. It returns the consumer
// sequence of the first.
func (p *Position) NumberNotices(count uint64, now int64) (first uint64) {
	first = p.nextSeq
	p.nextSeq += count
	p.floorConsumer, p.lastDelivery = p.nextSeq-1, now
	return first
}

func (p *Position) delivered(now int64) (consumerSeq uint64) {
	p.lastDelivery = now
	p.nextSeq++
	return p.nextSeq - 1
}
