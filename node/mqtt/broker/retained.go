package broker

import (
	"bytes"
	"slices"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/packet"
)

// replay stands for the retained messages of a new subscription. It takes its place in the connection's queue at the
// SUBSCRIBE, and holds up the later messages. So a retained value never follows a newer one.
//
// A durable session has its own replay for the messages that it gets with QoS 1 or 2. See current.go for the order between the two.
type replay struct {
	options   mqttlog.Subscription
	code      *packet.Reason         // of its filter in the SUBACK
	started   bool                   // the SUBACK is sent
	isResumed bool                   // see resumeReplay
	cursor    mqttlog.RetainedCursor // ends with the last retained message at the start; later ones arrive as live messages
	behind    map[string][][]byte    // outbound.queuedValues; nil until the replay reaches the head of the queue
}

// queuedValues returns the payloads of the queued messages that were published as retained, by subject.
func (o *outbound) queuedValues() map[string][][]byte {
	values := map[string][][]byte{}
	if len(o.queue) == o.replays {
		return values
	}
	for i := range o.queue {
		if m := o.queue[i].message; m != nil && m.retain {
			values[m.subject] = append(values[m.subject], m.payload)
		}
	}
	return values
}

// leavesOut reports whether a replay must not send a retained message, because its topic could go backwards.
func (h *host) leavesOut(c *conn, r *replay, m *message) bool {
	at := slices.IndexFunc(r.behind[m.subject], func(payload []byte) bool { return bytes.Equal(payload, m.payload) })
	switch {
	case at > 0: // it also waits behind the replay, and behind an older value
		return true
	case at == 0, r.isResumed: // the session's messages on its topic would follow it
		return h.lastQueuedOn(c, m.subject) != 0
	}
	return false
}

// startReplays follows the SUBACK of a request with these replays.
func (h *host) startReplays(c *conn, replays []*replay) {
	for _, r := range replays {
		r.started = true
		if !r.code.Failed() {
			r.cursor = h.retainedSoFar(c, &r.options)
		}
	}
	h.followSubAck(c, replays)
}

// retainedSoFar returns the present retained messages that the host has to send for a subscription.
func (h *host) retainedSoFar(c *conn, options *mqttlog.Subscription) (cursor mqttlog.RetainedCursor) {
	registry := h.registry()
	if !registry.IsOpen() {
		return cursor
	}
	cursor = mqttlog.RetainedCursor{Pattern: options.Pattern, Stream: uint64(registry.RetainedStream), End: registry.LastRetained() + 1}
	if !c.durable || options.QoS == 0 { // otherwise the session has those with QoS 1 or 2
		cursor.MaxQoS = 2
	}
	return cursor
}

// resumeReplay follows the connect of a session whose subscription has yet to get retained messages. A value that has replaced one
// of those since the sequence from has reached no queue if it has QoS 0. So the host sends these values, ahead of the
// backlog. It leaves out the topics of that backlog, whose messages may be newer.
func (h *host) resumeReplay(c *conn, pattern string, from uint64) {
	at, exists := c.findSubscription(&mqttlog.Subscription{Pattern: pattern})
	if !exists {
		return
	}
	r := &replay{options: c.subscriptions[at].Subscription, started: true, isResumed: true}
	r.cursor = h.retainedSoFar(c, &r.options)
	r.cursor.Next, r.cursor.MaxQoS = from, 0
	if from < r.cursor.End {
		h.queueReplay(c, r, 0)
	}
}

// queueReplay puts a replay behind the session's delivery with that number.
func (h *host) queueReplay(c *conn, r *replay, after uint64) {
	c.outbound.queue = append(c.outbound.queue, outgoing{replay: r, after: after, queuedAt: h.Machine.Stamp(), queuedTick: uint32(h.ticks)})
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
	if r.behind == nil {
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
	if m == nil || h.leavesOut(c, r, m) {
		return true
	}
	m.retain = true
	m.position, _ = h.readOrder(m.header)
	out.message = m
	h.sendLive(c, &out)
	return true
}
