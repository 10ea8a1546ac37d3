package consume

import (
	"math"
	"time"

	"holdfast/internal/heap"
)

// deadlines is a heap of the consumers that have timed work, the earliest first. A consumer is in it
// at most once. A deadline may be too early, but never too late: when it comes, the consumer checks
// which work is really due.
type deadlines = heap.Heap[*consumer]

// Before orders consumers by deadline.
func (c *consumer) Before(other *consumer) bool { return c.deadline < other.deadline }

// Position returns the consumer's place in the heap.
func (c *consumer) Position() *heap.Position { return &c.heapPosition }

// wakeAt makes sure that the consumer runs at the given time or before. 0 asks for nothing. A negative
// time comes from an overflow and counts as never; otherwise the consumer would always be due, and
// runDeadlines would not end.
func (c *consumer) wakeAt(at int64) {
	if at < 0 {
		at = math.MaxInt64
	}
	if at != 0 && !c.gone && (!c.heapPosition.InHeap() || at < c.deadline) {
		c.deadline = at
		c.set.deadlines.Put(c)
	}
}

// due reports whether the consumer's deadline has come.
func (c *consumer) due(now int64) bool { return c.heapPosition.InHeap() && c.deadline <= now }

// forgetDeadline takes the consumer out of the heap.
func (c *consumer) forgetDeadline() { c.set.deadlines.Remove(c) }

// HasDeadline reports whether a consumer has a deadline at or before that time.
func (cs *Set) HasDeadline(by int64) bool {
	return len(cs.deadlines) > 0 && cs.deadlines[0].deadline <= by
}

// wakeGrid is the step, in nanoseconds, in which a node wakes for deadlines between two ticks. It bounds
// the number of turns that many deadlines cause.
const wakeGrid = int64(time.Millisecond)

// Wake returns the time at which Flush has a deadline to meet, or 0. A deadline that was already past at
// the last run waits for the next tick, so that it cannot keep the node busy.
func (cs *Set) Wake() int64 {
	if len(cs.deadlines) == 0 || cs.deadlines[0].deadline <= cs.ticked {
		return 0
	}
	return later(cs.deadlines[0].deadline, wakeGrid-1) / wakeGrid * wakeGrid
}

// nextBeat returns when a heartbeat follows the one that was due at a time. It keeps the rhythm, unless
// the node has missed a whole interval.
func nextBeat(due, interval, now int64) int64 {
	interval = max(interval, minHeartbeat)
	if next := later(due, interval); next > now {
		return next
	}
	return later(now, interval)
}

// minHeartbeat is the shortest time between two heartbeats, whatever a client asks for.
const minHeartbeat = int64(20 * time.Millisecond)

// runDeadlines runs the consumers whose deadline has come. A cursor may have to count its messages for a heartbeat,
// so a local Set leaves the rest to the next tick after DeliverSlice.
func (cs *Set) runDeadlines(now int64) {
	for len(cs.deadlines) > 0 && cs.deadlines[0].deadline <= now {
		c := cs.deadlines.Pop()
		c.retryUnheard(now)
		c.runDue(now)
		if cs.local != nil && cs.Node.Now()-now > DeliverSlice {
			return
		}
	}
}
