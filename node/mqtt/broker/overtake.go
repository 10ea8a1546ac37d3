package broker

import (
	"slices"

	"holdfast/node/machine"
)

// A connection gets its messages in the order of their arrival. But a worker may await a response with QoS 0 before it
// acknowledges its job, and that response must not wait behind the next jobs. So QoS 0 overtakes the messages that wait for
// the client's acks.
//
// It overtakes nothing that could then contradict it:
//
//	an older message on its topic   the value would go backwards
//	another message with QoS 0      one publisher's messages keep their order
//	the fence                       a will or a retained value may lie before it
//
// The fence moves to the end of the queues at a connect, at a change of subscription, and at a will that the connection gets.
// Only the first rule holds for a message on one of the connection's own response topics. Otherwise a worker that resumes
// with a backlog would still wait for ever.

// overtaking is the state of one connection for that.
type overtaking struct {
	fence    uint64 // the number of a message of the session; see lastQueued
	fencedAt int64  // the log's time of its last move

	// Each element of outbound.queue is examined once, so a client that sends no acks costs no repeated search.
	examined int            // the first elements
	barriers int            // of those; see outgoing.isBarrier
	topics   map[string]int // counts their messages by subject
}

// conditions say when a message may overtake.
type conditions struct {
	fence       uint64 // at its arrival
	predecessor int64  // the log's time of the last queued message on its topic, or 0
}

func (h *host) moveFence(c *conn) {
	c.outbound.overtaking.fence = c.lastQueued()
	c.outbound.overtaking.fencedAt = h.Machine.Stamp()
}

// fenceWill follows a will, which the machine may have queued for some of its subscribers.
func (h *host) fenceWill(subject string) {
	for _, r := range h.matcher.match(subject, arrival{}) {
		h.moveFence(r.conn)
	}
}

// conditionsFor is called when a message begins to wait.
func (h *host) conditionsFor(c *conn, m *message) conditions {
	result := conditions{fence: c.outbound.overtaking.fence}
	// A message from the log waits here only if the session does not queue its topic.
	if isFromLog := m.location.Index != 0 && !m.isBehind; !isFromLog {
		result.predecessor = h.lastQueuedOn(c, m.subject)
	}
	return result
}

// lastQueuedOn returns the log's time of the last live message that a connection's session has on a subject, or 0.
func (h *host) lastQueuedOn(c *conn, subject string) (logTime int64) {
	if !c.holdsSession() || !h.registry().IsOpen() {
		return 0
	}
	if kept := h.copies.newestOn[subject]; kept != nil && c.outbound.copies.has(kept) {
		logTime = kept.born
	}
	for _, stream := range [...]*machine.Stream{h.Machine.StreamOf(h.registry().QueueStream), h.account.Match([]byte(subject))} {
		if stream == nil {
			continue
		}
		if last, exists := stream.LastOfLiteral(subject); exists && c.session.Holds(stream.Incarnation(), last.Seq) {
			logTime = max(logTime, stream.LogTime(last.Seq))
		}
	}
	return logTime
}

// isBarrier reports whether an element holds back all later messages but responses.
func (out *outgoing) isBarrier() bool {
	return out.replay != nil || out.QoS == 0 || out.message.keepsOrder
}

// awaitsAck reports whether only an ack lets the client have another message with QoS 1 or 2.
func (c *conn) awaitsAck() bool {
	if c.line != nil { // a far broker acknowledges without waiting for any message
		return false
	}
	if !c.mayFly(1) {
		return true
	}
	// While memory is short, the machine's window is smaller than the client's.
	return c.holdsSession() && len(c.outbound.flights) >= max(len(c.session.Window(0)), 1)
}

// overtake sends the messages that need not wait for an ack. It reports whether it has stopped only to let others have their turn.
func (h *host) overtake(c *conn) (hasMore bool) {
	o, state := &c.outbound, &c.outbound.overtaking
	kept, next := state.examined, state.examined
	for end := min(len(o.queue), next+sliceMessages); next < end && c.hasSpace(); next++ {
		out := o.queue[next]
		if h.passesExamined(c, &out) {
			h.sendLive(c, &out)
			h.discharge(c, &out)
			continue
		}
		state.add(&out)
		o.queue[kept] = out
		kept++
	}
	o.queue = slices.Delete(o.queue, kept, next)
	return state.examined < len(o.queue)
}

// passesExamined reports whether the next element may overtake the examined ones, and the session's queue.
func (h *host) passesExamined(c *conn, out *outgoing) bool {
	state := &c.outbound.overtaking
	if !c.mayOvertake(out) || state.topics[out.message.subject] > 0 {
		return false
	}
	if state.barriers == 0 && c.hasReachedFence(out) {
		return true
	}
	// A retained message is an older message on the topic, and its replay may lie before the fence.
	subject := out.message.subject
	isRetained := h.registry().IsOpen() && h.registry().RetainedOf(subject) != 0
	return !isRetained && c.replies.hasTopic(subject)
}

func (c *conn) mayOvertake(out *outgoing) bool {
	return out.replay == nil && out.QoS == 0 && !out.message.keepsOrder && out.predecessor <= c.outbound.newestSent
}

func (c *conn) hasReachedFence(out *outgoing) bool {
	return c.lastSent() >= min(out.fence, c.outbound.overtaking.fence)
}

func (s *overtaking) add(out *outgoing) {
	s.examined++
	if out.isBarrier() {
		s.barriers++
	}
	if out.message == nil {
		return
	}
	if s.topics == nil {
		s.topics = map[string]int{}
	}
	s.topics[out.message.subject]++
}

// remove follows the first element, or another examined one, out of the queue.
func (s *overtaking) remove(out *outgoing) {
	if s.examined <= 1 {
		*s = overtaking{fence: s.fence, fencedAt: s.fencedAt}
		return
	}
	s.examined--
	if out.isBarrier() {
		s.barriers--
	}
	if out.message == nil {
		return
	}
	subject := out.message.subject
	s.topics[subject]--
	if s.topics[subject] == 0 {
		delete(s.topics, subject)
	}
}

// lowerFence follows the messages that have left the session's queue unsent, and a replay that has ended short. Later messages
// get their numbers.
func (h *host) lowerFence(c *conn) {
	state, sent := &c.outbound.overtaking, c.lastSent()
	if state.fence <= sent {
		return
	}
	state.fence = min(state.fence, c.lastQueued())
	if state.fence > sent && h.hasSentAllBefore(c, state.fencedAt) {
		state.fence = sent
	}
}
