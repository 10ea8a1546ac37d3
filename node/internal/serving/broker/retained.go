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

	listed bool // only one replay of a connection has its list at a time
	list   []mqttlog.Retained
}

// overtaken has the retained values that a replay would pass: those from its SUBSCRIBE up to the end of the entry in which it starts.
// They wait behind the replay, so it leaves their topics to them.
type overtaken struct {
	first map[string][]byte // the payload of each topic's oldest one
	entry uint64            // of the last start
}

// noteOvertaken follows a message that is queued after a start.
func (o *outbound) noteOvertaken(m *message) {
	_, isKnown := o.overtaken.first[m.subject]
	if o.overtaken.first != nil && m.retain && !isKnown && m.location.Index == o.overtaken.entry {
		o.overtaken.first[m.subject] = m.payload
	}
}

// startReplays follows the SUBACK of a request with these replays.
func (h *host) startReplays(c *conn, replays []*replay) {
	o := &c.outbound
	if len(replays) == 0 || c.state != open {
		return
	}
	o.overtaken = overtaken{first: map[string][]byte{}, entry: h.Machine.Applied()}
	for at, left := len(o.queue)-1, o.replays; left > 0; at-- {
		switch m := o.queue[at].message; {
		case m == nil:
			left--
		case m.retain:
			o.overtaken.first[m.subject] = m.payload
		}
	}
	for _, r := range replays {
		r.started = true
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
	if first, waits := c.outbound.overtaken.first[m.subject]; waits && !bytes.Equal(first, m.payload) {
		return true
	}
	m.retain = true
	m.position, _ = h.readOrder(m.header)
	out.message = m
	h.sendLive(c, &out)
	return true
}
