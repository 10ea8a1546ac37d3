package broker

import (
	"math"
	"slices"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/topictree"
	"holdfast/node/machine"
)

// The rule: a subscription that gets a replay ends with the current value, also if one publisher changes it during the SUBSCRIBE.
//
// The log has all values in their order. But a value with QoS 0 goes live through NATS, which may not know the subscription yet, and
// may be faster or slower than the log. So the log corrects NATS for as long as a subscription is new:
//
//	the log has a value with QoS 0 that the subscription lacks   the host sends it from there
//	a value with QoS 1 or 2 follows a newer one from NATS        the subscription lacks the newer one again
//	NATS brings a value that the log has sent or replaced        the subscription does not get it
//
// A value from the log has the retain flag if it has already gone live at this host, because it is then older than the
// subscription, or a repetition. Otherwise it stands in for the live message, which the subscription will not get.
//
// A durable session gets its values with QoS 1 or 2 from the machine, and the others wait in the host's queue for the SUBACK:
//
//	a waiting value is newer than the session's    it also waits for the session's replay
//	a waiting value is older                       it is dropped, as QoS 0 may be
//	the host's replay may have a newer value       it waits for the session's value
//
// A client may tell its subscriptions apart by their identifiers. So the host's queue has each waiting value for all of them,
// except for a subscription that gets this value from the session's replay.

// newTicks is how long a subscription is new after its SUBACK. A value that NATS has not brought is in the log by then, whichever
// retain_delay the leader has.
const newTicks = recentTicks + 2*ticksPerSecond

// currentValues has the recent values that the host has seen, both live and in the log.
type currentValues struct {
	replays  uint64 // counts the replays that subscriptions have asked for
	newUntil uint64 // the tick from which no subscription is new
	live     recent[string, liveValue]
	logged   recent[publisherTopic, loggedValue]
	heard    recent[publisherTopic, uint64] // the number of the last value that has come through NATS
}

// newcomer says when a subscription got its replay, and for how long it is new.
type newcomer struct {
	replay    uint64 // currentValues.replays at its last SUBSCRIBE with a replay
	startedIn uint64 // the applied index at the SUBACK that has made it new; the highest number until then
	newUntil  uint64 // a tick
}

// liveValue is the last value of a topic that this host has given to its subscriptions.
type liveValue struct {
	replays uint64   // currentValues.replays at that time
	ahead   position // of a value that has gone live ahead of the log; zero once the log has it
}

type publisherTopic struct {
	from    mqttlog.Connection
	subject string
}

// loggedValue is a publisher's last value of a topic in the log.
type loggedValue struct {
	number uint64    // of its position
	index  uint64    // of its entry
	live   liveValue // when that entry was applied
}

// lacks reports whether a new subscription needs a value with QoS 0 from the log.
func (n *newcomer) lacks(v *loggedValue) bool {
	if n.replay <= v.live.replays { // a live value follows the replay
		return v.live.ahead.number == 0
	}
	return v.index > n.startedIn // otherwise the replay has it
}

// expectReplay follows a SUBSCRIBE that gets a replay.
func (h *host) expectReplay(c *conn, filter *mqttlog.Subscription) {
	c.subscribedIn = math.MaxUint64
	at, _ := c.findSubscription(filter)
	sub := c.subscriptions[at]
	if h.ticks >= sub.newUntil {
		sub.startedIn = math.MaxUint64
	}
	h.current.replays++
	sub.replay = h.current.replays
	h.keepNew(sub)
}

// followSubAck follows the response to a request with these replays.
func (h *host) followSubAck(c *conn, replays []*replay) {
	if c.intents == nil {
		c.subscribedIn = min(c.subscribedIn, h.Machine.Applied())
	}
	for _, r := range replays {
		if at, exists := c.findSubscription(&r.options); exists && c.subscriptions[at].replay != 0 {
			sub := c.subscriptions[at]
			sub.startedIn = min(sub.startedIn, h.Machine.Applied())
			h.keepNew(sub)
		}
	}
	if c.durable && slices.ContainsFunc(replays, func(r *replay) bool { return r.options.QoS > 0 }) {
		h.awaitSessionReplay(c, replays[0])
	}
}

func (h *host) keepNew(sub *subscription) {
	sub.newUntil = h.ticks + newTicks
	h.current.newUntil = sub.newUntil
}

func (h *host) hasNewcomers() bool { return h.ticks < h.current.newUntil }

// newcomersOf returns the connections that have a new subscription to a subject, which meets a condition.
func (h *host) newcomersOf(subject string, meets func(*newcomer) bool) map[*conn]bool {
	if !h.hasNewcomers() {
		return nil
	}
	found := map[*conn]bool{}
	for _, list := range h.matcher.filters.Match(nil, subject) {
		for _, sub := range *list {
			if h.ticks < sub.newUntil && meets(&sub.newcomer) {
				found[sub.conn] = true
			}
		}
	}
	return found
}

// takeLiveValue follows a device's retained message that goes live outside the log. It returns the receivers that still need it.
func (h *host) takeLiveValue(subject string, at position, receivers []receiver) []receiver {
	if at.number == 0 {
		return receivers
	}
	key := publisherTopic{at.from, subject}
	if at.from.Host != h.Host {
		h.current.heard.put(key, at.number)
	}
	logged := h.current.logged.get(key)
	if at.number > logged.number {
		h.noteLiveValue(subject, at)
		return receivers
	}
	isReplaced := at.number < logged.number
	served := h.newcomersOf(subject, func(n *newcomer) bool { return isReplaced || n.lacks(&logged) })
	return slices.DeleteFunc(receivers, func(r receiver) bool { return served[r.conn] })
}

func (h *host) noteLiveValue(subject string, ahead position) {
	if h.hasPeers { // only the values of other hosts can be missed
		h.current.live.put(subject, liveValue{replays: h.current.replays, ahead: ahead})
	}
}

// followValue follows a committed publish, after its live delivery.
func (h *host) followValue(e *machine.MQTTEvent, timestamp int64) {
	if e.Outcome != mqttlog.Done || !e.Has(mqttlog.RetainedCopy) {
		return
	}
	m := h.store.readCommitted(e, timestamp)
	if m == nil {
		return
	}
	if !e.Has(mqttlog.Live) {
		h.followLateCopy(m)
		return
	}
	at := position{from: e.From, number: e.Request}
	if e.Has(mqttlog.WithWill) { // it follows all messages of its connection
		at.number = math.MaxUint64
	}
	if h.mayHavePassedValues(at) {
		h.current.logged.put(publisherTopic{at.from, m.subject}, loggedValue{number: at.number})
	}
	h.noteLiveValue(m.subject, position{})
	h.orderWithSessions(m, at)
}

// mayHavePassedValues reports whether earlier values of a publisher may still go live after a committed one. Those of a
// publisher at this host can wait only in its pipeline.
func (h *host) mayHavePassedValues(at position) bool {
	if at.from.Host != h.Host {
		return true
	}
	c := h.byNumber[at.from.Number]
	return c != nil && c.pipeline.finished+1 < at.number
}

// followLateCopy follows the stored copy of a value with QoS 0, and sends it to the new subscriptions that lack it.
func (h *host) followLateCopy(m *message) {
	at, _ := h.readOrder(m.header)
	if at.number == 0 {
		return
	}
	value := loggedValue{number: at.number, index: h.Machine.Applied(), live: h.current.live.get(m.subject)}
	if ahead := value.live.ahead; ahead.from == at.from && ahead.number == at.number {
		h.current.live.put(m.subject, liveValue{replays: value.live.replays})
	}
	// A value of this host goes live after the SUBSCRIBE, or else it precedes that in the log.
	if at.from.Host == h.Host {
		if at.hasTwin { // the twin can pass the earlier values that still wait in their publisher's pipeline
			h.current.logged.put(publisherTopic{at.from, m.subject}, loggedValue{number: at.number})
		}
		return
	}
	h.current.logged.put(publisherTopic{at.from, m.subject}, value)
	lacking := h.newcomersOf(m.subject, func(n *newcomer) bool { return n.lacks(&value) })
	if len(lacking) == 0 {
		return
	}
	m.retain, m.position = true, at
	m.isBehind = true
	receivers := h.matcher.match(m.subject, arrival{retain: true, hasTwin: at.hasTwin})
	receivers = slices.DeleteFunc(receivers, func(r receiver) bool { return !lacking[r.conn] })
	if h.current.heard.get(publisherTopic{at.from, m.subject}) >= at.number { // MQTT-3.3.1-9
		for i := range receivers {
			receivers[i].setRetain()
		}
	}
	h.queueFor(receivers, m)
}

// awaitSessionReplay makes the messages that have arrived since a SUBSCRIBE wait for the session's replay. The wait begins with the
// first message on a topic that may be in that replay. An empty replay stands before that message, because nothing overtakes a replay.
func (h *host) awaitSessionReplay(c *conn, first *replay) {
	o, registry := &c.outbound, h.registry()
	at := -1
	for i := len(o.queue) - 1; i >= 0 && o.queue[i].replay != first; i-- {
		if m := o.queue[i].message; m != nil && registry.IsOpen() {
			if stored, _ := registry.RetainedAt(m.subject); stored.QoS > 0 {
				at = i
			}
		}
	}
	if at < 0 {
		return
	}
	empty := outgoing{replay: &replay{started: true}, after: c.lastQueued(), queuedAt: h.Machine.Stamp(), queuedTick: o.queue[at].queuedTick}
	o.queue = slices.Insert(o.queue, at, empty)
	o.replays++
	o.examineAgain()
}

// orderWithSessions follows a committed value, for the durable connections that wait for a SUBACK.
func (h *host) orderWithSessions(value *message, at position) {
	if !h.hasNewcomers() {
		return
	}
	for _, r := range h.matcher.match(value.subject, arrival{}) {
		c, o := r.conn, &r.conn.outbound
		if !c.durable || c.subscribedIn < h.Machine.Applied() || len(o.queue) == 0 {
			continue
		}
		last := o.queue[len(o.queue)-1].message
		isInQueue := last != nil && last.location == value.location
		comesFromSession := !isInQueue
		for i := range o.queue {
			switch out := &o.queue[i]; {
			case out.replay == nil || !topictree.Matches(out.replay.options.Pattern, value.subject):
			case out.replay.options.QoS > 0: // the session's replay has it, even if the queue has it for another subscription
				comesFromSession = true
			case !isInQueue: // the session has it for another subscription, and this replay may have a later value
				out.after = c.lastQueued()
				out.queuedAt = h.Machine.Stamp()
			}
		}
		if comesFromSession {
			h.dropOlderValues(c, value, at)
		}
	}
}

// dropOlderValues removes the values from a connection's queue that a committed one is about to overtake.
func (h *host) dropOlderValues(c *conn, value *message, at position) {
	o := &c.outbound
	o.queue = slices.DeleteFunc(o.queue, func(out outgoing) bool {
		m := out.message
		if m == nil || !m.retain || m.subject != value.subject {
			return false
		}
		if m.location == value.location || (m.position.from == at.from && m.position.number > at.number) {
			return false
		}
		h.discharge(c, &out)
		return true
	})
	o.examineAgain()
}

// examineAgain follows a change in the middle of the queue; see overtake.go.
func (o *outbound) examineAgain() {
	o.overtaking = overtaking{fence: o.overtaking.fence, fencedAt: o.overtaking.fencedAt}
}
