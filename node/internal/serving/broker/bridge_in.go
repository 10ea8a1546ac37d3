package broker

import (
	"bytes"
	"hash/crc32"
	"math"
	"slices"

	"holdfast/internal/mqtt/bridge"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/mqtt/packet"
	"holdfast/node/internal/serving/broker/device"
	"holdfast/node/machine"
)

const (
	// maxInbound bounds the incoming messages that are on their way into the log.
	maxInbound = 1024
	// maxStorePause is the longest pause before a refused message is tried again.
	maxStorePause = 8 * ticksPerSecond
)

// inbound stores the messages of the far side in order, and acknowledges each after its commit. It publishes like a client of
// MQTT 3, whose connection ends at a refusal, so that nothing gets past that message. It then tries again on a new connection.
// The line stays up meanwhile, because sending the backlog may be what frees the space.
type inbound struct {
	line    *line
	conn    *conn // nil between two attempts
	waiting []incoming
	bytes   int
	passed  int // of the waiting messages, to conn
	retry   retry
	// hasOverflowed says that a message was passed over for lack of RAM. The far side repeats it on the next line.
	hasOverflowed bool
}

type incoming struct {
	packet.Packet
	bytes    int
	isReplay bool // the far side has sent this retained message for a subscription of a new session
}

func (in *inbound) take(p *packet.Packet, size int) {
	isFull := in.hasOverflowed || in.bytes > maxLiveBytes
	switch {
	case !isFull:
		isReplay := p.Retain && in.line.subscriber.awaitsReplay()
		in.waiting = append(in.waiting, incoming{Packet: *p, bytes: size + messageOverhead, isReplay: isReplay})
		if isReplay {
			in.line.subscriber.unacknowledged++
		}
		in.bytes += size + messageOverhead
	case p.QoS == 0 || in.line.settings.CleanSession:
		in.line.host.report(mqttlog.Reported{ClientID: in.line.dialer.clientID, Cause: mqttlog.Overload, Detail: p.Topic, Messages: 1})
		in.hasOverflowed = in.hasOverflowed || p.QoS > 0
	default:
		in.hasOverflowed = true
	}
}

func (in *inbound) pump() {
	h := in.line.host
	if c := in.conn; c != nil && c.state >= ending {
		in.refused(c.farewell.Text)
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
	for in.passed < min(len(in.waiting), limit) && h.ticks >= in.retry.dueAt {
		if in.conn == nil {
			in.conn = h.addConnection(in.line.newLink(), in.line.dialer.clientID, packet.V311)
			in.conn.state = open
		}
		in.passed++
		in.publish(in.waiting[in.passed-1])
	}
}

func (in *inbound) refused(why string) {
	in.conn.pipeline.muted = true
	in.conn = nil
	if in.passed > 0 && in.waiting[0].QoS == 0 { // the host has counted it
		in.stored()
	} else {
		in.retry.fail(in.line.host.ticks, why)
		in.retry.dueAt = min(in.retry.dueAt, in.line.host.ticks+maxStorePause)
	}
	in.passed = 0
}

// stored follows the host's response to the oldest message.
func (in *inbound) stored() {
	if p := &in.waiting[0]; p.QoS > 0 {
		in.line.send(&packet.Packet{Type: responseTo[p.QoS], ID: p.ID})
	}
	if in.waiting[0].isReplay {
		in.line.subscriber.acknowledged()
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

// publish logs a message with QoS 0 too, so that it keeps its place among the others.
func (in *inbound) publish(next incoming) {
	h, c, p := in.line.host, in.conn, next.Packet
	h.publishes++
	p.QoS = min(p.QoS, 1)
	m, cause, detail := in.translate(&p)
	if m == nil {
		h.count(c, cause, detail)
		h.push(c, request{response: packet.PubAck, done: true})
		return
	}
	if own := in.ownValue(next, m.Subject); own != nil {
		if !bytes.Equal(own.payload, m.Payload) {
			h.count(c, mqttlog.Withdrawn, p.Topic+" (the far side's retained value, which the site's own has replaced)")
		}
		h.push(c, request{response: packet.PubAck, done: true})
		return
	}
	h.logPublish(c, &p, m)
	h.push(c, request{response: packet.PubAck, publish: publishRequest{message: m}})
}

// translate returns nil for a message that can never be stored.
func (in *inbound) translate(p *packet.Packet) (m *device.Message, cause mqttlog.Cause, detail string) {
	h := in.line.host
	farSubject, err := natsmap.Subject(p.Topic)
	if err != nil {
		return nil, mqttlog.Unstorable, "a message is invalid, or larger than max_payload"
	}
	// A removed filter brings messages until the far side has confirmed its end.
	topic, route := bridge.Map(in.line.session.Bridge.In, p.Topic, farSubject)
	if route == nil {
		topic, route = bridge.Map(in.line.subscriber.inherited, p.Topic, farSubject)
	}
	subject, err := natsmap.Subject(topic)
	if route == nil || err != nil || in.line.isInternal(subject) {
		return nil, mqttlog.Unstorable, p.Topic + " (no topic of the bridge admits it)"
	}
	header := natsmap.WithBridge(h.withOrigin(headerOf(p.QoS, p.Retain, p.Properties), subject), in.line.dialer.mark(), subject)
	size := len(header) + len(p.Payload)
	if size > h.Bridges.MaxPayload() || len(header) > math.MaxUint16 {
		return nil, mqttlog.Unstorable, topic + " (larger than max_payload)"
	}
	if s := h.account.Match([]byte(subject)); s != nil && neverTakes(s, subject, size) {
		return nil, mqttlog.Unstorable, topic + " (stream " + s.Name() + " is sealed, or takes no message of that size)"
	}
	return &device.Message{Subject: subject, Header: header, Payload: p.Payload, Logged: true}, 0, ""
}

// isInternal reports whether only some users may use a subject. A bridge has no user.
func (l *line) isInternal(subject string) bool {
	return natsmap.IsInternal(subject, l.settings.Internal) && !isBridgeNotice(subject)
}

func neverTakes(s *machine.Stream, subject string, size int) bool {
	const recordBytes = 34 // that a stream counts for each message with a header
	config := s.Config()
	exceeds := func(limit int64, bytes int) bool { return limit > 0 && int64(bytes) > limit }
	return config.Sealed || exceeds(int64(config.MaxMsgSize), size) || exceeds(config.MaxBytes, size+len(subject)+recordBytes)
}

// mark is the origin of the messages that the bridge has brought. It never sends those back, also not as retained ones.
func (d *dialer) mark() uint32 {
	return d.broker.registry().LogID() ^ crc32.ChecksumIEEE([]byte(d.clientID))
}

// farSubscriber keeps the subscriptions at the far side like the routes in the log. It changes one filter at a time, and
// leaves the confirmed ones alone, because a SUBSCRIBE makes the far side repeat its retained commands.
type farSubscriber struct {
	line      *line
	far       mqttlog.FarSession // as the log has it, or is about to
	inherited []mqttlog.Route    // the filters at the CONNACK
	isSettled bool
	farReplay

	id      uint16 // of the request in flight, or 0
	route   mqttlog.Route
	receipt receipt
}

// subscribeID is a packet ID that the sender leaves out.
const subscribeID = math.MaxUint16

func (f *farSubscriber) begin(connAck *packet.Packet) {
	l, old := f.line, f.far
	if !connAck.SessionPresent && old.Address != "" {
		l.dialer.write(mqttlog.BridgeStep{Action: mqttlog.ReplayRetained})
	}
	if !connAck.SessionPresent && len(old.Filters) > 0 && !l.settings.CleanSession {
		l.host.Logger.Warn("the far side has lost the session of an MQTT bridge, with any messages for this site", "bridge", l.settings.Name)
	}
	f.beginReplay(connAck)
	f.inherited = old.Filters
	f.far = mqttlog.FarSession{Address: l.address}
	if connAck.SessionPresent {
		f.far.Filters = slices.Clone(old.Filters)
	}
	if old.InDoubt || old.Address != l.address {
		for i := range f.far.Filters {
			f.far.Filters[i].QoS = mqttlog.Unconfirmed
		}
	}
	f.note()
	f.proceed()
}

func (f *farSubscriber) note() {
	f.line.dialer.write(mqttlog.BridgeStep{Action: mqttlog.NoteFarSession, Far: f.far})
}

func (f *farSubscriber) tick() {
	if f.id != 0 && f.line.isOverdue(f.receipt, 0) {
		f.refused("it does not respond")
		f.line.hangUp("the far side has not responded to a subscription")
		return
	}
	if f.id == 0 && !f.isSettled {
		f.proceed()
	}
	if f.line.dialer.mayEcho && !f.awaitsReplay() && !f.lacksEchoingFilter() {
		f.line.dialer.mayEcho = false
	}
}

func (f *farSubscriber) proceed() {
	l, wanted := f.line, f.line.session.Bridge.In
	f.isSettled = true
	for i, route := range slices.Concat(wanted, f.far.Filters) {
		at := mqttlog.FindRoute(f.far.Filters, route.Pattern)
		request := packet.Subscribe
		switch {
		case mqttlog.FindRoute(wanted, route.Pattern) < 0:
			request = packet.Unsubscribe
		case i >= len(wanted), at >= 0 && f.far.Filters[at].QoS == route.QoS:
			continue
		}
		f.isSettled = false
		if l.host.ticks < l.dialer.refusedFilters[route.Pattern].dueAt {
			continue
		}
		filter := packet.Filter{Filter: bridge.Filter(route), QoS: route.QoS}
		if l.settings.Version == packet.V5 {
			filter.NoLocal = true
			filter.RetainAsPublished = true
			filter.RetainHandling = packet.SendRetainedIfNew
		}
		f.id = subscribeID
		f.route = route
		f.receipt = l.send(&packet.Packet{Type: request, ID: f.id, Filters: []packet.Filter{filter}})
		return
	}
	if f.isSettled { // a refused change may have become needless
		clear(l.dialer.refusedFilters)
	}
}

func (f *farSubscriber) answered(p *packet.Packet) {
	if f.id == 0 || p.ID != f.id {
		return
	}
	f.line.confirm(f.receipt)
	if len(p.Reasons) > 0 && p.Reasons[0].Failed() {
		f.refused(p.Reasons[0].String())
		return
	}
	f.id = 0
	delete(f.line.dialer.refusedFilters, f.route.Pattern)
	f.far.Filters = slices.DeleteFunc(f.far.Filters, func(r mqttlog.Route) bool { return r.Pattern == f.route.Pattern })
	if p.Type == packet.SubAck {
		f.far.Filters = append(f.far.Filters, f.route)
	}
	f.extendReplay()
	f.note()
	f.proceed()
}

func (f *farSubscriber) refused(why string) {
	d := f.line.dialer
	if d.refusedFilters == nil {
		d.refusedFilters = map[string]retry{}
	}
	r := d.refusedFilters[f.route.Pattern]
	r.fail(d.broker.ticks, why)
	d.refusedFilters[f.route.Pattern] = r
	f.id = 0
}
