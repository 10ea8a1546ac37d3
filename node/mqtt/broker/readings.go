package broker

import (
	"slices"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/packet"
	"holdfast/node/mqtt/broker/device"
)

// A reading is a message with QoS 0 that a bridge brings in, and that nobody stores.
//
// The rule: a subscriber at any member gets a bridge's messages of one QoS in their order.
//
// So only a sole member sends a reading live, without the log. The reading waits in the pipeline for the earlier messages.
// In a larger cluster, NATS would take it to the followers, and a later message could overtake it by the log. A flush of the
// routes between the two would make the bridge wait for a frozen member.

// addPublisher follows a bridge's new connection.
func (h *host) addPublisher(c *conn) {
	h.publishers = slices.DeleteFunc(h.publishers, func(other *conn) bool { return other.state == closed })
	h.publishers = append(h.publishers, c)
}

// goesLive reports whether the message of a bridge needs no commit. A busy pipeline is no reason for one: each logged reading
// would keep the pipeline busy for the next.
func (h *host) goesLive(p *packet.Packet, subject string, flags mqttlog.Flags) bool {
	// A flag stands for a record in the log, such as mqttlog.Crossed for a message that the far side may have retained.
	if p.QoS > 0 || p.Retain || flags != 0 || !h.Bridges.IsAlone() {
		return false
	}
	isShared, _ := h.registry().Receivers(subject, 0, 0) // no other queue takes QoS 0 without a flag
	return !isShared && h.account.Match([]byte(subject)) == nil
}

// publishForBridge implements bridging.Publisher.Publish.
func (h *host) publishForBridge(c *conn, p *packet.Packet, m *device.Message, flags mqttlog.Flags) (isTaken bool) {
	flags |= h.qos0Flag(m.Subject)
	r := request{response: packet.PubAck, publish: publishRequest{message: m}}
	if h.goesLive(p, m.Subject, flags) {
		if h.awaitsPredecessor(c) {
			return false
		}
		r.done = true
		r.publish.message = &device.Message{Subject: m.Subject, Header: m.Header, Payload: m.Payload}
	} else {
		h.logPublish(c, p, h.withSenderToken(c, m), flags)
	}
	h.publishes++
	h.push(c, r)
	return true
}

// awaitsPredecessor reports whether an earlier connection of a bridge still has messages in flight.
func (h *host) awaitsPredecessor(c *conn) bool {
	return slices.ContainsFunc(h.publishers, func(other *conn) bool {
		return other.clientID == c.clientID && other.id.Number < c.id.Number && !other.pipeline.empty()
	})
}
