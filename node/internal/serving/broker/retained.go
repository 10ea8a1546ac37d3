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
	isResumed bool                   // see resumeReplay
	cursor    mqttlog.RetainedCursor // ends with the last retained message at the start; later ones arrive as live messages

	hasTurn bool                // it has reached the head of the queue
	behind  map[string][][]byte // outbound.queuedValues, as of then
}

// queuedValues returns the payloads of the queued messages that were published as retained, by subject.
func (o *outbound) queuedValues() map[string][][]byte {
	if len(o.queue) == o.replays {
		return nil
	}
	values := map[string][][]byte{}
	for i := range o.queue {
		if m := o.queue[i].message; m != nil && m.retain {
			values[m.subject] = append(values[m.subject], m.payload)
		}
	}
	return values
}

// wouldOvertake reports whether a retained message also waits behind the replay, and behind an older value of its topic.
func (r *replay) wouldOvertake(m *message) bool {
	return slices.IndexFunc(r.behind[m.subject], func(payload []byte) bool { return bytes.Equal(payload, m.payload) }) > 0
}

// startReplays follows the SUBACK of a request with these replays.
func (h *host) startReplays(c *conn, replays []*replay) {
	registry := h.registry()
	for _, r := range replays {
		r.started = true
		if r.cancelled || !registry.IsOpen() {
			continue
		}
		r.cursor = mqttlog.RetainedCursor{Pattern: r.options.Pattern, MaxQoS: 2, Stream: uint64(registry.RetainedStream), End: registry.LastRetained() + 1}
		if c.durable && r.options.QoS > 0 { // the session has the others
			r.cursor.MaxQoS = 0
		}
	}
}

// resumeReplay follows the connect of a session whose subscription has yet to get retained messages. A value that has replaced one
// of those since the sequence from has reached no queue if it has QoS 0. So the host sends these values, ahead of the
// backlog. It leaves out the topics of that backlog, whose messages may be newer.
func (h *host) resumeReplay(c *conn, pattern string, from uint64) {
	registry := h.registry()
	at, exists := c.findSubscription(&mqttlog.Subscription{Pattern: pattern})
	if !exists || !registry.IsOpen() || from > registry.LastRetained() {
		return
	}
	cursor := mqttlog.RetainedCursor{Pattern: pattern, Stream: uint64(registry.RetainedStream), Next: from, End: registry.LastRetained() + 1}
	h.queueReplay(c, &replay{options: c.subscriptions[at].Subscription, started: true, isResumed: true, cursor: cursor}, 0)
}

// queueReplay puts a replay behind the session's delivery with that number.
func (h *host) queueReplay(c *conn, r *replay, after uint64) {
	c.outbound.queue = append(c.outbound.queue, outgoing{replay: r, after: after, queuedAt: h.Machine.Stamp()})
	c.outbound.replays++
}

// deliverRetained deals with the next message of the replay at the head of the queue. It returns false if that has to wait.
func (h *host) deliverRetained(c *conn, r *replay) bool {
	if !r.started || c.outbound.unreadable {
		return false
	}
	registry := h.registry()
	if r.cursor.Left() == 0 || !registry.IsOpen() {
		h.unqueue(c)
		return true
	}
	if !r.hasTurn {
		r.hasTurn = true
		r.behind = c.outbound.queuedValues()
	}
	one, found := registry.NextRetained(&r.cursor, &h.searchBudget)
	if !found { // the replay has ended, or the connection's turn has
		return true
	}
	var out outgoing
	out.Add(&r.options, one.QoS, false)
	out.Retain = true // MQTT-3.3.1-9
	if !c.mayFly(out.QoS) {
		return false
	}
	at := place{registry.RetainedStream, one.Seq}
	isAdmitted := h.admitStored(c, at)
	if !isAdmitted {
		return false
	}
	m, readable := h.store.read(at)
	if !readable {
		c.outbound.unreadable = true
		return false
	}
	r.cursor.Pop()
	if m == nil || r.wouldOvertake(m) { // the newest value is behind the replay
		return true
	}
	if r.isResumed && h.lastQueuedOn(c, m.subject) != 0 {
		return true
	}
	m.retain = true
	m.position, _ = h.readOrder(m.header)
	out.message = m
	h.sendLive(c, &out)
	return true
}
