// Package inflight tracks the unacknowledged deliveries of one consumer.
//
// A Tracker owns the deliveries, their redelivery timers, and the messages that were given up at
// MaxDeliver. The caller decides when a delivery is due. It must not modify a *Delivery, and must
// not keep one beyond the next call that adds or removes a delivery.
package inflight

import (
	"iter"
	"maps"
	"math"

	"holdfast/node/machine/internal/ram"
	"holdfast/node/machine/internal/timers"
)

// Tracker is the set of unacknowledged deliveries. The zero value is empty and has no MaxDeliver.
type Tracker struct {
	list
	maxDeliver  int
	redelivered int    // deliveries with a Count above 1
	nextOrder   uint64 // for Delivery.Order
	// due has the timers of messages that may be delivered again. final has those of messages
	// that reached MaxDeliver, and are given up when they are due.
	due, final    timers.Queue
	exhausted     map[uint64]uint32 // number of deliveries, by the sequence of a given-up message
	peakExhausted int               // see ram.Shrunk
}

// SetMaxDeliver sets the delivery limit; at or below 0 there is none. If the limit changes while
// deliveries exist, the caller must call Rearm, Retime or AllDueAt.
func (t *Tracker) SetMaxDeliver(limit int) { t.maxDeliver = limit }

// Len returns the number of unacknowledged deliveries.
func (t *Tracker) Len() int { return t.list.count }

// Cap returns the number of deliveries for which memory is allocated.
func (t *Tracker) Cap() int { return cap(t.list.items) }

// Redelivered returns the number of unacknowledged messages that were delivered more than once.
func (t *Tracker) Redelivered() int { return t.redelivered }

// Add adds a delivery of a message that has none. It is due at d.Due.
func (t *Tracker) Add(d Delivery) {
	if d.Count > 1 {
		t.redelivered++
	}
	t.Arm(&d, d.Due)
	if d.Seq > t.Last() {
		t.list.append(d)
	} else {
		t.list.insert(d)
	}
}

// Remove removes a delivery.
func (t *Tracker) Remove(d *Delivery) {
	if d.Count > 1 {
		t.redelivered--
	}
	t.list.remove(d)
	t.trimTimers()
}

// Redeliver counts one more delivery of d, which NextDue just returned. The caller must Arm it.
func (t *Tracker) Redeliver(d *Delivery) {
	t.due.Pop()
	if d.Count < math.MaxUint32 { // a message that is always rejected at once gets there in weeks
		d.Count++
	}
	if d.Count == 2 {
		t.redelivered++
	}
}

// Return undoes the last delivery of d, which reached no client, and makes the message due now.
func (t *Tracker) Return(d *Delivery, now int64) {
	if d.Count--; d.Count == 1 {
		t.redelivered--
	}
	t.Arm(d, now)
}

// Arm sets when a delivery is due. At or below 0 means never.
func (t *Tracker) Arm(d *Delivery, due int64) {
	d.Due, d.Order = max(due, 0), t.nextOrder
	t.nextOrder++
	if due > 0 {
		t.trimTimers()
		t.pushTimer(d)
	}
}

// AllDueAt makes all deliveries due at one time, in stream order.
func (t *Tracker) AllDueAt(due int64) {
	t.Each(func(d *Delivery) {
		d.Due, d.Order = due, t.nextOrder
		t.nextOrder++
	})
	t.Rearm()
}

// Retime gives each delivery the time that due returns for it.
func (t *Tracker) Retime(due func(d *Delivery) int64) {
	t.Each(func(d *Delivery) { d.Due = due(d) })
	t.Rearm()
}

// Rearm rebuilds the timers from the deliveries.
func (t *Tracker) Rearm() {
	t.due, t.final = timers.Queue{}, timers.Queue{}
	t.Each(func(d *Delivery) {
		if d.Due != 0 {
			t.pushTimer(d)
		}
	})
}

func (t *Tracker) pushTimer(d *Delivery) {
	queue := &t.due
	if t.maxDeliver > 0 && int(d.Count) >= t.maxDeliver {
		queue = &t.final
	}
	queue.Push(timers.Timer{Due: d.Due, Order: d.Order, Seq: d.Seq})
}

// trimTimers keeps stale timers from far outnumbering the current ones.
func (t *Tracker) trimTimers() {
	for _, queue := range [2]*timers.Queue{&t.due, &t.final} {
		if queue.Len() > 2*t.list.count+64 {
			queue.Compact(func(timer timers.Timer) bool { return t.deliveryOf(timer) != nil })
		}
	}
}

// deliveryOf returns the delivery of a timer, or nil if the timer is stale.
func (t *Tracker) deliveryOf(timer timers.Timer) *Delivery {
	if d := t.At(timer.Seq); d != nil && d.Order == timer.Order {
		return d
	}
	return nil
}

// NextDue returns the delivery that is due first among those that may be delivered again, or nil.
func (t *Tracker) NextDue() *Delivery { return t.earliest(&t.due) }

// NextFinal returns the delivery that is due first among those that reached MaxDeliver, or nil.
func (t *Tracker) NextFinal() *Delivery { return t.earliest(&t.final) }

func (t *Tracker) earliest(queue *timers.Queue) *Delivery {
	for ; queue.Len() > 0; queue.Pop() {
		if d := t.deliveryOf(queue.First()); d != nil {
			return d
		}
	}
	return nil
}

// CountDue counts the redeliveries that are due at now. It looks at no more than limit timers.
func (t *Tracker) CountDue(now int64, limit int) (count int) {
	if d := t.NextDue(); d == nil || d.Due > now {
		return 0
	}
	t.due.EachDue(now, limit, func(timer timers.Timer) bool {
		if t.deliveryOf(timer) != nil {
			count++
		}
		return true
	})
	return count
}

// EachDue visits the sequences of the redeliveries that are due at now, in order, until visit returns false.
func (t *Tracker) EachDue(now int64, visit func(seq uint64) bool) {
	t.due.EachDueInOrder(now, func(timer timers.Timer) bool { return t.deliveryOf(timer) == nil || visit(timer.Seq) })
}

// Exhaust records that a message was given up after count deliveries.
func (t *Tracker) Exhaust(seq uint64, count uint32) { ram.SetIn(&t.exhausted, seq, count) }

// IsExhausted reports whether a message was given up.
func (t *Tracker) IsExhausted(seq uint64) bool {
	_, ok := t.exhausted[seq]
	return ok
}

// ExhaustedCount returns the number of deliveries of a given-up message.
func (t *Tracker) ExhaustedCount(seq uint64) uint32 { return t.exhausted[seq] }

// ForgetExhausted forgets that a message was given up, and reports whether it was.
func (t *Tracker) ForgetExhausted(seq uint64) bool {
	ok := t.IsExhausted(seq)
	if ok {
		delete(t.exhausted, seq)
	}
	return ok
}

// Exhausted yields the sequence and delivery count of each given-up message, in no order.
func (t *Tracker) Exhausted() iter.Seq2[uint64, uint32] { return maps.All(t.exhausted) }

// ExhaustedLen returns the number of given-up messages.
func (t *Tracker) ExhaustedLen() int { return len(t.exhausted) }

// Reset forgets all deliveries and given-up messages.
func (t *Tracker) Reset() {
	t.Release()
	t.redelivered = 0
}

// Release frees the memory of a deleted consumer's tracker.
func (t *Tracker) Release() {
	t.list, t.due, t.final, t.exhausted = list{}, timers.Queue{}, timers.Queue{}, nil
}

// Shrink frees memory that the tracker no longer needs.
func (t *Tracker) Shrink() { t.exhausted = ram.Shrunk(t.exhausted, &t.peakExhausted) }

// Memory returns the estimated RAM in bytes.
func (t *Tracker) Memory() int64 {
	return int64(t.Cap()*ram.DeliveryBytes+t.peakExhausted*ram.ExhaustedBytes) + t.due.Memory() + t.final.Memory()
}
