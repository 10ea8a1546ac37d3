package frontend

// Role is the part that a front end plays in the cluster.
type Role uint8

// In a planned change of leader a front end goes through these roles in order, and then follows
// again. If the change is abandoned, it returns from HandingOver to Leading.
const (
	Following   Role = iota
	Leading          // proposes commands
	HandingOver      // holds arriving messages for the next leader
	Yielding         // forwards arriving messages to the next leader, which serves now
)

// HoldPolicy holds the decisions of a Handoff that depend on the client protocol.
type HoldPolicy interface {
	// Forwardable reports whether the next leader has any use for a message to subject.
	Forwardable(subject []byte) bool
	// RefuseHold responds to a message that is dropped because too many bytes are held.
	RefuseHold(m Message)
}

// Handoff keeps the messages of clients in order across a change of leader. The old leader holds
// arriving messages and forwards them. The new leader holds arriving messages too, until the old
// one has forwarded the earlier ones.
type Handoff struct {
	batcher *Batcher // counts the held bytes, so that the front ends of a Queue share one bound
	policy  HoldPolicy
	role    Role
	held    []Message
	// earlier messages precede the held ones. They are this leader's unfinished work, and the
	// messages that the previous leader forwarded during this handoff.
	earlier  []Message
	awaiting bool // the previous leader is still forwarding
}

// NewHandoff returns the Handoff of a front end that follows.
func NewHandoff(batcher *Batcher, policy HoldPolicy) *Handoff {
	return &Handoff{batcher: batcher, policy: policy}
}

// Role returns the front end's role.
func (h *Handoff) Role() Role { return h.role }

// SetRole changes the role. Only the top level of a front end calls it.
func (h *Handoff) SetRole(role Role) { h.role = role }

// Await records that the previous leader is still forwarding. It has no effect unless the role is Leading.
func (h *Handoff) Await() { h.awaiting = h.role == Leading }

// Awaiting reports whether arriving messages have to wait for those of the previous leader.
func (h *Handoff) Awaiting() bool { return h.awaiting }

// Hold keeps a copy of a message, unless the HoldPolicy drops it or too many bytes are held.
// It takes the message by value, so that a call through an interface does not move it to the heap.
func (h *Handoff) Hold(m Message) {
	if !h.policy.Forwardable(m.Subject) {
		return
	}
	bytes := messageSize(&m)
	for _, b := range h.batcher.queue.batchers {
		bytes += b.heldBytes
	}
	if bytes > largeQueueFactor*h.batcher.options.MaxQueued {
		h.policy.RefuseHold(m)
		return
	}
	h.batcher.heldBytes += messageSize(&m)
	h.held = append(h.held, CloneMessage(&m))
}

// HoldAccepted keeps a message that another bound has admitted already. It does not copy the message.
func (h *Handoff) HoldAccepted(m Message) { h.held = append(h.held, m) }

// HoldForwarded keeps a copy of a message of the previous leader, ahead of the held messages.
func (h *Handoff) HoldForwarded(m *Message) { h.earlier = append(h.earlier, CloneMessage(m)) }

// HoldFirst calls hold, and puts the messages that it holds ahead of all others.
func (h *Handoff) HoldFirst(hold func()) {
	later := h.held
	h.held = nil
	hold()
	h.earlier, h.held = append(h.held, h.earlier...), later
}

// Len returns the number of messages that are held.
func (h *Handoff) Len() int { return len(h.earlier) + len(h.held) }

// Release returns all held messages in order, forgets them, and ends Await.
func (h *Handoff) Release() []Message {
	all := append(h.earlier, h.held...)
	h.held, h.earlier, h.awaiting, h.batcher.heldBytes = nil, nil, false, 0
	return all
}

// Forward sends held messages to the new leader, as many as the link takes.
func (h *Handoff) Forward() {
	if len(h.earlier) > 0 {
		h.held, h.earlier = append(h.earlier, h.held...), nil
	}
	if len(h.held) == 0 {
		return
	}
	taken := h.batcher.node.Forward(h.held)
	for i := range h.held[:taken] {
		h.batcher.heldBytes -= messageSize(&h.held[i])
	}
	if h.held = h.held[taken:]; len(h.held) == 0 {
		h.held, h.batcher.heldBytes = nil, 0
	}
}
