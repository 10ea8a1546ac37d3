package bridging

import (
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/mqtt/packet"
)

// Both sides may have queued a value of one topic during an outage, and would swap them. So the site's message waits for the far
// side's queue. If that has replaced the site's value, the message crosses without its retain flag.
//
// Only news may replace that value. The far side also repeats the messages whose acknowledgements it has missed, and Aedes
// returns the site's own. Those are delivered without their retain flag.

// maxDrainWait bounds that wait, because a steady flow of commands prolongs the drain.
const maxDrainWait = 5 * ticksPerSecond

func (s *sender) awaitsDrain() bool {
	l := s.line
	return l.subscriber.isDraining && l.site.ticks < l.began+maxDrainWait
}

// beginDrain follows the CONNACK. Before the first line, only an import has brought values of the far side, so none is an echo.
func (s *sender) beginDrain() {
	isFirst := s.line.session.Bridge.Far.Address == ""
	if r := s.line.site.registry(); (isFirst || s.awaitsDrain()) && r.IsOpen() {
		s.lastDrained = r.LastRetained()
	}
}

// followDrain is called after each incoming message.
func (s *sender) followDrain() {
	if r := s.line.site.registry(); s.awaitsDrain() && r.IsOpen() {
		s.lastDrained = r.LastRetained()
	}
}

// yields reports whether the value of a queued message has been removed since, or has been replaced by one of the far side.
func (s *sender) yields(m *Message) bool {
	l := s.line
	stream, seq := l.site.registry().RetainedStream, l.site.registry().RetainedOf(m.Subject)
	if seq == 0 {
		return len(m.Payload) > 0
	}
	// A value from after the drain may be the echo of an earlier message of this backlog.
	if seq > s.lastDrained || l.site.Machine.StreamOf(stream).LogTime(seq) <= m.Born {
		return false
	}
	present, _ := l.site.Broker.Read(stream, seq)
	return present != nil && natsmap.HasBridge(present.Header, l.dialer.mark(), m.Subject)
}

// yields reports whether an incoming message is no news, and would replace a change of the site. It asks only the replicated
// state, which outlasts a reload and an election.
func (in *inbound) yields(p *packet.Packet) bool {
	if !p.Retain || !in.line.sender.awaitsDrain() || !in.line.sender.values.isTracked() || in.newest[p.Topic].retained > 0 {
		return false
	}
	_, subject, _ := in.localTopic(p.Topic)
	isRepeated := p.Duplicate || in.recall(p.Topic, subject).has(mqttlog.ValueDigest(p.Payload))
	return isRepeated && in.hasUnconfirmedChange(subject)
}

// hasUnconfirmedChange reports whether the site's own value or removal has yet to cross.
func (in *inbound) hasUnconfirmedChange(subject string) bool {
	l := in.line
	var change *Message
	switch seq := l.site.registry().RetainedOf(subject); {
	case seq == 0:
		change = in.queuedRemoval(subject)
	case l.session.Bridge.Unconfirmed[seq]:
		change, _ = l.site.Broker.Read(l.site.registry().RetainedStream, seq)
	}
	return change != nil && !natsmap.HasBridge(change.Header, l.dialer.mark(), subject)
}
