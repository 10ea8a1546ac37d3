package mqtt

import "slices"

// This file makes the copies of a message count as one message, for the limit of a queue and for its losses. The message counts
// until its last copy leaves. Only Delivery.isCopy is part of the state, and a restore builds the rest from it.

// copyIndex has the deliveries of a queue that have isCopy and their message.
type copyIndex struct {
	slots   map[*message][]int32 // their order differs between members
	surplus tally                // all copies but one of each message
}

func (x *copyIndex) add(m *message, slot int32) {
	if x.slots == nil {
		x.slots = map[*message][]int32{}
	}
	if len(x.slots[m]) > 0 {
		x.surplus = x.surplus.plus(tally{1, uint64(m.bytes)})
	}
	x.slots[m] = append(x.slots[m], slot)
}

func (x *copyIndex) remove(m *message, slot int32) {
	switch slots := x.slots[m]; {
	case len(slots) > 1:
		x.slots[m] = slices.DeleteFunc(slots, func(other int32) bool { return other == slot })
		x.surplus = x.surplus.minus(tally{1, uint64(m.bytes)})
	case len(x.slots) > 1:
		delete(x.slots, m)
	default:
		x.slots = nil // an empty map keeps its memory
	}
}

// subtractGone ends the delivery of a message that is gone, together with the other copies. It returns the index in the window
// of the delivery that stands for the loss, or -1 if one is outside the window. That is the last copy, because a client that
// lacks any copy lacks that one.
func (q *queue) subtractGone(m *message, slot int32) (at int) {
	if !slices.Contains(q.copies.slots[m], slot) {
		q.subtract(m)
		return q.findInWindow(m, slot)
	}
	var places []int
	for _, slot := range slices.Clone(q.copies.slots[m]) {
		q.subtract(m)
		q.copies.remove(m, slot)
		m.holders[slot] = nil
		places = append(places, q.findInWindow(m, slot))
	}
	if slices.Contains(places, -1) {
		return -1
	}
	return slices.Max(places)
}
