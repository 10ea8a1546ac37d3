package broker

import (
	"iter"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/packet"
)

// MQTT lets a broker send a message that matches several subscriptions once with all their identifiers, or once for each.
// Mosquitto does the second. Node-RED depends on that, because it compares the list of identifiers with a single number.
//
// The rule: a client with MQTT 5 gets one copy for each identifier, with the highest QoS of the subscriptions that have it.
// The subscriptions without an identifier share one copy.
//
// The host splits the messages that it queues itself. The machine splits those of a session's window.

// splits reports whether a connection gets a copy for each identifier.
func (c *conn) splits() bool { return c.version == packet.V5 && c.line == nil }

// eachCopy yields the terms of each PUBLISH that a connection gets for one message. The copies may be nil.
func (c *conn) eachCopy(merged mqttlog.Terms, copies mqttlog.Copies) iter.Seq[mqttlog.Terms] {
	return func(yield func(mqttlog.Terms) bool) {
		if copies == nil || !c.splits() {
			yield(merged)
			return
		}
		for _, one := range copies {
			if !yield(one.Terms()) {
				return
			}
		}
	}
}

// hasFurtherCopy reports whether the delivery with that number is followed by another copy of its message.
func (c *conn) hasFurtherCopy(number uint64) bool {
	if !c.splits() {
		return false
	}
	window := c.session.Window(number - 1)
	return len(window) > 1 && window[0].Place() == window[1].Place() && window[0].Group() == "" && window[1].Group() == ""
}
