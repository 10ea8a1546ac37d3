package bridging

import (
	"bytes"
	"maps"
	"math"
	"slices"

	"holdfast/internal/mqtt/bridge"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/mqtt/packet"
	"holdfast/internal/mqtt/topictree"
)

// The far side responds to a subscription with its retained messages, also with those that have crossed before. That replay must
// repeat no command, and must bring no old value of the site back. Live messages have the same flag, so only their place tells
// them apart. Most brokers have ended the replay once a ping behind the SUBACK, and behind the acknowledgements of all replayed
// messages, has come back; late.go deals with the others. An old session is first drained in the same way, so that its waiting
// commands do not pass for a replay.
//
// A cut leaves the rest of a replay among those commands. Nothing shows which copies the far side has queued, so all are delivered.

// farReplay is a line's state for that.
type farReplay struct {
	unacknowledged int
	replayEnd      receipt // of that ping
	progressAt     uint64  // the tick of the CONNACK, or of the last SUBACK or dropped repetition
	isDraining     bool
	contestsAll    bool // this line sends all values, which the log may not show yet

	isDrained bool           // no message from before this line can follow a SUBACK
	repeating []string       // the patterns whose replay has begun
	copies    map[string]int // that have arrived, by the far side's topic

	hasKeptValues bool // a far side without the session may have lost its values too
	late          lateReplay
}

// contested has the site's retained values that the far side may have lacked at a SUBSCRIBE, by their sequences.
type contested struct {
	unconfirmed map[uint64]bool
	after       uint64
}

func (f *farSubscriber) beginReplay(connAck *packet.Packet) {
	l := f.line
	hasTwoWay := bridge.MayEcho(&l.session.Bridge.BridgeDefinition)
	f.isDrained = !connAck.SessionPresent
	f.hasKeptValues = connAck.SessionPresent
	switch {
	case !connAck.SessionPresent:
		l.dialer.mayEcho = hasTwoWay
	case len(f.far.Filters) > 0:
		f.isDraining = hasTwoWay || l.fetches()
	case !f.contestsAll: // Mosquitto may have left this session, with commands in it
		f.isDraining = hasTwoWay
	}
	if l.beganFinalized && !l.remembers() { // this line would outdate the digests
		l.dialer.write(mqttlog.BridgeStep{Action: mqttlog.ForgetCrossed})
	}
	f.progressAt = l.site.ticks
	f.extendReplay() // the last line may have ended within the replay
}

// mustFollowDrain reports whether the replay of a filter would do harm if it passed for waiting commands. A new filter misses
// messages while it waits, so it waits only if its replay could replace values of the site.
func (f *farSubscriber) mustFollowDrain(r mqttlog.Route) bool {
	alone := mqttlog.BridgeDefinition{In: []mqttlog.Route{r}, Out: f.line.session.Bridge.Out}
	return f.isSubscribed(r) || bridge.MayEcho(&alone)
}

// contest precedes a SUBSCRIBE.
func (f *farSubscriber) contest() {
	l := f.line
	if f.isDraining || (l.dialer.contested != nil && !f.contestsAll) || !bridge.MayEcho(&l.session.Bridge.BridgeDefinition) {
		return
	}
	l.dialer.contested = &contested{} // any value, unless the log knows better
	if unconfirmed := l.session.Bridge.Unconfirmed; unconfirmed != nil && !f.contestsAll && l.site.registry().IsOpen() {
		l.dialer.contested = &contested{unconfirmed: maps.Clone(unconfirmed), after: l.site.registry().LastRetained()}
	}
}

// expectRepeats follows a SUBACK.
func (f *farSubscriber) expectRepeats(pattern string) {
	l := f.line
	f.progressAt = l.site.ticks
	canTellCopies := l.fetches() || (l.losesRetainFlags() && l.dialer.winners() != nil)
	if canTellCopies && f.isDrained {
		f.repeating = append(f.repeating, pattern)
		f.late.contested = l.dialer.winners()
		f.prolongLate()
	}
}

func (f *farSubscriber) tickReplay() {
	d := f.line.dialer
	switch {
	case f.awaitsReplay():
		f.prolongLate()
	case f.isDraining:
		f.isDraining = false
		f.isDrained = f.mayGoOn() // after the timeout, commands may still wait
		f.line.sender.wake()
		f.proceed()
	default:
		f.tickLate()
		f.contestsAll = false
		d.contested = nil
		d.mayEcho = d.mayEcho && f.lacksEchoingFilter()
	}
}

// minds reports whether the end of the replay matters.
func (f *farSubscriber) minds() bool {
	return f.isDraining || len(f.repeating) > 0 || f.line.dialer.mayEcho || f.line.dialer.contested != nil
}

func (f *farSubscriber) extendReplay() {
	if f.minds() {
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
	return f.line.site.ticks-f.progressAt < ticksOf(f.line.settings.AckTimeout)
}

func (f *farSubscriber) awaitsReplay() bool {
	isOpen := f.id != 0 || f.line.confirmed < f.replayEnd.end || (f.unacknowledged > 0 && f.mayGoOn())
	return f.minds() && isOpen
}

// lacksEchoingFilter reports whether a replay of the site's messages is still to come. The far side may refuse another filter for ever.
func (f *farSubscriber) lacksEchoingFilter() bool {
	lacking := f.line.session.Bridge.BridgeDefinition
	lacking.In = slices.DeleteFunc(slices.Clone(lacking.In), f.isSubscribed)
	return bridge.MayEcho(&lacking)
}

// screen takes a retained message that may belong to a replay.
func (in *inbound) screen(p *packet.Packet, winners *contested) treatment {
	l, f := in.line, &in.line.subscriber
	_, subject, refusal := in.localTopic(p.Topic)
	if refusal != "" {
		return delivered // publish counts it
	}
	seq := l.site.registry().RetainedOf(subject)
	present, _ := l.site.Broker.Read(l.site.registry().RetainedStream, seq)
	if present == nil {
		seq = math.MaxUint64
		present = in.queuedRemoval(subject)
	}
	if in.newest[p.Topic].retained > 0 { // that is about to replace it
		present = nil
	}
	isOwn := present != nil && !natsmap.HasBridge(present.Header, l.dialer.mark(), subject)
	isEqual := present != nil && bytes.Equal(present.Payload, p.Payload)
	_, route := bridge.Map(l.session.Bridge.Out, "", subject)
	goesOut := route != nil && l.retains
	digest, last := mqttlog.ValueDigest(p.Payload), in.recall(p.Topic, subject)
	isCopy := digest != 0 && f.owesCopy(p.Topic) // a replay has no removals
	if isCopy {
		// A copy with news counts too, or an equal command behind it would be dropped in its place.
		f.countCopies(p.Topic, 1)
		f.noteSurvivor(p.Topic, subject, digest)
	}
	wasHeld := isCopy && f.hasHeld(p.Topic, subject, digest)
	if wasHeld {
		f.progressAt = l.site.ticks
	}
	if isOwn && goesOut && winners.has(seq) {
		if hasCrossed := wasHeld || (isCopy && last.has(digest)); !isEqual && !hasCrossed {
			l.dialer.countLoss(mqttlog.Withdrawn, p.Topic+" (the far side's retained value, which the site's own has replaced)")
		}
		return dropped
	}
	if !isCopy || !l.fetches() {
		return delivered
	}
	result := remembered
	switch {
	case last.lacksFlag && digest == last.anywhere && !isEqual:
		result = onlyRetained
	case digest == last.here, wasHeld:
		result = dropped
	case digest == last.anywhere: // another address of the same broker
	case isEqual && !last.lacksFlag && (goesOut || !isOwn): // it has crossed without a digest
	case last.anywhere == 0 && isOwn && goesOut && l.isTwoWay(present):
		// The site's value has crossed without a digest, or not at all. Either may be the newer one, so each side keeps its own.
		l.dialer.countLoss(mqttlog.Withdrawn, p.Topic+" (the far side retains another value than the site; publish the right one again)")
	default:
		return delivered
	}
	f.progressAt = l.site.ticks
	return result
}

// winners returns the site's own values to which a replayed message yields, or nil. The far side is about to get those, as a
// new session gets all of them. So the two sides would otherwise swap theirs.
func (d *dialer) winners() *contested {
	if d.mayEcho {
		return &contested{}
	}
	return d.contested
}

func (c *contested) has(seq uint64) bool {
	return c != nil && (seq > c.after || c.unconfirmed[seq])
}

// owesCopy reports whether the replay has another copy of a topic. Each matching filter brings one, ahead of any later command.
func (f *farSubscriber) owesCopy(topic string) bool {
	if len(f.repeating) == 0 {
		return false
	}
	subject, _ := natsmap.Subject(topic)
	owed := 0
	for _, pattern := range f.repeating {
		if topictree.Matches(pattern, subject) {
			owed++
		}
	}
	return f.copies[topic] < owed
}

func (f *farSubscriber) countCopies(topic string, count int) {
	if f.copies == nil {
		f.copies = map[string]int{}
	}
	f.copies[topic] += count
}

// queuedRemoval returns the last queued message of a subject if that is a removal which has yet to cross, or nil.
func (in *inbound) queuedRemoval(subject string) *Message {
	site := in.line.site
	if !site.registry().IsOpen() {
		return nil
	}
	queue := site.registry().QueueStream
	last, _ := site.Machine.StreamOf(queue).LastOfLiteral(subject)
	if !in.line.session.Holds(queue, last.Seq) { // the stream also has the messages that wait only for devices
		return nil
	}
	m, _ := site.Broker.Read(queue, last.Seq)
	if m == nil || len(m.Payload) > 0 || !natsmap.IsRetained(m.Header) {
		return nil
	}
	return m
}
