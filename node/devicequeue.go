package node

import (
	"slices"

	"holdfast/node/mqtt/broker/device"
)

// deviceQueue has the inputs of devices that wait for a later turn.
//
// The end of a connection is expensive, and a failed switch ends thousands at once. So the inputs of the remaining devices
// overtake the ends. A CONNECT does not, because it may need the memory or the client ID of an ended connection. Only a
// device that has connected can end, so the ends cannot pile up beyond the size of the fleet.
type deviceQueue struct{ inputs, ends []deviceInput }

func (q *deviceQueue) isEmpty() bool { return len(q.inputs)+len(q.ends) == 0 }

// pass adds inputs, and gives the waiting ones to take until that returns false. It keeps no reference to arrived.
func (q *deviceQueue) pass(arrived []deviceInput, take func(*deviceInput) (hasTime bool)) {
	inputs := arrived
	if len(q.inputs) > 0 {
		q.inputs = append(q.inputs, arrived...)
		inputs = q.inputs
	}
	hasTime := true
	takeEnd := func() {
		hasTime = take(&q.ends[0])
		q.ends = q.ends[1:]
	}
	for range min(len(q.ends), leastEnds) { // so a saturated node makes progress too
		takeEnd()
	}
	next := 0
	for hasTime && next < len(inputs) {
		switch in := &inputs[next]; {
		case in.Kind == device.Ended:
			q.ends = append(q.ends, *in)
			next++
		case len(q.ends) > 0 && in.IsConnect():
			takeEnd()
		default:
			hasTime = take(in)
			next++
		}
	}
	for hasTime && len(q.ends) > 0 {
		takeEnd()
	}
	switch {
	case next == len(inputs):
		q.inputs = nil
	case len(q.inputs) > 0:
		q.inputs = slices.Delete(q.inputs, 0, next)
	default:
		q.inputs = slices.Clone(inputs[next:])
	}
	if len(q.ends) == 0 {
		q.ends = nil
	}
}

// leastEnds is how many waiting ends each turn takes first.
const leastEnds = 32
