// Package timers is a queue of timers with lazy deletion, for redeliveries and schedules.
//
// The owner of a Queue never cancels a timer. It recognizes a stale timer by its own state. It must
// pop a stale timer that reaches the front, and call Compact when many timers are stale.
package timers

import (
	"holdfast/internal/heap"
	"holdfast/node/machine/internal/ram"
)

// Timer says when the message with sequence Seq is due.
type Timer struct {
	Due   int64  // timestamp
	Order uint64 // orders timers with the same Due
	Seq   uint64
}

// Before implements heap.Element.
func (t Timer) Before(other Timer) bool {
	return t.Due < other.Due || t.Due == other.Due && t.Order < other.Order
}

// Position implements heap.Element.
func (Timer) Position() *heap.Position { return nil }

// Queue orders timers by Due and then by Order. The zero value is empty.
type Queue struct {
	items heap.Heap[Timer]
}

// Len returns the number of timers, including stale ones.
func (q *Queue) Len() int { return len(q.items) }

// Push adds a timer. It moves no other timer in the common case that the new one is due last.
func (q *Queue) Push(t Timer) { q.items.Put(t) }

// First returns the earliest timer. The queue must not be empty.
func (q *Queue) First() Timer { return q.items[0] }

// Pop removes the earliest timer.
func (q *Queue) Pop() { q.items.Pop() }

// Compact removes the timers that are not current.
func (q *Queue) Compact(current func(Timer) bool) {
	kept := q.items[:0]
	if cap(kept) > ram.MaxIdleElements {
		kept = nil
	}
	for _, t := range q.items {
		if current(t) {
			kept = append(kept, t)
		}
	}
	q.items = kept
	q.items.Init()
}

// EachDue calls visit for the timers that are due at or before now, in no particular order, until
// visit returns false. It looks only at the first limit positions of the heap.
func (q *Queue) EachDue(now int64, limit int, visit func(Timer) bool) {
	q.eachDue(0, now, limit, visit)
}

func (q *Queue) eachDue(i int, now int64, limit int, visit func(Timer) bool) bool {
	if i >= len(q.items) || i >= limit || q.items[i].Due > now {
		return true
	}
	return visit(q.items[i]) && q.eachDue(2*i+1, now, limit, visit) && q.eachDue(2*i+2, now, limit, visit)
}

// EachDueInOrder calls visit for the timers that are due at or before now, the earliest first, until visit
// returns false. Its cost grows with the number of visited timers.
func (q *Queue) EachDueInOrder(now int64, visit func(Timer) bool) {
	var candidates heap.Heap[Timer] // Seq is the index in items
	consider := func(i uint64) {
		if i < uint64(len(q.items)) && q.items[i].Due <= now {
			candidates.Put(Timer{Due: q.items[i].Due, Order: q.items[i].Order, Seq: i})
		}
	}
	for consider(0); len(candidates) > 0; {
		i := candidates.Pop().Seq
		if !visit(q.items[i]) {
			return
		}
		consider(2*i + 1)
		consider(2*i + 2)
	}
}

// Memory returns the queue's RAM in bytes.
func (q *Queue) Memory() int64 { return int64(cap(q.items) * ram.TimerBytes) }
