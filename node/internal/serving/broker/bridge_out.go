package broker

import (
	"bytes"
	"math"
	"slices"

	"holdfast/internal/mqtt/bridge"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/mqtt/packet"
	"holdfast/internal/mqtt/topictree"
	"holdfast/node/internal/serving/broker/device"
	"holdfast/node/machine"
)

// bridgeWindow is the window with which a line begins. Each checkpoint writes the window, so it grows only for a line that needs it.
const bridgeWindow = 1024

// sender sends the window of a bridge's session over one line. Each line goes through the whole window again.
type sender struct {
	line      *line
	conn      *conn // holds the session; its outbound.sent is how far the window was gone through
	lacksAcks bool  // the far side takes only QoS 0

	flights     []crossing // the oldest first
	progressAt  uint64     // the tick at which the oldest flight has last ended
	lastID      uint16
	wasRefused  bool   // by the last PUBACK
	lastCrossed uint64 // the highest delivery that the far side has taken
	credit      int    // of the rate limit; a message costs ticksPerSecond

	released []uint64 // the deliveries of holds that have ended, in ascending order
	letters  []uint64

	mostFlights int
	window      int // the size that it has asked for
}

// crossing is a message that awaits its PUBACK.
type crossing struct {
	receipt
	number  uint64
	subject string
	id      uint16
	isProbe bool // of its topic's hold
	isAlone bool // nothing else is in flight, so that a disconnect can be blamed on it
}

func (s *sender) begin() {
	l, link := s.line, s.line.newLink()
	l.dialer.refusals.beginLine()
	s.window = bridgeWindow
	connect := packet.Packet{
		Type: packet.Connect, Login: &packet.Login{Version: packet.V5, ClientID: l.dialer.clientID},
		Properties: &packet.Properties{SessionExpiry: new(uint32(mqttlog.NeverExpires))},
	}
	l.host.connect(&device.Input{Kind: device.Received, Link: link, Packet: connect})
	s.conn = l.host.byLink[link]
}

func (s *sender) wake() { s.line.host.markDirty(s.conn) }

func (s *sender) isOverdue() bool {
	return len(s.flights) > 0 && s.line.isOverdue(s.flights[0].receipt, s.progressAt)
}

func (s *sender) tick() {
	h, r := s.line.host, &s.line.dialer.refusals
	if rate := s.line.settings.PerSecond; rate > 0 && s.credit < int(ticksPerSecond) { // so a pause saves up no burst
		s.credit += rate
		s.wake()
	}
	if !s.conn.holdsSession() {
		return
	}
	if h.ticks%(ticksPerSecond/2) == 0 && len(r.holds) > 0 {
		r.collectDue(h.ticks)
		s.wake()
	}
	if h.ticks%(10*ticksPerSecond) == 0 {
		s.forgetGoneLetters()
	}
	if wanted := s.reach() + r.held + len(s.letters); max(wanted-s.window, s.window-wanted) > s.reach()/4 {
		s.window = wanted
		s.line.dialer.write(mqttlog.BridgeStep{Action: mqttlog.ResizeWindow, Number: uint64(wanted)})
	}
}

// reach is the window for the messages that can cross. It exceeds the flights, so that the line does not wait for the commit of its acks.
func (s *sender) reach() int { return max(bridgeWindow, 4*s.mostFlights) }

func (s *sender) forgetGoneLetters() {
	kept := s.letters[:0]
	for _, number := range s.letters {
		if d := s.delivery(number); d != nil && d.HasMessage() {
			kept = append(kept, number)
		} else {
			s.settle(number, mqttlog.AckMissing)
		}
	}
	s.letters = kept
}

func (s *sender) delivery(number uint64) *machine.MQTTDelivery {
	return findDelivery(s.line.session, number)
}

// findDelivery returns nil if the window lacks that number.
func findDelivery(s *machine.MQTTSession, number uint64) *machine.MQTTDelivery {
	if rest := s.Window(number - 1); len(rest) > 0 && rest[0].Number == number {
		return &rest[0]
	}
	return nil
}

// subjectOf reads no disk. It returns "" for a message that is gone.
func (s *sender) subjectOf(d *machine.MQTTDelivery) string {
	if !d.HasMessage() {
		return ""
	}
	h := s.line.host
	subject := h.Machine.StreamOf(d.Place().Stream).SubjectOf(d.Place().Seq)
	if d.Place().Stream == h.registry().RetainedStream {
		return subject[mqttlog.RetainedPrefix:]
	}
	return subject
}

// hasSpace reports whether the limits allow another message.
func (s *sender) hasSpace() bool {
	l := s.line
	isPaced := l.settings.PerSecond > 0 && s.credit < int(ticksPerSecond)
	isBlocked := len(s.flights) >= l.inFlight || (len(s.flights) > 0 && s.flights[0].isAlone)
	return !isPaced && !isBlocked
}

// fits reports whether a packet stays within the bytes in flight. A larger one goes alone.
func (s *sender) fits(size int) bool {
	l := s.line
	return l.written-l.confirmed+int64(size) <= l.maxUnconfirmed() || len(s.flights)+len(l.pings) == 0
}

// next deals with one delivery, and reports whether there was one that need not wait.
func (s *sender) next() bool {
	o, r := &s.conn.outbound, &s.line.dialer.refusals
	fresh := s.line.session.Window(o.sent)
	isIdle := len(fresh)+len(s.released) == 0
	// A probe may end the line, so it leaves the other topics some time on it.
	if len(r.due) > 0 && (isIdle || s.line.host.ticks-s.line.began > probePause) {
		return s.probe(r.due[0])
	}
	if isIdle {
		return false
	}
	if len(s.released) > 0 {
		isDone := s.dispatch(s.delivery(s.released[0]))
		if isDone {
			s.released = s.released[1:]
		}
		return isDone
	}
	isDone := s.dispatch(&fresh[0])
	if isDone {
		o.sent = fresh[0].Number
	}
	return isDone
}

// dispatch sends a delivery, or sets it aside. It returns false if the delivery has to wait.
func (s *sender) dispatch(d *machine.MQTTDelivery) (isDone bool) {
	r := &s.line.dialer.refusals
	if d == nil {
		return true
	}
	if d.Refusal() != 0 {
		s.letters = append(s.letters, d.Number)
		return true
	}
	if len(r.holds) > 0 {
		if h := r.bySubject[s.subjectOf(d)]; h != nil {
			r.add(h, d.Number)
			return true
		}
	}
	return s.launch(d, crossing{isAlone: r.isSuspect(d.Number)}) != mustWait
}

// launching is what has become of an attempt to send a delivery.
type launching uint8

const (
	mustWait launching = iota
	inFlight
	notSent // and it never will be
)

func (s *sender) launch(d *machine.MQTTDelivery, c crossing) launching {
	l := s.line
	if !s.hasSpace() || (c.isAlone && len(s.flights) > 0) {
		return mustWait
	}
	m, isReadable := l.host.store.read(place{d.Place().Stream, d.Place().Seq})
	if !isReadable {
		s.conn.outbound.unreadable = true
		return mustWait
	}
	if m == nil {
		s.settle(d.Number, mqttlog.AckMissing)
		return notSent
	}
	var properties packet.Properties
	p, isWanted := s.render(&outgoing{message: m, Terms: mqttlog.Terms{QoS: 1, Retain: d.Retain && !s.isSuperseded(d, m)}}, &properties)
	size := packet.Size(l.settings.Version, &p)
	switch refusal := s.refusalOf(&p, size); {
	case !isWanted:
		s.settle(d.Number, mqttlog.AckDone)
	case refusal != 0:
		s.keepLetter(d.Number, m.subject, refusal)
	case !s.fits(size):
		return mustWait
	case s.lacksAcks:
		p.QoS = 0
		s.send(&p)
		s.settle(d.Number, mqttlog.AckDone)
	default:
		p.ID = s.freeID()
		c.receipt, c.id = s.send(&p), p.ID
		c.number, c.subject = d.Number, m.subject
		s.flights = append(s.flights, c)
		s.mostFlights = max(s.mostFlights, len(s.flights))
		return inFlight
	}
	return notSent
}

// isOvertaken reports whether the log has the end of a later delivery.
func (s *sender) isOvertaken(d *machine.MQTTDelivery) bool {
	return d.Number+uint64(len(s.line.session.Window(d.Number))) < s.line.session.LastNumber()
}

// isSuperseded reports whether a later delivery has crossed before this one, and its topic has another retained value by now.
// The far side may have that value, and must keep it.
func (s *sender) isSuperseded(d *machine.MQTTDelivery, m *message) bool {
	h := s.line.host
	if !s.isOvertaken(d) && d.Number > s.lastCrossed {
		return false
	}
	present, isReadable := h.store.read(place{h.registry().RetainedStream, h.registry().RetainedOf(m.subject)})
	if present == nil {
		return isReadable && len(m.payload) > 0
	}
	return !bytes.Equal(present.payload, m.payload)
}

// render returns the PUBLISH for the far side. It is not wanted if it has come from there, has expired, or is private.
func (s *sender) render(out *outgoing, properties *packet.Properties) (p packet.Packet, isWanted bool) {
	l, m := s.line, out.message
	p, verdict := l.host.render(s.conn, out, properties)
	p.Payload = m.payload // the death of a Sparkplug node keeps its time, however late it crosses
	p.Retain = p.Retain && l.retains
	p.Properties = packet.WithoutControls(p.Properties)
	if verdict == sendable {
		var route *mqttlog.Route
		p.Topic, route = bridge.Map(l.session.Bridge.Out, m.topic, m.subject)
		if route == nil {
			p.Topic, _ = bridge.Map(l.session.Bridge.Former, m.topic, m.subject)
		}
	}
	return p, verdict != expired && !natsmap.HasBridge(m.header, l.dialer.mark(), m.subject) && !s.isPrivate(m.subject)
}

// isPrivate reports whether a subject is internal, and only a leading wildcard covers it.
func (s *sender) isPrivate(subject string) bool {
	b := s.line.session.Bridge
	names := func(r mqttlog.Route) bool { return !natsmap.IsWild(r.Pattern) && topictree.Overlap(r.Pattern, subject) }
	return s.line.isInternal(subject) && !slices.ContainsFunc(b.Out, names) && !slices.ContainsFunc(b.Former, names)
}

// refusalOf returns the reason for which a packet cannot be sent, or 0.
func (s *sender) refusalOf(p *packet.Packet, size int) packet.Reason {
	switch {
	case p.Topic == "" || len(p.Topic) > math.MaxUint16:
		return packet.TopicNameInvalid
	case s.line.packetBytes > 0 && size > s.line.packetBytes:
		return packet.PacketTooLarge
	}
	return 0
}

// sendLive sends a message with QoS 0, which no queue keeps.
func (s *sender) sendLive(out *outgoing) {
	var properties packet.Properties
	p, isWanted := s.render(out, &properties)
	h := s.line.dialer.refusals.bySubject[out.message.subject]
	if isWanted && (h == nil || len(h.numbers) == 0) && s.refusalOf(&p, packet.Size(s.line.settings.Version, &p)) == 0 {
		s.send(&p)
	}
}

func (s *sender) send(p *packet.Packet) receipt {
	l := s.line
	l.host.deliveries++
	s.credit -= int(ticksPerSecond)
	r := l.send(p)
	if p.QoS == 0 && l.written-max(l.confirmed, l.lastPing.end) > l.maxUnconfirmed()/4 {
		l.ping()
	}
	return r
}

// freeID counts up, and passes over the IDs of old flights.
func (s *sender) freeID() uint16 {
	for {
		s.lastID = s.lastID%(subscribeID-1) + 1
		// Only a flight that a later one has overtaken can be so old.
		mayBeTaken := len(s.flights) > 0 && s.flights[0].end < s.line.confirmed
		if !mayBeTaken || s.findFlight(s.lastID) < 0 {
			return s.lastID
		}
	}
}

func (s *sender) findFlight(id uint16) int {
	return slices.IndexFunc(s.flights, func(c crossing) bool { return c.id == id })
}

func (s *sender) acknowledged(p *packet.Packet) {
	at := s.findFlight(p.ID)
	if at < 0 {
		return
	}
	c := s.flights[at]
	copy(s.flights[1:], s.flights[:at])
	s.flights = s.flights[1:]
	if at == 0 {
		s.progressAt = s.line.host.ticks
	}
	if r := &s.line.dialer.refusals; r.ignored.number == c.number {
		r.ignored = streak{}
	}
	s.line.confirm(c.receipt)
	s.wasRefused = p.Reason.Failed()
	if s.wasRefused {
		s.refused(&c, p.Reason, p.Reason.String())
		return
	}
	s.settle(c.number, mqttlog.AckDone)
	s.lastCrossed = max(s.lastCrossed, c.number)
	s.crossed(&c)
}

// settle ends a delivery. The ack waits for a later commit while the window has enough to send, so a slow line causes few syncs.
func (s *sender) settle(number uint64, kind mqttlog.AckKind) {
	session := s.line.session
	isAwaited := session.AwaitsAcks() && len(session.Window(s.conn.outbound.sent)) < s.reach()/2
	s.line.host.outbox.acknowledge(mqttlog.Ack{Connection: s.conn.id.Number, Delivery: number, Kind: kind}, isAwaited)
}
