package broker

import (
	"fmt"
	"testing"

	"holdfast/internal/mqtt/packet"
)

// retainMany retains messages on state/NUMBER/REST, where REST is the number modulo 100.
func (r *rig) retainMany(topics int, qos byte) {
	publisher := r.connect("retainer", nil)
	for i := range topics {
		publisher.pass(withRetain(publishPacket(fmt.Sprintf("state/%d/%d", i, i%100), "x", qos, nil)))
	}
	r.settle()
}

func TestTheSearchForRetainedMessagesTakesTurns(t *testing.T) {
	const topics = 1000
	r := newRig(t)
	r.retainMany(topics, 1)
	var filters []string
	for i := range 100 {
		filters = append(filters, fmt.Sprint("state/+/", i))
	}
	c := r.connect("dashboard", nil)
	c.pass(subscribePacket(0, filters...))
	r.broker.Pump()
	expect(t, "the first turn has served a few filters", 1 < len(c.received) && len(c.received) < topics/10, true)
	r.settle()
	expect(t, "the first packet", c.received[0].Type, packet.SubAck)
	expect(t, "the retained messages", len(c.received)-1, topics)
}
