package bridging

import (
	"slices"

	"holdfast/internal/mqtt/packet"
	"holdfast/node/machine"
)

// A far side that limits the rate refuses a message with "quota exceeded", and may take the next one in flight. So a topic
// keeps its order only while it has one message in flight. That is slow, so the bridge does it only for a backlog, and only
// once the far side has taken a message soon after refusing it in that way. A full store refuses for longer.
//
// A loss is worse than a changed order. So the bridge goes back to full speed if the backlog grows.

const (
	// progressInterval lies between two comparisons of the backlog. It outlasts the pauses after the first refusals.
	progressInterval = 10 * ticksPerSecond
	// maxThrottledFailures is how often a rate limit may refuse one message. Those tries take about a minute.
	maxThrottledFailures = 8
)

// throttle lasts from the first sign of a rate limit until the backlog has crossed. It outlasts a line.
type throttle struct {
	isActive   bool
	keepsOrder bool
	backlog    uint64 // at the last check
	checkAt    uint64 // a tick
}

func (h *hold) exceedsQuota() bool {
	return packet.Reason(h.refusal.Reason) == packet.QuotaExceeded && !h.refusal.ClosesConnection
}

// suspectThrottle follows the success of a hold's first message.
func (s *sender) suspectThrottle(h *hold) {
	t := &s.line.dialer.throttle
	if !t.isActive && h.exceedsQuota() && h.failures > 0 && h.failures <= failuresBeforeWitness {
		*t = throttle{isActive: true, keepsOrder: true, backlog: s.line.session.Messages(), checkAt: s.line.site.ticks + progressInterval}
	}
}

// isThrottled reports whether the rate limit explains a hold, so that its first message is not to blame.
func (s *sender) isThrottled(h *hold) bool {
	return s.line.dialer.throttle.isActive && h.exceedsQuota() && h.failures <= maxThrottledFailures
}

// awaitsPredecessor reports whether a delivery has to wait for the response to an earlier one of its topic.
func (s *sender) awaitsPredecessor(d *machine.MQTTDelivery) bool {
	if !s.line.dialer.throttle.keepsOrder {
		return false
	}
	subject := s.subjectOf(d)
	return slices.ContainsFunc(s.flights, func(c crossing) bool { return c.id != 0 && c.subject == subject })
}

func (s *sender) tickThrottle() {
	l, t := s.line, &s.line.dialer.throttle
	if !t.isActive {
		return
	}
	waits := func(h *hold) bool { return len(h.numbers) > 0 && s.isThrottled(h) }
	if s.hasSentAll() && len(s.flights) == 0 && !slices.ContainsFunc(l.dialer.refusals.holds, waits) {
		*t = throttle{}
		return
	}
	if t.keepsOrder && l.site.ticks >= t.checkAt {
		t.keepsOrder = l.session.Messages() <= t.backlog
		t.backlog = l.session.Messages()
		t.checkAt = l.site.ticks + progressInterval
	}
}

// resumeThrottle begins a line. The backlog has grown during the outage, which says nothing about the line's speed.
func (s *sender) resumeThrottle() {
	t := &s.line.dialer.throttle
	t.backlog = s.line.session.Messages()
	t.checkAt = s.line.site.ticks + progressInterval
}
