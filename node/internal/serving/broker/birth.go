package broker

import (
	"slices"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/internal/serving/broker/device"
	"holdfast/node/machine"
)

// A birth is a message that a device publishes on the topic of its own will, such as "online". A will is never refused, so a
// refused birth would leave a connected device "offline". Hence such a birth still reaches the connected subscribers, with QoS 0.
// If it has the retain flag, the host also repeats it until it is retained, or until another client has written that topic.

// birthRequest marks the number of a request that retains a birth. No pipeline reaches such a number.
const birthRequest = 1 << 62

// birth is the state of a connection's last birth.
type birth struct {
	subject string // of the will; "" without one
	// awaited is the number in the pipeline of a birth with QoS 1 or 2, or has birthRequest for a retained one with QoS 0.
	awaited uint64
	// message is the birth with QoS 0, until it is stored.
	message   *device.Message
	isRefused bool // and waits for its repetition
	isCounted bool
}

// begin replaces the last birth, which must no longer be repeated.
func (b *birth) begin(request uint64, header, payload []byte) {
	m := &device.Message{Subject: b.subject, Header: header, Payload: slices.Clone(payload)}
	*b = birth{subject: b.subject, awaited: request, message: m}
}

// settle forgets the birth, if it is that of the request.
func (b *birth) settle(request uint64) {
	if b.isOf(request) {
		*b = birth{subject: b.subject}
	}
}

func (b *birth) isOf(request uint64) bool { return b.message != nil && b.awaited == request }

// refuseRetained follows the refusal of a retained message with QoS 0.
func (h *host) refuseRetained(c *conn, r *response) {
	b := &c.birth
	if !b.isOf(r.request) || !b.isCounted {
		h.count(c, r.cause, "a retained message with QoS 0")
	}
	if b.isOf(r.request) {
		b.isRefused = true
		h.watchBirth(c)
	}
}

// watchBirth notes a birth whose refusal is counted, and which is repeated from now on. It replaces another on the same topic.
func (h *host) watchBirth(c *conn) {
	h.cancelBirth(c.birth.subject, c.id)
	c.birth.isCounted = true
	h.repeatedBirths[c.birth.subject] = c
}

// cancelBirth ends the repetition of the birth on a subject, unless the writer is its own connection.
func (h *host) cancelBirth(subject string, writer mqttlog.Connection) {
	c := h.repeatedBirths[subject]
	if c != nil && c.id != writer && c.birth.isCounted {
		c.birth.settle(c.birth.awaited)
	}
}

// supersedeBirth follows a committed publish, so that no repetition overwrites a newer retained message.
func (h *host) supersedeBirth(e *machine.MQTTEvent, timestamp int64) {
	if len(h.repeatedBirths) == 0 || e.Outcome != mqttlog.Done || !e.Has(mqttlog.RetainedCopy) {
		return
	}
	if m := h.store.readCommitted(e, timestamp); m != nil {
		h.cancelBirth(m.subject, e.From)
	}
}

// rescueBirth follows the refusal of a publish with QoS 1 or 2, on a connection that stays open.
func (h *host) rescueBirth(c *conn, request uint64, p *publishRequest) {
	b := &c.birth
	if !b.isOf(request) || c.state != open {
		return
	}
	h.deliverLocally(c, &publishRequest{message: b.message, retain: p.retain})
	c.link.Route(b.message, 0)
	if !p.retain {
		return
	}
	b.awaited |= birthRequest
	h.watchBirth(c)
	h.repeatBirth(c)
}

func (h *host) repeatBirth(c *conn) {
	c.birth.isRefused = false
	h.retainBirth(c, 0)
}

// retainBirth is retainLater for the last birth. Its refusal stops no later publish.
func (h *host) retainBirth(c *conn, cost int) {
	h.expectConfirmation(c, cost)
	flags := mqttlog.Retain | mqttlog.RetainedCopy | c.fence()
	h.outbox.add(&mqttlog.Command{Kind: mqttlog.Publish, Flags: flags, From: c.id, Request: c.birth.awaited}, c.birth.message)
}

// isUnawaited reports whether a request is that of a retained message with QoS 0, which has no place in the pipeline.
func isUnawaited(request uint64) bool { return request == 0 || request&birthRequest != 0 }
