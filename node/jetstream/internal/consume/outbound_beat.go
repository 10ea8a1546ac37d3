package consume

import (
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// A source replaces a consumer that is silent for 10 s, or for three of the heartbeat intervals that the
// response to its request names. It then discards the message that was crossing. So a line with large messages
// needs a long interval. But nats-server then also takes that long to notice that a restored or wiped origin
// has lost the consumer. So it gets the long interval only where large messages occur. A source of Holdfast
// notices such a loss in another way, and always gets it.

const (
	// largeMessage is the size in bytes above which a message takes more than 4 s on the slowest line.
	largeMessage = 32 << 10
	// longInterval is the announced interval. Three of them cover quietBeat and line.LongestCrossing.
	longInterval = time.Minute
	// longThreshold keeps a consumer without a subscriber until its source has given it up.
	longThreshold = int64(4 * longInterval)
	// busyBeat is the real interval. It also suits an older nats-server, which ignores the announced one.
	// quietBeat is that of an idle consumer for a source of Holdfast.
	busyBeat  = int64(4 * time.Second)
	quietBeat = int64(30 * time.Second)
	// replaceTime is how long a source may need to replace a consumer after it was told of a gap.
	replaceTime = int64(5 * time.Second)
)

// announcement is the heartbeat interval that a source was told.
type announcement uint8

const (
	announcedElsewhere announcement = iota // by an earlier leader
	announcedShort
	announcedLong
)

// Announce sets the heartbeat interval in the response to a source's request for a consumer.
func (cs *Set) Announce(m *machine.Consumer, info *server.ConsumerInfo) {
	c := cs.byIncarnation[m.Incarnation()]
	if c == nil || !c.replaceable() {
		return
	}
	c.push.announced = announcedShort
	if cs.sendsLarge || wire.LineTermsOf(c.config().Metadata) != (wire.LineTerms{}) || m.NextSize(cs.Machine.Stamp()) > largeMessage {
		config := *info.Config
		config.Heartbeat = max(config.Heartbeat, longInterval)
		info.Config, c.push.announced = &config, announcedLong
	}
	c.wakeAt(later(c.lastActive, int64(c.config().InactiveThreshold))) // the threshold depends on the announcement
}

// mayWaitLong reports whether the consumer has a source that may have been told the long interval.
func (c *consumer) mayWaitLong() bool { return c.replaceable() && c.push.announced != announcedShort }

// prepareForLarge reports whether all sources on the consumer's line will wait for a large message. It makes
// the others ask again.
func (c *consumer) prepareForLarge(now int64) (ready bool) {
	ready = true
	for owner := range c.push.out.Owners {
		other := (*consumer)(owner.(*lineOwner))
		p := other.push
		other.set.sendsLarge = true
		if other.replaceable() && p.announced != announcedLong && p.out.terms == (wire.LineTerms{}) && !p.dismissed {
			other.dismiss()
			ready, c.push.out.holdUntil = false, now+replaceTime // the responses should not wait behind the message
		}
	}
	return ready
}

// dismiss makes the source ask for another consumer, by a heartbeat that shows a gap.
func (c *consumer) dismiss() {
	c.push.dismissed = true
	c.set.sendHeartbeat(c.push.subject, c, nil)
}

// beat sends a heartbeat across the line.
func (c *consumer) beat(now int64) {
	p := c.push
	p.out.beatAt = now
	var stalled []byte
	if token := p.out.Overdue(now); token != "" {
		stalled = c.appendFlowSubject(nil, token)
	}
	c.set.sendHeartbeat(p.subject, c, stalled)
}

// runOutboundDue sends the heartbeat and the mark that are due.
func (c *consumer) runOutboundDue(now int64) {
	out := c.push.out
	interval := busyBeat
	if !out.Waits() && !c.push.dismissed {
		if interval = max(interval, c.push.heartbeat); out.terms != (wire.LineTerms{}) {
			interval = quietBeat
		}
	}
	if now-out.beatAt >= interval {
		if !out.Waits() || out.Awaits() { // a mark alone shows that a consumer in the queue is alive
			c.beat(now)
		}
		if out.Waits() {
			c.mark(now)
		} else {
			c.confirmFlow(1)
		}
	}
	c.wakeAt(later(out.beatAt, interval))
}
