package bridging

import (
	"math"

	natsheader "holdfast/internal/header"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/mqtt/packet"
	"holdfast/node/machine"
	"holdfast/node/mqtt/broker/device"
)

const (
	// maxInbound bounds the incoming messages that are on their way into the log.
	maxInbound = 1024
	// maxInboundBytes bounds the RAM of those that wait. Each takes about messageOverhead besides its packet.
	maxInboundBytes = 16 << 20
	messageOverhead = 192
	// maxStorePause is the longest pause before a refused message is tried again.
	maxStorePause = 8 * ticksPerSecond
)

// inbound stores the messages of the far side in order, and acknowledges each after its commit. It publishes like a client of
// MQTT 3, whose connection ends at a refusal, so that nothing gets past that message. It then tries again on a new connection.
// The line stays up meanwhile, because sending the backlog may be what frees the space.
type inbound struct {
	line    *line
	conn    Publisher // nil between two attempts
	waiting []incoming
	newest  map[string]waitingValue // of those that the far side may retain, by the far side's topic
	bytes   int
	passed  int // of the waiting messages, to conn
	retry   retry
	last    lastArrival
	// hasOverflowed says that a message was passed over for lack of RAM. The far side repeats it on the next line.
	hasOverflowed bool
}

type incoming struct {
	packet.Packet
	bytes     int
	isValue   bool // it counts in inbound.newest
	treatment treatment

	prolongsDrain, prolongsReplay bool
}

// treatment is what an incoming message gets besides its acknowledgement.
type treatment uint8

const (
	delivered treatment = iota
	dropped
	remembered   // only its digest is logged
	onlyRetained // the subscribers have had it without its retain flag
)

// waitingValue is the last of some messages of one topic.
type waitingValue struct {
	digest    uint64
	lacksFlag bool
	messages  int
	retained  int // those with the flag
}

func (in *inbound) take(p *packet.Packet, size int) {
	isFull := in.hasOverflowed || in.bytes > maxInboundBytes
	switch {
	case !isFull:
		in.add(incoming{Packet: *p, bytes: size + messageOverhead})
	case p.QoS == 0 || in.line.settings.CleanSession:
		in.line.dialer.countLoss(mqttlog.Overload, p.Topic)
		in.hasOverflowed = in.hasOverflowed || p.QoS > 0
	default:
		in.hasOverflowed = true
	}
}

func (in *inbound) add(next incoming) {
	l, f, p := in.line, &in.line.subscriber, &next.Packet
	isEcho, isDuplicate := l.isEcho(p), in.isDuplicate(p)
	mayBeCopy := !isEcho && f.copies.take(p)
	isCopy := mayBeCopy && f.isReplaying(p.Topic)
	f.arrived(&next, isCopy)
	switch {
	case isEcho, isDuplicate:
		next.treatment = dropped
	case isCopy:
		next.treatment = in.screen(p)
	default:
		l.suspectEcho(p)
	}
	if mayBeCopy && !isCopy {
		isCopy = in.noteLate(p)
	}
	isOutdated := isCopy && in.isOutdated(p)
	if isOutdated {
		in.repeatSentValue(p.Topic)
	}
	switch {
	case next.treatment != delivered:
	case isOutdated || in.yields(p, mayBeCopy, isCopy):
		p.Retain = false
	case p.Retain || (l.fetches() && l.losesRetainFlags()):
		next.isValue = true
		in.noteValue(p)
	}
	in.waiting = append(in.waiting, next)
	in.bytes += next.bytes
}

func (in *inbound) noteValue(p *packet.Packet) {
	if in.newest == nil {
		in.newest = map[string]waitingValue{}
	}
	value := in.newest[p.Topic]
	value.digest, value.lacksFlag = mqttlog.ValueDigest(p.Payload), !p.Retain
	value.messages++
	value.retained += int(numberOf(p.Retain))
	in.newest[p.Topic] = value
	// The site ends with this message, and the far side perhaps with one that is in flight. The next fetch must bring that.
	delete(in.line.sender.sent, p.Topic)
}

func (in *inbound) forgetValue(p *packet.Packet) {
	value := in.newest[p.Topic]
	value.messages--
	value.retained -= int(numberOf(p.Retain))
	in.newest[p.Topic] = value
	if value.messages == 0 {
		delete(in.newest, p.Topic)
	}
}

func (in *inbound) pump() {
	site := in.line.site
	if c := in.conn; c != nil && c.HasEnded() {
		in.refused(c.Reason())
	}
	if in.hasOverflowed && len(in.waiting) == 0 {
		if len(in.line.unsent)+len(in.line.pings) == 0 { // the far side has all acknowledgements
			in.line.hangUp("the far side has to repeat the messages for which this node had no space")
		}
		return
	}
	limit := maxInbound
	if in.retry.failures > 0 {
		limit = 1
	}
	for in.passed < min(len(in.waiting), limit) && site.ticks >= in.retry.dueAt {
		if in.conn == nil {
			in.conn = site.Broker.OpenPublisher(in.line.dialer.clientID, in.line.address, in.finish)
		}
		in.passed++
		isTaken := in.publish(in.waiting[in.passed-1])
		if !isTaken {
			in.passed--
			return
		}
	}
}

func (in *inbound) refused(why string) {
	in.conn.Mute()
	in.conn = nil
	if in.passed > 0 && in.waiting[0].QoS == 0 { // the host has counted it
		in.finish()
	} else {
		in.retry.fail(in.line.site.ticks, why)
		in.retry.dueAt = min(in.retry.dueAt, in.line.site.ticks+maxStorePause)
	}
	in.passed = 0
}

// finish acknowledges and forgets the oldest message.
func (in *inbound) finish() {
	in.line.subscriber.acknowledge(&in.waiting[0])
	if p := &in.waiting[0]; p.isValue {
		in.forgetValue(&p.Packet)
	}
	in.bytes -= in.waiting[0].bytes
	in.waiting[0] = incoming{}
	in.waiting = in.waiting[1:]
	in.passed--
	in.retry = retry{}
	if in.hasOverflowed && len(in.waiting) == 0 {
		in.line.ping()
	}
}

// publish returns false if the message has to wait; see Publisher.
func (in *inbound) publish(next incoming) (isTaken bool) {
	if next.treatment == dropped {
		in.conn.Skip()
		return true
	}
	d, p := in.line.dialer, next.Packet
	p.QoS = min(p.QoS, 1)
	m, cause, detail := in.translate(&p)
	if m == nil {
		d.countLoss(cause, detail)
		in.conn.Skip()
		return true
	}
	if d.settings.NotifiesHere && isState(m.Payload) && shownTopic(m.Subject) == d.notificationTopic() {
		in.conn.Skip()
		return true
	}
	if next.treatment != delivered {
		if next.treatment == onlyRetained {
			d.site.Broker.Retain(m, p.QoS, d.site.registry().RetainedOf(m.Subject))
		}
		in.line.remember(m.Subject, mqttlog.ValueDigest(m.Payload))
		in.conn.Skip()
		return true
	}
	if p.Retain {
		delete(d.crossedValues, m.Subject)
	}
	var flags mqttlog.Flags
	if next.isValue && in.line.fetches() {
		flags = mqttlog.Crossed
	}
	return in.conn.Publish(&p, m, flags)
}

func (d *dialer) countLoss(cause mqttlog.Cause, detail string) {
	d.site.Broker.Report(mqttlog.Reported{ClientID: d.clientID, Cause: cause, Detail: detail, Messages: 1})
}

// translate returns nil for a message that can never be stored.
func (in *inbound) translate(p *packet.Packet) (m *device.Message, cause mqttlog.Cause, detail string) {
	site := in.line.site
	topic, subject, refusal := in.localTopic(p.Topic)
	if refusal != "" {
		return nil, mqttlog.Unstorable, refusal
	}
	header := natsmap.WithBridge(in.conn.Header(p, subject), in.line.dialer.mark(), subject)
	s := site.account.Match([]byte(subject))
	senderBytes := 0
	if s.RecordsSender() {
		name, _ := mqttlog.BridgeName(in.line.dialer.clientID)
		senderBytes = natsheader.Sender{Bridge: name}.Bytes()
	}
	size := len(header) + senderBytes + len(p.Payload)
	if size > site.MaxPayload() || len(header)+senderBytes > math.MaxUint16 {
		return nil, mqttlog.Unstorable, topic + " (larger than max_payload)"
	}
	if s != nil && neverTakes(s, subject, size) {
		return nil, mqttlog.Unstorable, topic + " (stream " + s.Name() + " is sealed, or takes no message of that size)"
	}
	return &device.Message{Subject: subject, Header: header, Payload: p.Payload, Logged: true}, 0, ""
}

// localTopic maps a topic of the far side, or says why it cannot.
func (in *inbound) localTopic(far string) (topic, subject, refusal string) {
	farSubject, err := natsmap.Subject(far)
	if err != nil {
		return "", "", "a message is invalid, or larger than max_payload"
	}
	// A removed filter brings messages until the far side has confirmed its end.
	topic, route := in.line.mapTopic(in.line.session.Bridge.In, far, farSubject)
	if route == nil {
		topic, route = in.line.mapTopic(in.line.subscriber.inherited, far, farSubject)
	}
	subject, err = natsmap.Subject(topic)
	if route == nil || err != nil || in.line.isInternal(subject) {
		return "", "", far + " (no topic of the bridge admits it)"
	}
	return topic, subject, ""
}

// isInternal reports whether only some users may use a subject. A bridge has no user.
func (l *line) isInternal(subject string) bool {
	return natsmap.IsInternal(subject, l.settings.Internal) && !natsmap.IsBridgeNotice(subject)
}

func neverTakes(s *machine.Stream, subject string, size int) bool {
	const recordBytes = 34 // that a stream counts for each message with a header
	config := s.Config()
	exceeds := func(limit int64, bytes int) bool { return limit > 0 && int64(bytes) > limit }
	return config.Sealed || exceeds(int64(config.MaxMsgSize), size) || exceeds(config.MaxBytes, size+len(subject)+recordBytes)
}

// mark is the origin of the messages that the bridge has brought. It never sends those back, also not as retained ones.
func (d *dialer) mark() uint32 {
	return mqttlog.BridgeMark(d.site.registry().LogID(), d.clientID)
}
