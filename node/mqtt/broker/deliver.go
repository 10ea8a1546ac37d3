package broker

import (
	"slices"
	"time"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/packet"
	"holdfast/internal/mqtt/sparkplug"
	"holdfast/node/machine"
)

const (
	// sliceBytes and sliceMessages are the most that one connection gets before the others have their turn.
	sliceBytes    = 64 << 10
	sliceMessages = 2048
	// sliceSearch is the same for the steps of its search for retained messages.
	sliceSearch = 4096
	// outgoingBytes is about the RAM of a place in a connection's queue.
	outgoingBytes = 112
)

// outbound has the messages for one connection.
type outbound struct {
	queue       []outgoing // those that the machine does not keep for it
	queueBytes  int
	ackedBytes  int      // the part of queueBytes with QoS 1 or 2
	overflow    overflow // see missed.go
	replays     int      // in the queue
	sent        uint64   // the number of the last delivery of the session's window that was dealt with
	extraSent   uint64   // of those deliveries, the ones with IsExtra
	newestSent  int64    // the highest log time among their messages, once all copies are sent
	flights     []flight // in the order in which they were sent
	uncommitted int      // flights in the step awaitsCommit
	lastID      uint16   // unless the connection is durable
	wrapped     bool     // lastID has overflowed since there was no flight

	space      int  // bytes for the next write, or 0 before hasSpace has asked
	isAllSpace bool // the port has offered no more than that
	full       bool // the socket is far behind
	unreadable bool // the next message waits for its repair
	receiver   int  // the place in matcher.receivers plus one, during a match

	copies     claimList
	overtaking overtaking
}

// outgoing is a message in the queue of a connection, or the retained messages of a new subscription.
type outgoing struct {
	message   *message
	replay    *replay
	group     string
	after     uint64 // the number of the session's message that it follows; see lastQueued
	queuedAt  int64  // the log's time; see hasSentAllBefore
	afterCopy int64  // the log's time of the copy that it follows, or 0
	isExtra   bool   // it follows the copy for another identifier, which counts for the message's bytes
	// queuedTick is for laggards.go, because queuedAt stands still while nothing is written. It may overflow.
	queuedTick uint32
	conditions
	mqttlog.Terms
}

// lastQueued returns the number that the last message in the session's queue will have. A connection gets the messages of
// that queue and of its own in the order of their arrival, with the exception in overtake.go.
// The number is too high while the session has yet to find the retained messages of a subscription.
//
// It is the number of a delivery without the extra copies before it, because nobody knows yet how many copies a waiting message
// will have. So compare it with lastSent.
func (c *conn) lastQueued() uint64 {
	if !c.holdsSession() {
		return c.lastSent()
	}
	last := c.outbound.sent
	if unsent := c.session.Window(last); len(unsent) > 0 {
		last = unsent[len(unsent)-1].Number
	}
	return last - c.session.ExtraCopies() + c.session.Waiting()
}

// lastSent returns the number of the session's last message whose copies were all dealt with.
func (c *conn) lastSent() uint64 { return c.outbound.sent - c.outbound.extraSent }

// hasSentAllBefore reports whether the next delivery of the session shows that nothing older than a time of the log waits.
// It corrects a result of lastQueued from that time, whose spare numbers have gone to later messages.
func (h *host) hasSentAllBefore(c *conn, logTime int64) bool {
	unsent := c.session.Window(c.outbound.sent)
	// A shared message can enter the window ahead of the session's own.
	if len(unsent) == 0 || unsent[0].Group() != "" {
		return false
	}
	// A mirror has the times of its origin.
	if stream := h.Machine.StreamOf(unsent[0].Place().Stream); stream == nil || stream.Config().Mirror != nil {
		return false
	}
	return h.nextDeliveryTime(c) >= logTime
}

// precedesWindow reports whether the next delivery of the session comes later in the same entry as a message, which may be nil.
// lastQueued cannot tell, because the host sees the state only after a whole entry.
func (h *host) precedesWindow(c *conn, m *message) bool {
	unsent := c.session.Window(c.outbound.sent)
	if m == nil || len(unsent) == 0 {
		return false
	}
	stream := h.Machine.StreamOf(unsent[0].Place().Stream)
	if stream == nil {
		return false
	}
	next, exists := stream.Message(unsent[0].Place().Seq)
	return exists && next.Location.Index == m.location.Index && next.Location.Offset > m.location.Offset
}

// sendOrQueue sends a message at once if nothing waits before it. Otherwise it queues the message, and sets out.message to the
// copy that the queue has. So a message that nobody has to wait for needs no allocation.
func (h *host) sendOrQueue(c *conn, out *outgoing) {
	o := &c.outbound
	if len(c.out) > 0 && !c.hasSpace() {
		h.write(c)
	}
	if c.lingering != notLingering {
		h.sendLast(c, out)
		return
	}
	isFirst := len(o.queue)+len(o.copies.claims) == 0 && c.lastQueued() == c.lastSent()
	isFirst = isFirst && c.pipeline.empty() // clients expect the PUBACK or PUBREC before their own message
	if isFirst && !o.full && c.mayFly(out.QoS) && h.unsentBytes < maxPumpBytes && c.hasSpace() {
		h.sendLive(c, out)
		return
	}
	out.message = h.queue(c, *out)
}

// queue adds a message to the queue of a connection. A client that does not read loses its own messages, and no others.
// It returns the form of the message that further queues share. A dropped message is not copied.
func (h *host) queue(c *conn, out outgoing) *message {
	o := &c.outbound
	out.isExtra = len(o.queue) > 0 && o.queue[len(o.queue)-1].message == out.message
	if !out.isExtra && !h.hasQueueSpace(o, out.QoS) && !h.takeSpace(c, &out) {
		h.countDrop(c, out.QoS)
		return out.message
	}
	m := out.message.kept()
	out.message = m
	h.liveBytes += m.bytesToQueue()
	m.queues++
	o.addBytes(out.QoS, out.bytes())
	out.after = c.lastQueued()
	out.queuedAt, out.queuedTick = h.Machine.Stamp(), uint32(h.ticks)
	out.afterCopy = o.copies.newest()
	out.conditions = h.conditionsFor(c, m)
	o.queue = append(o.queue, out)
	h.markDirty(c)
	return m
}

// bytesToQueue returns the RAM that a message takes if one more queue gets it.
func (m *message) bytesToQueue() int {
	if m.queues > 0 {
		return outgoingBytes
	}
	return outgoingBytes + m.size()
}

func (out *outgoing) bytes() int {
	if out.isExtra {
		return outgoingBytes
	}
	return out.message.size()
}

func (o *outbound) addBytes(qos byte, bytes int) {
	o.queueBytes += bytes
	if qos > 0 {
		o.ackedBytes += bytes
	}
}

// hasQueueSpace keeps a quarter of each limit for QoS 1 and 2, so that a flood with QoS 0 displaces no acknowledged message.
func (h *host) hasQueueSpace(o *outbound, qos byte) bool {
	allBytes := maxAllLiveBytes
	if qos == 0 {
		allBytes = maxAllLiveBytes / 4 * 3
	}
	switch {
	case h.liveBytes <= allBytes:
		return o.isWithin(maxLiveBytes, qos)
	case h.IsHeapFull != nil && h.IsHeapFull(): // the fair shares of a whole fleet exceed the RAM
		return o.isWithin(0, qos)
	}
	return o.isWithin(fairLiveBytes, qos)
}

func (o *outbound) isWithin(limitBytes int, qos byte) bool {
	if qos == 0 {
		return o.queueBytes <= limitBytes/4*3
	}
	// QoS 0 can hold more than its share: its last message may be large, and the limit may have fallen since.
	return o.queueBytes <= limitBytes || o.ackedBytes <= limitBytes/4
}

// discharge takes an element that leaves a connection's queue out of the counts.
func (h *host) discharge(c *conn, out *outgoing) {
	o, m := &c.outbound, out.message
	if m == nil {
		o.replays--
		return
	}
	o.addBytes(out.QoS, -out.bytes())
	if o.queueBytes == 0 {
		o.overflow = overflow{}
	}
	m.queues--
	h.liveBytes -= m.bytesToQueue()
}

// unqueue removes the first element of a connection's queue.
func (h *host) unqueue(c *conn) {
	const keptElements = 2
	o := &c.outbound
	h.discharge(c, &o.queue[0])
	o.overtaking.remove(&o.queue[0])
	o.queue[0] = outgoing{}
	switch {
	case len(o.queue) > 1:
		o.queue = o.queue[1:]
	case cap(o.queue) > keptElements:
		o.queue = nil
	default:
		o.queue = o.queue[:0]
	}
}

func (h *host) dropLive(c *conn) {
	for len(c.outbound.queue) > 0 {
		h.unqueue(c)
	}
	h.copies.dropAll(&c.outbound.copies)
}

// deliver encodes the next messages of a connection. It reports whether it has stopped only to let others have their turn.
func (h *host) deliver(c *conn) (hasMore bool) {
	h.searchBudget = sliceSearch
	if c.state != open || c.outbound.full {
		return false
	}
	if c.hasRegainedRights() { // the next connection gets the parked messages, ahead of the newer ones
		h.end(c, packet.Error{Reason: packet.AdministrativeAction, Text: "the user has got the right to a subscription of its session"}, publishWill)
		return false
	}
	h.releaseCommitted(c)
	for range sliceMessages {
		if !c.hasSpace() || h.searchBudget <= 0 {
			break
		}
		h.lowerFence(c)
		hasDelivered := h.deliverFromQueue(c) || h.deliverCopy(c) || h.deliverFromWindow(c)
		if hasDelivered {
			continue
		}
		if len(c.outbound.queue) == 0 || !c.awaitsAck() {
			return false
		}
		return h.overtake(c)
	}
	return true
}

func (c *conn) hasRegainedRights() bool {
	return slices.ContainsFunc(c.forbidden, func(f filterKey) bool { return c.link.MaySubscribe(f.pattern, f.group) })
}

// holdsSession reports whether the machine's session is still that of the connection. The entry being applied may have
// given it to another, before the host has seen that event.
func (c *conn) holdsSession() bool {
	return c.session != nil && c.session.Connected && c.session.Holder == c.id
}

// mayFly reports whether the client takes another message with that QoS (MQTT-3.3.4-9).
func (c *conn) mayFly(qos byte) bool {
	if c.line != nil {
		return c.line.sender.HasSpace()
	}
	return qos == 0 || len(c.outbound.flights) < int(c.terms.receiveMaximum)
}

// deliverFromWindow deals with the next delivery of the session's window, and reports whether there was one.
func (h *host) deliverFromWindow(c *conn) bool {
	o := &c.outbound
	if !c.holdsSession() || o.unreadable {
		return false
	}
	if c.line != nil {
		return c.line.sender.SendNext()
	}
	window := c.session.Window(o.sent)
	if len(window) == 0 || (!window[0].Released && !c.mayFly(window[0].QoS)) { // MQTT-3.3.4-10
		return false
	}
	d := &window[0]
	isAdmitted := d.Released || h.admitStored(c, place{d.Place().Stream, d.Place().Seq})
	if !isAdmitted {
		return false
	}
	m, readable := h.takeMessage(c, d)
	o.unreadable = !readable
	switch {
	case o.unreadable:
		return len(o.queue) > 0 // those need not wait for the repair
	case d.Released: // MQTT-4.4.0-1
		h.fly(c, d, awaitsCommit)
		o.sent = d.Number
		h.releaseCommitted(c)
	case m == nil:
		h.skip(c, d, mqttlog.AckMissing)
	default:
		if !c.hasFurtherCopy(d.Number) { // QoS 0 must overtake no copy of an older value
			o.newestSent = max(o.newestSent, m.born)
		}
		h.sendDelivery(c, d, m)
	}
	o.sent = d.Number
	if d.IsExtra {
		o.extraSent++
	}
	return true
}

func (h *host) sendDelivery(c *conn, d *machine.MQTTDelivery, m *message) {
	isRepeated := d.Number <= c.session.Resend
	out := outgoing{message: m, group: d.Group(), Terms: mqttlog.Terms{QoS: d.QoS, Retain: d.Retain, IDs: d.SubscriptionIDs()}}
	var properties packet.Properties
	p, verdict := h.render(c, &out, &properties)
	switch {
	case verdict == tooLarge:
		h.skip(c, d, mqttlog.AckTooLarge)
	case verdict == forbidden && !d.HasMessage() && d.Group() != "":
		h.shareDisplaced(c, d, m)
	case verdict == forbidden:
		h.withhold(c, d)
	case verdict == unnamed:
		h.count(c, mqttlog.NoTopic, m.subject)
		h.skip(c, d, mqttlog.AckMissing)
	case verdict == expired, d.QoS == 0 && isRepeated: // a repeated message may never have reached its client
		h.skip(c, d, mqttlog.AckMissing)
	case d.QoS == 0:
		h.send(c, &p)
		h.acknowledge(c, d.Number, mqttlog.AckDone)
	default:
		p.ID = h.fly(c, d, firstStep[d.QoS])
		p.Duplicate = isRepeated // MQTT-3.3.1-1
		h.send(c, &p)
	}
}

// skip tells the machine that a delivery is not sent. If the client may hold its packet ID, the machine keeps it for a PUBREL.
func (h *host) skip(c *conn, d *machine.MQTTDelivery, why mqttlog.AckKind) {
	if d.QoS == 2 && d.Number <= c.session.Resend {
		h.fly(c, d, awaitsCommit)
	}
	h.outbox.acknowledge(mqttlog.Ack{Connection: c.id.Number, Delivery: d.Number, Kind: why}, true)
}

// withhold passes over a delivery that the user may not read. A denial within a permitted filter means that the message is not
// for this client. But a session with a forbidden filter may be another user's, or its rights may be a mistake, so it keeps its messages.
func (h *host) withhold(c *conn, d *machine.MQTTDelivery) {
	switch mayHoldID := d.QoS == 2 && d.Number <= c.session.Resend; {
	case len(c.forbidden) == 0 && !c.hasGrantedForeignFilter():
		h.skip(c, d, mqttlog.AckDeclined)
	case !mayHoldID: // otherwise it has to keep its place in the window, and so its packet ID
		h.skip(c, d, mqttlog.AckParked)
	}
}

// deliverFromQueue deals with the next element of the queue, and reports whether there was one.
func (h *host) deliverFromQueue(c *conn) bool {
	o := &c.outbound
	if len(o.queue) == 0 {
		return false
	}
	out := &o.queue[0]
	if h.waitsForSession(c, out) {
		return false
	}
	if out.replay != nil {
		return h.deliverRetained(c, out.replay)
	}
	if !c.mayFly(out.QoS) {
		return false
	}
	h.sendLive(c, out)
	h.unqueue(c)
	return true
}

// waitsForSession reports whether the first element of a connection's queue has to wait for older messages of the session.
func (h *host) waitsForSession(c *conn, out *outgoing) bool {
	o := &c.outbound
	followsDelivery := c.lastSent() < min(out.after, c.lastQueued()) && !h.precedesWindow(c, out.message) && !h.hasSentAllBefore(c, out.queuedAt)
	if o.unreadable || (!followsDelivery && !o.copies.hasUpTo(out.afterCopy)) {
		return false
	}
	overtakes := c.awaitsAck() && c.mayOvertake(out) && c.hasReachedFence(out)
	return !overtakes
}

// sendLive sends a message that the machine does not keep for the connection.
func (h *host) sendLive(c *conn, out *outgoing) {
	if out.group == "" {
		if h.isOutdated(c, out.message) {
			return
		}
		h.noteValue(c, out.message)
	}
	if c.line != nil {
		c.line.sendLive(out)
		h.markDirty(c)
		return
	}
	h.sendRendered(c, out)
}

// sendRendered sends a message that has no place in the session's window, if the client may have it.
func (h *host) sendRendered(c *conn, out *outgoing) (isSent bool) {
	var properties packet.Properties
	p, verdict := h.render(c, out, &properties)
	switch {
	case out.QoS == 0:
	case verdict == tooLarge:
		h.count(c, mqttlog.TooLarge, p.Topic)
	case verdict == unnamed:
		h.count(c, mqttlog.NoTopic, out.message.subject)
	}
	if verdict != sendable {
		return false
	}
	if out.QoS > 0 {
		p.ID = h.fly(c, nil, firstStep[out.QoS])
	}
	h.send(c, &p)
	return true
}

// verdict says whether a client gets a message.
type verdict uint8

const (
	sendable  verdict = iota
	unnamed           // its subject has no topic
	forbidden         // the user may not read it
	expired           // MQTT-3.3.2-5
	tooLarge          // MQTT-3.1.2-25
)

// render returns the PUBLISH for a message, without its packet ID. It may use the properties for it.
func (h *host) render(c *conn, out *outgoing, properties *packet.Properties) (packet.Packet, verdict) {
	m := out.message
	m.translate()
	p := packet.Packet{Type: packet.Publish, Topic: m.topic, Payload: m.payload, QoS: out.QoS, Retain: out.Retain}
	reply := m.reply
	if c.version < packet.V5 {
		reply = "" // the client cannot learn it
	}
	if !c.link.MayReceive(m.subject, out.group, reply) {
		return p, forbidden
	}
	if m.topic == "" {
		return p, unnamed
	}
	p.Retain = p.Retain || (p.QoS == 0 && sparkplug.IsCertificate(m.topic))
	if !out.Retain && sparkplug.IsDeath(m.topic) {
		p.Payload = sparkplug.StampDeath(m.topic, m.payload, h.Machine.Date(h.Node.Now())/int64(time.Millisecond))
	}
	seconds, isExpired := m.timeLeft(h.Node.Now)
	if c.version == packet.V5 && (m.properties != nil || len(out.IDs) > 0) {
		if m.properties != nil {
			*properties = *m.properties
		}
		properties.MessageExpiry = seconds
		properties.SubscriptionIDs = out.IDs
		p.Properties = properties
	}
	switch {
	case !c.takes(&p):
		return p, tooLarge
	case isExpired:
		return p, expired
	}
	c.noteRequest(m, &p)
	return p, sendable
}
