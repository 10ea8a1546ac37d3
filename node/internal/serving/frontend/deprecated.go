package frontend

import (
	"holdfast/node/internal/buffers"
	"holdfast/node/machine"
)

// This file serves the deprecated mode in which only the leader listens to clients; see deprecated.go
// in package jetstream. A member never reaches it, because origins resend their messages.

// In a handoff a front end goes from Leading through these roles in order, and then follows. If the
// handoff is abandoned, it returns from HandingOver to Leading.
const (
	HandingOver = Leading + 1 + iota // holds arriving messages for the next leader
	Yielding                         // forwards arriving messages to the next leader, which serves now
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
func (h *Handoff) Role() Role { return h.batcher.role }

// SetRole changes the role of a front end that has joined its Queue.
func (h *Handoff) SetRole(role Role) { h.batcher.role = role }

// Await records that the previous leader is still forwarding. It has no effect unless the role is Leading.
func (h *Handoff) Await() { h.awaiting = h.batcher.role == Leading }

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
	if bytes > buffers.Burst*h.batcher.options.MaxQueued {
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

// LateCompletion is a Completion that also wants a result that arrives after this node has
// stopped leading.
//
// A leader that was replaced without a handoff still learns the fate of the batches that it
// proposed: it applies them like every member, or applies another leader's entries in their
// place. The origin of a forwarded message responds in that case, so this concerns only the others.
type LateCompletion interface {
	Completion
	// AppliedLate is called instead of Applied, and only for a result that names a stream.
	AppliedLate(w *Waiter, data []byte, result *machine.Result)
}

// AppliedLate is Applied for a front end that has left the Queue. It completes only the waiters
// that have a [LateCompletion].
func (b *Batcher) AppliedLate(index uint64, results *machine.Results) {
	for len(b.orphans) > 0 && b.orphans[0].index <= index {
		p := b.orphans[0]
		b.orphans = b.orphans[1:]
		if !p.became(index, results) {
			continue
		}
		for i := range p.waiters {
			w := &p.waiters[i]
			result := &results.Slots[w.slot]
			if late, ok := w.Completion.(LateCompletion); ok && result.Stream != nil && w.ticket == (Ticket{}) {
				late.AppliedLate(w, p.data[w.start:w.end], result)
			}
		}
	}
}

// Fail passes each read of a failed barrier to refuse. The caller then ends the barrier with Serve.
func (q *ReadQueue[R]) Fail(refuse func(R)) {
	for len(q.current) > 0 {
		refuse(q.take(&q.current))
	}
}

// ProposeAll closes the open batch and proposes the closed batches of all front ends of the
// Queue, regardless of how many are in flight.
func (b *Batcher) ProposeAll() {
	if !b.empty() {
		b.CloseBatch()
	}
	for q := b.queue; len(q.waiting) > 0 && q.waiting[0].proposeNext(); {
	}
}
