package broker

import (
	"slices"

	"holdfast/internal/feature"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/node/internal/serving/broker/device"
)

// With Settings.QueuesQoS0, a device's message with QoS 0 travels by the log if a durable session subscribes to it. The machine
// queues it for the sessions that are absent at its entry, and the hosts give it to all others. So nobody gets it twice.
//
// It takes that way also while those sessions are connected. A host learns late that a client has left or returned, and
// the messages of that moment would be lost.

// qos0Flag returns mqttlog.KeepsQoS0 if a publish on a subject needs that flag, and otherwise 0.
func (s *shared) qos0Flag(subject string) mqttlog.Flags {
	if s.QueuesQoS0 == nil || !s.QueuesQoS0() || s.Machine.Level() < feature.QueuedQoS0 {
		return 0
	}
	if r := s.registry(); !r.IsOpen() || !r.HasDurableSubscriber(subject) {
		return 0
	}
	return mqttlog.KeepsQoS0
}

// passRefused lets a message with QoS 0 that the log has refused go on as without the setting.
func (h *host) passRefused(c *conn, r *request, number uint64, cause mqttlog.Cause) {
	h.count(c, cause, "a message with QoS 0 for absent sessions")
	m := r.publish.message
	m.Logged = false
	r.done = true
	if h.account.Match([]byte(m.Subject)) != nil {
		m.Reply = "" // the stream would respond
	}
	replaces := func(later request) bool {
		return later.publish.retain && later.publish.message != nil && later.publish.message.Subject == m.Subject
	}
	if !r.publish.retain || slices.ContainsFunc(c.pipeline.requests[number-c.pipeline.finished:], replaces) {
		return
	}
	var command mqttlog.Command
	if c.birth.isOf(number) {
		c.birth.awaited |= birthRequest
		command.Request = c.birth.awaited
	}
	h.retainLater(c, m, command, r.cost)
	r.cost = 0
}

// keepBehindLog is called when a message with QoS 0 finishes. It keeps one that travels by NATS from overtaking an earlier one
// of its connection that has travelled by the log.
func (h *host) keepBehindLog(c *conn, m *device.Message) {
	switch {
	case m.Logged:
		c.follows = h.Machine.Applied()
		c.isOrdered = true
		c.staleOrders = c.pipeline.next()
	case c.pipeline.finished < c.staleOrders:
		m.Header = natsmap.CutOrder(slices.Clone(m.Header))
		h.markOrderOf(c, m, c.pipeline.finished)
	}
}

// isAbsentFromLog reports whether the machine may queue a message although the client is connected; see outage.go.
func (r receiver) isAbsentFromLog() bool { return r.conn.durable && r.conn.local != nil }
