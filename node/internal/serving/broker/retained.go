package broker

import (
	"bytes"
	"slices"

	"holdfast/internal/mqtt/mqttlog"
)

// replay stands for the retained messages of a new subscription. It takes its place in the connection's queue at the
// SUBSCRIBE, and holds up the later messages. So a retained value never follows a newer one.
type replay struct {
	options   mqttlog.Subscription
	started   bool // the SUBACK is sent
	cancelled bool
	upTo      uint64 // the last retained message at the start; later ones arrive as live messages

	// overtaken has the first value of each topic that was published as retained between the SUBSCRIBE and the start. It waits
	// behind the replay, and so do the values up to the one that is retained now.
	overtaken map[string][]byte

	listed bool // only one replay of a connection has its list at a time
	list   []mqttlog.Retained
}

// startReplays follows the SUBACK of a request with these replays.
func (h *host) startReplays(c *conn, replays []*replay) {
	if len(replays) == 0 {
		return
	}
	overtaken := map[string][]byte{}
	for _, out := range slices.Backward(c.outbound.queue) {
		if out.replay == replays[0] {
			break
		}
		if m := out.message; m != nil && m.retain {
			overtaken[m.subject] = m.payload
		}
	}
	for _, r := range replays {
		r.started = true
		r.overtaken = overtaken
		if h.registry().IsOpen() {
			r.upTo = h.registry().LastRetained()
		}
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
	if m == nil { // it has been replaced, and the newer message is behind the replay
		return true
	}
	if first, waits := r.overtaken[m.subject]; waits && !bytes.Equal(first, m.payload) {
		return true
	}
	m.retain = true
	m.position, _ = h.readOrder(m.header)
	out.message = m
	h.sendLive(c, &out)
	return true
}
