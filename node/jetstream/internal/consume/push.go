package consume

import (
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/reserved"
	"holdfast/node/machine"
)

// pushWindow is how many messages one Deliver of a push consumer hands out.
const pushWindow = 1000

// listener is the destination of a push consumer: an exact subject, and a queue group that may be
// empty.
type listener struct{ subject, queue string }

// push is the additional state of a push consumer.
type push struct {
	listener  listener
	subject   []byte // listener.subject as bytes
	active    bool   // the destination has a subscriber, and forbidden is false
	forbidden bool   // followRights has refused the deliveries
	relays    bool   // a stream stored them at that check
	heartbeat int64  // interval in nanoseconds, 0 for none
	nextBeat  int64
	burstEnd  int64 // when the last deliveries are to be confirmed, ahead of a later heartbeat; 0 for never
	flow      *flow // nil without flow control
	unheeded  int   // heartbeats that have asked for a reset

	awaitsRight bool // the next message is forbidden; see permitted
	missedBeat  bool // the subscriber may not have got the last heartbeat; see watcher.go

	goneKeys [][]string // the subjects that wait for a notice; see notice.go

	out       *outbound // nil unless a source subscribes across a leaf connection
	announced announcement
	dismissed bool // the source was told to ask for another consumer
	gaps      gapWatch
	vouched   bool // see vouchBefore

	// See position.go.
	requested     bool // a request has created or reset the consumer in this tenure
	foreign       bool // the subscriber has a position from another history
	loggedForeign bool
	unlistedUntil int64 // see awaitsWatch; 0 until the subscriber is missed
	askedForReset bool  // the present subscriber was told that the consumer awaits a reset
}

// updatePush follows the push settings in the consumer's configuration.
func (c *consumer) updatePush(now int64) {
	config := c.config()
	if config.DeliverSubject == "" {
		return // a pull consumer never becomes a push consumer
	}
	if c.push == nil {
		c.push = &push{gaps: gapWatch{settled: c.machine.LastGiven()}}
	}
	p := c.push
	if to := (listener{config.DeliverSubject, config.DeliverGroup}); p.listener != to {
		c.unwatch()
		p.listener, p.subject = to, []byte(to.subject)
		c.set.listeners[to] = append(c.set.listeners[to], c)
		p.active = c.set.Bus.Watch(to.subject, to.queue) && !p.forbidden
		if reserved.Destination(p.subject) {
			c.set.Logger.Warn("consumer delivers nothing: its deliver subject is reserved; give it another one or delete it", "consumer", c.key, "deliver_subject", to.subject)
		}
	}
	if heartbeat := int64(config.Heartbeat); heartbeat != p.heartbeat {
		p.heartbeat, p.nextBeat = heartbeat, later(now, heartbeat)
		c.wakeAt(p.nextBeat)
	}
	if !config.FlowControl {
		p.flow = nil
	} else if p.flow == nil {
		p.flow = newFlow()
	}
	c.startWaiting()
}

// unwatch removes a push consumer from its destination.
func (c *consumer) unwatch() {
	if c.push == nil || c.push.listener == (listener{}) {
		return
	}
	c.leaveLine()
	from := c.push.listener
	rest := slices.DeleteFunc(c.set.listeners[from], func(other *consumer) bool { return other == c })
	c.set.listeners[from] = rest
	if len(rest) == 0 {
		delete(c.set.listeners, from)
		c.set.Bus.Unwatch(from.subject, from.queue)
	}
}

// unwatchAll removes all consumers of the Set from their destinations.
func (cs *Set) unwatchAll() {
	for _, c := range cs.byIncarnation { // the order of the map has no effect
		c.unwatch()
	}
}

// interestChanged follows the subscribers of push consumers as they come and go.
func (cs *Set) interestChanged(subject, queue string, listens bool) {
	now := cs.Node.Now()
	listens = listens || queue == "" && cs.SubscribedLocally(subject)
	for _, c := range cs.listeners[listener{subject, queue}] {
		c.followInterest(listens, now)
	}
}

// followInterest starts or stops the deliveries of a push consumer.
func (c *consumer) followInterest(listens bool, now int64) {
	p := c.push
	listens = listens && !p.forbidden
	if listens && !p.active && c.fillsRetained() {
		c.restart()
	}
	p.active, p.askedForReset, p.unlistedUntil, c.lastActive = listens, false, 0, now
	c.claim()
	if !listens && !c.replaceable() {
		p.dismissed = false // the next subscriber may be another one
	}
	if !listens && p.flow != nil {
		p.flow = newFlow() // the next subscriber owes no response
		c.noteFailure(now)
		c.leaveLine()
	}
	if threshold := c.threshold(); threshold > 0 {
		c.wakeAt(later(now, threshold))
	}
	c.schedule()
}

// Subscribed reports whether anybody subscribes to exactly that subject, outside a queue group.
func (cs *Set) Subscribed(subject string) bool {
	listens := cs.Bus.Watch(subject, "")
	if len(cs.listeners[listener{subject: subject}]) == 0 { // otherwise a push consumer needs the watch
		cs.Bus.Unwatch(subject, "")
	}
	return listens
}

// RecheckInterest checks again whether a subject has a subscriber, because a fetcher or a stream of
// this front end has subscribed or unsubscribed.
func (cs *Set) RecheckInterest(subject string) {
	if len(cs.listeners[listener{subject: subject}]) > 0 && !reserved.Destination([]byte(subject)) {
		cs.interestChanged(subject, "", cs.Bus.Watch(subject, ""))
	}
}

// advancePush proposes the next delivery of a push consumer.
func (c *consumer) advancePush(now int64) {
	p := c.push
	c.recheckRelay(now)
	c.askForReset()
	c.reportGaps(now)
	if !p.active || c.machine.AwaitsReset() || p.flow.stalled() {
		c.giveUp(now)
		return
	}
	if c.holdBack(now) || c.holdRelay(now) || c.awaitsWatch(now) {
		return
	}
	timestamp := c.dueBy(now)
	if c.machine.Ready(timestamp) == 0 {
		if len(p.goneKeys) > 0 {
			c.sendGoneKeys(now)
			return
		}
		if p.out != nil {
			c.setBlocked("")
		}
		c.announceLastGap()
		c.pace.caughtUp(c)
		c.makeUpForBeat(now)
		c.nothingToDeliver(now)
		return
	}
	messages := pushWindow
	if c.pace != nil {
		if messages = c.pacedMessages(now, timestamp); messages == 0 {
			return
		}
	}
	if p.out != nil {
		c.deliverOutbound(now, timestamp, messages)
		return
	}
	bytes := MaxDeliverBytes
	if p.flow != nil {
		bytes = min(bytes, max(p.flow.window-p.flow.pending, 1))
	}
	c.addDeliver(nil, messages, bytes)
}

// sendToPush sends one message to the deliver subject.
func (c *consumer) sendToPush(delivery *machine.Delivery, m machine.Message, now int64) {
	if out := c.push.out; out != nil && len(m.Header)+len(m.Payload) > out.maxPayload() {
		c.beat(now) // the message has taken the place of a removed one; the source sees the gap and asks again
		return
	}
	c.announceGapBefore(delivery)
	c.vouchBefore(m.Header)
	size := len(m.Subject) + len(c.set.address) + len(m.Header) + len(m.Payload)
	c.set.send(c.push.subject, &m)
	c.pace.sent(delivery, size, now)
	if c.push.flow != nil && c.stream != nil {
		c.stream.handedOut = max(c.stream.handedOut, delivery.StreamSeq)
	}
	if c.push.heartbeat > 0 {
		c.push.nextBeat = later(now, c.push.heartbeat)
	}
	if (c.push.heartbeat > burstPause || c.push.out != nil) && c.config().AckPolicy == server.AckFlowControl {
		c.push.burstEnd = later(now, burstPause)
		c.wakeAt(c.push.burstEnd)
	}
	if c.push.out != nil {
		c.sentOutbound(delivery.StreamSeq, size, now)
	} else if c.push.flow != nil && c.machine.RelaysInto() == nil { // holdRelay slows down deliveries to a stream
		c.accountFlow(size)
	}
}

// runPushDue sends the heartbeat or the flow control request that is due.
func (c *consumer) runPushDue(now int64) {
	p := c.push
	if p.heartbeat == 0 {
		return
	}
	if p.burstEnd > now {
		c.wakeAt(p.burstEnd)
	} else if p.burstEnd != 0 {
		if p.burstEnd = 0; p.active {
			c.confirmFlow(1)
		}
	}
	if p.out != nil {
		c.runOutboundDue(now)
		return
	}
	if due := p.nextBeat; now >= due {
		p.missedBeat = !p.active
		hasRepeated := p.active && c.repeatToWatcher(now)
		if p.active && !hasRepeated {
			var stalled []byte
			if p.flow != nil {
				stalled = p.flow.reply
			}
			c.set.sendHeartbeat(p.subject, c, stalled)
			c.warnOfMissingReset()
			c.confirmFlow(1)
		}
		p.nextBeat = nextBeat(due, p.heartbeat, now)
	}
	c.wakeAt(p.nextBeat)
}
