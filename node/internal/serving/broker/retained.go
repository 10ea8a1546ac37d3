package broker

import (
	"slices"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/machine"
)

// replay stands for the retained messages of a new subscription. It takes its place in the connection's queue at the
// SUBSCRIBE, and holds up the later messages. So a retained value never follows a newer one.
type replay struct {
	options   mqttlog.Subscription
	started   bool // the SUBACK is sent
	cancelled bool
	upTo      uint64 // the last retained message at the start; later ones arrive as live messages

	listed bool // only one replay of a connection has its list at a time
	list   []mqttlog.Retained
}

func (r *replay) start(registry *machine.MQTTRegistry) {
	r.started = true
	if registry.IsOpen() {
		r.upTo = registry.LastRetained()
	}
}

// deliverRetained deals with the next message of the replay at the head of the queue. It returns false if that has to wait.
func (h *host) deliverRetained(c *conn, r *replay) bool {
	if !r.started || c.outbound.unreadable {
		return false
	}
	registry := h.registry()
	if !r.listed && !r.cancelled && registry.IsOpen() {
		r.listed = true
		r.list = slices.DeleteFunc(registry.RetainedMatching(r.options.Pattern), func(one mqttlog.Retained) bool {
			isQueued := c.durable && min(one.QoS, r.options.QoS) > 0
			return isQueued || one.Seq > r.upTo
		})
	}
	if len(r.list) == 0 || !registry.IsOpen() {
		h.unqueue(c)
		return true
	}
	var out outgoing
	out.Add(&r.options, r.list[0].QoS, false)
	out.Retain = true // MQTT-3.3.1-9
	if !c.mayFly(out.QoS) {
		return false
	}
	m, readable := h.store.read(place{registry.RetainedStream, r.list[0].Seq})
	if !readable {
		c.outbound.unreadable = true
		return false
	}
	r.list = r.list[1:]
	if m != nil { // otherwise it has been replaced, and the newer message is behind the replay
		out.message = m
		h.sendLive(c, &out)
	}
	return true
}
