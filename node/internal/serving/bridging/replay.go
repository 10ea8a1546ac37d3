package bridging

import (
	"slices"

	"holdfast/internal/mqtt/bridge"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/mqtt/packet"
)

// The far side responds to the subscriptions of a new session with its retained messages, also with those that the site has sent
// earlier. Live messages have the same flag, so only their place tells them apart. The replay has ended once a ping behind
// the SUBACK, and behind the acknowledgements of all replayed messages, has come back.

// farReplay is a line's state for that.
type farReplay struct {
	unacknowledged int
	replayEnd      receipt // of that ping
}

func (f *farSubscriber) beginReplay(connAck *packet.Packet) {
	if !connAck.SessionPresent {
		f.line.dialer.mayEcho = bridge.MayEcho(&f.line.session.Bridge.BridgeDefinition)
	}
	f.extendReplay() // the last line may have ended within the replay
}

func (f *farSubscriber) extendReplay() {
	if f.line.dialer.mayEcho {
		f.line.ping()
		f.replayEnd = f.line.lastPing
	}
}

// acknowledged follows the response to a replayed message, for which further ones may have waited.
func (f *farSubscriber) acknowledged() {
	f.unacknowledged--
	if f.unacknowledged == 0 && f.mayGoOn() {
		f.extendReplay()
	}
}

// mayGoOn bounds the replay, because a steady flow of live messages would extend it for ever.
func (f *farSubscriber) mayGoOn() bool {
	return f.line.site.ticks-f.line.began < ticksOf(f.line.settings.AckTimeout)
}

func (f *farSubscriber) awaitsReplay() bool {
	isOpen := f.id != 0 || f.line.confirmed < f.replayEnd.end || (f.unacknowledged > 0 && f.mayGoOn())
	return f.line.dialer.mayEcho && isOpen
}

// lacksEchoingFilter reports whether a replay of the site's messages is still to come. The far side may refuse another filter for ever.
func (f *farSubscriber) lacksEchoingFilter() bool {
	isSubscribed := func(r mqttlog.Route) bool { return mqttlog.FindRoute(f.far.Filters, r.Pattern) >= 0 }
	lacking := f.line.session.Bridge.BridgeDefinition
	lacking.In = slices.DeleteFunc(slices.Clone(lacking.In), isSubscribed)
	return bridge.MayEcho(&lacking)
}

// ownValue returns the site's retained message to which a replayed one has to yield, or nil. A new session gets all of the
// site's values. So the two sides would otherwise swap theirs, and the site would go back to a value that it has sent earlier.
func (in *inbound) ownValue(p incoming, subject string) *Message {
	l, site := in.line, in.line.site
	if !p.isReplay || !l.retains {
		return nil
	}
	_, route := bridge.Map(l.session.Bridge.Out, "", subject)
	if route == nil {
		return nil
	}
	own, _ := site.Broker.Read(site.registry().RetainedStream, site.registry().RetainedOf(subject))
	if own == nil {
		own = in.queuedRemoval(subject)
	}
	if own == nil || natsmap.HasBridge(own.Header, l.dialer.mark(), subject) {
		return nil
	}
	return own
}

// queuedRemoval returns the last queued message of a subject if that removes its retained message, or nil.
func (in *inbound) queuedRemoval(subject string) *Message {
	site := in.line.site
	if !site.registry().IsOpen() {
		return nil
	}
	queue := site.registry().QueueStream
	last, _ := site.Machine.StreamOf(queue).LastOfLiteral(subject)
	m, _ := site.Broker.Read(queue, last.Seq)
	if m == nil || len(m.Payload) > 0 || !natsmap.IsRetained(m.Header) {
		return nil
	}
	return m
}
