package broker

import (
	"slices"

	"holdfast/internal/feature"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/mqtt/packet"
	"holdfast/node/internal/serving/broker/device"
	"holdfast/node/machine"
)

// A reading is a message with QoS 0 that a bridge brings in, and that nobody stores. It goes out live, as a device's does.
//
// The rule: a reading writes nothing, a subscriber gets it at most once, and the values of its topic never go backwards.
//
// The bridge's other messages travel by the log, and either way can be the faster one. So a reading waits in the pipeline for the
// earlier ones. Its natsmap.Order has the index of the last entry with a bridge's message, and the other hosts restore the order:
//
//	it has overtaken that entry                    it waits until this member has applied the entry; see order.go
//	a later entry on its topic has overtaken it    it is dropped, as QoS 0 may be

// readings is the state of one member for that.
type readings struct {
	follows    uint64                 // no later entry that this member has applied has the message of a bridge
	loggedAt   recent[string, uint64] // the index of the last such entry, by subject
	publishers []*conn                // of the bridges, oldest first; some may have closed
}

// addPublisher follows a bridge's new connection.
func (h *host) addPublisher(c *conn) {
	r := &h.readings
	r.follows = h.Machine.Applied() // a member that has caught up by a snapshot has not seen all entries
	r.publishers = slices.DeleteFunc(r.publishers, func(other *conn) bool { return other.state == closed })
	r.publishers = append(r.publishers, c)
}

// isReading reports whether the message of a bridge needs no commit. A busy pipeline is no reason for one: each logged reading
// would keep the pipeline busy for the next.
func (h *host) isReading(p *packet.Packet, subject string, flags mqttlog.Flags) bool {
	// A flag stands for a record in the log, such as mqttlog.Crossed for a message that the far side may have retained.
	if p.QoS > 0 || p.Retain || flags != 0 || h.Machine.Level() < feature.LiveReadings {
		return false
	}
	isShared, _ := h.registry().Receivers(subject, 0, 0) // no other queue takes QoS 0 without a flag
	return !isShared && h.account.Match([]byte(subject)) == nil
}

// publishForBridge implements bridging.Publisher.Publish.
func (h *host) publishForBridge(c *conn, p *packet.Packet, m *device.Message, flags mqttlog.Flags) (isTaken bool) {
	flags |= h.qos0Flag(m.Subject)
	r := request{response: packet.PubAck, publish: publishRequest{message: m}}
	hasSpaceForOrder := len(m.Header)+natsmap.MaxOrderFieldBytes+len(m.Payload) <= c.link.Login().MaxPacketBytes
	if hasSpaceForOrder && h.isReading(p, m.Subject, flags) {
		if h.awaitsPredecessor(c) {
			return false
		}
		r.done = true
		r.publish.message = &device.Message{Subject: m.Subject, Header: m.Header, Payload: m.Payload}
	} else {
		// Otherwise this message could be in the log before that reading has left, and the other hosts would drop the reading.
		if c.pipeline.hasReading(m.Subject) {
			return false
		}
		h.logPublish(c, p, m, flags)
	}
	h.publishes++
	h.push(c, r)
	return true
}

// awaitsPredecessor reports whether an earlier connection of a bridge still has messages in flight.
func (h *host) awaitsPredecessor(c *conn) bool {
	return slices.ContainsFunc(h.readings.publishers, func(other *conn) bool {
		return other.clientID == c.clientID && other.id.Number < c.id.Number && !other.pipeline.empty()
	})
}

// hasReading reports whether a reading on a subject waits for its turn.
func (p *pipeline) hasReading(subject string) bool {
	for i := range p.requests {
		if m := p.requests[i].publish.message; m != nil && !m.Logged && m.Subject == subject {
			return true
		}
	}
	return false
}

// spreadReading sends a reading whose turn has come. Only now are the indexes of the earlier messages known.
func (h *host) spreadReading(c *conn, p *publishRequest) {
	o := natsmap.Order{Log: h.registry().LogID(), Host: c.id.Host, Connection: c.id.Number, Number: c.pipeline.finished, Index: h.readings.follows}
	p.message.Header = natsmap.WithOrder(p.message.Header, o)
	h.spread(c, p, 0)
}

// noteBridged takes any event, before the host acts on it.
func (h *host) noteBridged(e *machine.MQTTEvent, timestamp int64) {
	if e.Kind != mqttlog.Published || e.Outcome != mqttlog.Done || !e.Has(mqttlog.Live) || len(h.registry().Bridges()) == 0 {
		return
	}
	if m := h.store.readCommitted(e, timestamp); m != nil && natsmap.IsBridged(m.header) {
		h.readings.follows = h.Machine.Applied()
		h.readings.loggedAt.put(m.subject, h.readings.follows)
	}
}

// skipsReading reports whether a message that has come through NATS is a reading that this host must not deliver.
func (h *host) skipsReading(in *device.Input) bool {
	m := in.Message
	at, index := h.readOrder(m.Header)
	if at.number == 0 || !natsmap.IsBridged(m.Header) {
		return false
	}
	// The Router brings its own messages back. Only the shared subscriptions have not had them from spreadReading.
	isEcho := at.from.Host == h.Host && in.Group == ""
	return isEcho || index < h.readings.loggedAt.get(m.Subject)
}
