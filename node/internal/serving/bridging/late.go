package bridging

import (
	"slices"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/mqtt/packet"
	"holdfast/internal/mqtt/topictree"
)

// MQTT does not order a replay and a ping, and Aedes responds to pings in the middle of one. So copies can come late.
//
// The rule: behind the ping, a message is a copy only if its topic is still owed one, and a fact says so. Either live messages
// lack the retain flag on this line, or the far side is known to have held that very value. All others are live.

// maxReplayPause ends the wait for late copies. The far side may have lost a value, and an equal command would pass for its copy.
const maxReplayPause = 5 * ticksPerSecond

// lateReplay is a line's state for the late copies.
type lateReplay struct {
	contested *contested
	activeAt  uint64  // the last tick with a sign that the replay goes on
	end       receipt // of the ping behind the pause
	// held has the digests that a copy may have, for the far topics that this line has changed. The first is that at the
	// SUBSCRIBE. The others count too, because a broker may read a value only when its turn comes.
	held map[string][]uint64
}

func (f *farSubscriber) prolongLate() {
	f.late.activeAt = f.line.site.ticks
	f.late.end = receipt{}
}

func (f *farSubscriber) tickLate() {
	l := f.line
	hasPinged := f.late.end.end != 0
	switch {
	case len(f.repeating) == 0, !f.mayGoOn(), hasPinged && l.confirmed >= f.late.end.end:
		f.repeating = nil
		f.copies = nil
		f.late = lateReplay{}
	case l.receiver.retry.failures > 0: // further copies may wait for an acknowledgement
		f.prolongLate()
	case !hasPinged && l.site.ticks-f.late.activeAt >= maxReplayPause: // a stalled line is no pause of the far side
		l.ping()
		f.late.end = l.lastPing
	}
}

// noteSent keeps the digest that an outgoing value is about to replace in the log.
func (f *farSubscriber) noteSent(c *crossing) {
	if f.isSettled && len(f.repeating) == 0 {
		return
	}
	farSubject, _ := natsmap.Subject(c.farTopic)
	isRequested := f.id != 0 && topictree.Matches(f.route.Pattern, farSubject)
	var held []uint64
	if isRequested || f.owesCopy(c.farTopic) {
		held = f.heldValues(c.farTopic, c.subject)
	}
	if f.late.held == nil {
		f.late.held = map[string][]uint64{}
	}
	f.late.held[c.farTopic] = append(held, c.digest)
}

func (f *farSubscriber) heldValues(farTopic, subject string) []uint64 {
	if held := f.late.held[farTopic]; held != nil {
		return held
	}
	return []uint64{f.line.receiver.recall(farTopic, subject).here}
}

// hasHeld reports whether a topic had a value at the SUBSCRIBE, and has had this one then or since.
func (f *farSubscriber) hasHeld(farTopic, subject string, digest uint64) bool {
	held := f.heldValues(farTopic, subject)
	return held[0] != 0 && slices.Contains(held, digest)
}

// noteSurvivor takes a copy. A known value that this line has not sent shows that the far side still has its values.
func (f *farSubscriber) noteSurvivor(farTopic, subject string, digest uint64) {
	held := f.heldValues(farTopic, subject)
	isSent := f.late.held[farTopic] != nil && held[len(held)-1] == digest
	if held[0] == digest && !isSent {
		f.hasKeptValues = true
	}
}

// screenLate takes a retained message behind the ping, whose topic is owed a copy.
func (in *inbound) screenLate(p *packet.Packet) treatment {
	l, f := in.line, &in.line.subscriber
	f.prolongLate()
	_, subject, _ := in.localTopic(p.Topic)
	isKnown := f.hasKeptValues && f.hasHeld(p.Topic, subject, mqttlog.ValueDigest(p.Payload))
	if len(p.Payload) > 0 && (isKnown || l.losesRetainFlags()) {
		return in.screen(p, f.late.contested)
	}
	// It may be a copy with news, so nothing behind it is dropped in its place.
	f.countCopies(p.Topic, len(f.repeating))
	l.suspectEcho(p)
	return delivered
}
