package msgindex

import (
	"holdfast/internal/heap"
	"holdfast/node/machine/internal/msgttl"
)

// TTL returns the time to live of a live message, in the encoding of package msgttl.
func (x *Index) TTL(seq uint64) uint32 {
	b := x.locate(seq)
	return b.ttlAt(int(seq - b.first))
}

// addTTL sets the TTL of the message that was just added to b. See Append for the result.
func (x *Index) addTTL(b *block, timestamp int64, ttl uint32, queue bool) (expiry int64) {
	b.setTTL(ttl)
	if ttl == msgttl.Never {
		x.hasNever = true
		return 0
	}
	end := msgttl.End(timestamp, ttl)
	if !queue || b.ttlDue != 0 && end >= b.ttlDue {
		return 0
	}
	b.ttlDue = end
	x.ttls.Put(b)
	return end
}

// CollectTTLs scans the blocks for TTLs. If queue is set, it fills the queue, which must be empty.
func (x *Index) CollectTTLs(queue bool) {
	for _, b := range x.blocks {
		if !b.hasTTLs() {
			continue
		}
		for i := b.nextAlive(0); i >= 0 && !x.hasNever; i = b.nextAlive(i + 1) {
			x.hasNever = b.ttlAt(i) == msgttl.Never
		}
		if due := b.earliestEnd(); due != 0 && queue {
			b.ttlDue = due
			x.ttls.Put(b)
		}
	}
}

// HasTTLs reports whether a live message has a TTL that ends, even if the TTLs are not collected.
func (x *Index) HasTTLs() bool {
	for _, b := range x.blocks {
		if b.earliestEnd() != 0 {
			return true
		}
	}
	return false
}

// NextTTL returns the time at which the first TTL ends, or 0.
func (x *Index) NextTTL() int64 {
	_, due := x.nextTTL()
	return due
}

// nextTTL returns the block whose message expires first and the exact time of that, or nil.
func (x *Index) nextTTL() (*block, int64) {
	for len(x.ttls) > 0 {
		b := x.ttls[0]
		exact := b.earliestEnd()
		if exact == b.ttlDue {
			return b, exact
		}
		if b.ttlDue = exact; exact != 0 {
			x.ttls.Put(b)
		} else {
			x.ttls.Remove(b)
		}
	}
	return nil, 0
}

// ExpireTTLs calls remove for messages whose TTL ends at or before now, while the budget lasts.
// Remove must remove the message and return the cost. ExpireTTLs returns the remaining budget.
func (x *Index) ExpireTTLs(now int64, budget int, remove func(seq uint64) int) int {
	for b, due := x.nextTTL(); b != nil && due <= now && budget > 0; b, due = x.nextTTL() {
		for i := b.nextAlive(0); i >= 0 && budget > 0; i = b.nextAlive(i + 1) {
			ttl := b.ttlAt(i)
			if ttl <= msgttl.Never {
				continue
			}
			if r := b.at(i); msgttl.End(r.Time(), ttl) <= now {
				budget -= remove(b.first + uint64(i))
				if b.live == 0 {
					break
				}
			}
		}
	}
	return budget
}

// EachExpired calls f for the messages whose TTL ends at or before now and whose timestamp is above
// after, until f returns false. f must not change the index.
func (x *Index) EachExpired(now, after int64, f func(seq uint64) bool) {
	for _, b := range x.ttls {
		if b.ttlDue > now {
			continue
		}
		for i := b.nextAlive(0); i >= 0; i = b.nextAlive(i + 1) {
			ttl, r := b.ttlAt(i), b.at(i)
			if r.Time() > after && ttl > msgttl.Never && msgttl.End(r.Time(), ttl) <= now && !f(b.first+uint64(i)) {
				return
			}
		}
	}
}

// HasNever reports whether a message with the TTL msgttl.Never was stored.
func (x *Index) HasNever() bool { return x.hasNever }

// OldestExpiring returns the first live message whose TTL is not msgttl.Never. First and last are
// the stream's first and last sequence.
func (x *Index) OldestExpiring(first, last uint64) (uint64, bool) {
	for seq, ok := x.Next(max(x.expiringFrom, first)); ok; seq, ok = x.Next(seq + 1) {
		b := x.locate(seq)
		if b.ttlAt(int(seq-b.first)) != msgttl.Never {
			x.expiringFrom = seq
			return seq, true
		}
	}
	x.expiringFrom = last + 1
	return 0, false
}

// hasTTLs reports whether a message of the block may have a time to live.
func (b *block) hasTTLs() bool {
	if b.rows != nil {
		return len(b.rows.ttl) > 0
	}
	c := &b.cols[columnTTL]
	return c.base != 0 || c.width != 0
}

func (b *block) ttlAt(i int) uint32 {
	if o := b.rows; o != nil {
		if len(o.ttl) == 0 {
			return 0
		}
		return o.ttl[i]
	}
	return uint32(b.cols[columnTTL].get(b.page, b.row(i)))
}

// setTTL sets the TTL of the message that was just added.
func (b *block) setTTL(ttl uint32) {
	o := b.rows
	if len(o.ttl) == 0 {
		if cap(o.ttl) < b.count {
			o.ttl = make([]uint32, 0, MaxBlockMessages)
		}
		o.ttl = o.ttl[:b.count]
		clear(o.ttl)
	}
	o.ttl[b.count-1] = ttl
}

// earliestEnd returns the time at which the first TTL of a live message ends, or 0.
func (b *block) earliestEnd() int64 {
	earliest := int64(0)
	if !b.hasTTLs() {
		return 0
	}
	for i := b.nextAlive(0); i >= 0; i = b.nextAlive(i + 1) {
		if ttl := b.ttlAt(i); ttl > msgttl.Never {
			r := b.at(i)
			if end := msgttl.End(r.Time(), ttl); earliest == 0 || end < earliest {
				earliest = end
			}
		}
	}
	return earliest
}

// Before implements heap.Element for Index.ttls.
func (b *block) Before(other *block) bool {
	return b.ttlDue < other.ttlDue || b.ttlDue == other.ttlDue && b.first < other.first
}

// Position implements heap.Element.
func (b *block) Position() *heap.Position { return &b.ttlPosition }
