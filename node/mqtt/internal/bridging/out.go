package bridging

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	"holdfast/internal/mqtt/bridge"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/mqtt/packet"
	"holdfast/internal/mqtt/topictree"
	"holdfast/node/machine"
)

// FirstWindow is the window with which a line begins. Each checkpoint writes the window, so it grows only for a line that needs it.
const FirstWindow = 1024

// sender sends the window of a bridge's session over one line. Each line goes through the whole window again.
type sender struct {
	line      *line
	conn      Session
	lacksAcks bool // the far side takes only QoS 0
	hasTwoWay bool // some topic crosses in both directions
	values    valueSender
	sent      map[string]sentValue // by the far side's topic

	flights     []crossing // the oldest first
	pinged      int        // the flights with QoS 0
	lastPinged  int64      // the end of the newest one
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

// crossing is a message that awaits its PUBACK. A retained or queued one with QoS 0 awaits the response to a later ping instead.
type crossing struct {
	receipt
	number  uint64 // 0 for a live message
	subject string
	id      uint16 // 0 with QoS 0
	isProbe bool   // of its topic's hold
	isAlone bool   // nothing else is in flight, so that a disconnect can be blamed on it

	wasHeld    bool // it has waited in a hold
	isRetained bool
	// These are set for a retained message of a two-way topic.
	farTopic string
	digest   uint64
}

func (s *sender) begin() {
	l := s.line
	s.resumeHolds()
	s.resumeThrottle()
	s.hasTwoWay = bridge.MayEcho(&l.session.Bridge.BridgeDefinition)
	s.window = FirstWindow
	s.sent = map[string]sentValue{}
	s.conn = l.site.Broker.OpenSession(l.dialer.clientID, l.address, s)
}

func (s *sender) wake() { s.conn.Wake() }

func (s *sender) isOverdue() bool {
	return len(s.flights) > 0 && s.line.isOverdue(s.flights[0].receipt, s.progressAt)
}

func (s *sender) tick() {
	site, r := s.line.site, &s.line.dialer.refusals
	if s.isPaced() { // so a pause saves up no burst
		s.credit += s.line.settings.PerSecond
		s.wake()
	}
	if site.ticks == s.line.began+maxDrainWait {
		s.wake()
	}
	if !s.conn.IsHeld() {
		return
	}
	if site.ticks%(ticksPerSecond/2) == 0 && len(r.holds) > 0 {
		s.trimHolds()
		r.collectDue(site.ticks)
		s.wake()
	}
	s.values.tick()
	s.tickThrottle()
	s.pingIfStalled()
	if site.ticks%(10*ticksPerSecond) == 0 {
		s.forgetGoneLetters()
		s.forgetSent()
	}
	// The loss of refused messages frees places in the window, and no acknowledgement may come to fill them.
	session := s.line.session
	isStarved := len(session.Window(0)) < s.window && session.AwaitsAcks() && !session.IsBlockedByRefusals()
	wanted := s.reach() + r.held + len(s.letters)
	if max(wanted-s.window, s.window-wanted) > s.reach()/4 || (isStarved && !s.line.dialer.isWriting()) {
		s.window = wanted
		s.line.dialer.write(mqttlog.BridgeStep{Action: mqttlog.ResizeWindow, Number: uint64(wanted)})
	}
}

// reach is the window for the messages that can cross. It exceeds the flights, so that the line does not wait for the commit of its acks.
func (s *sender) reach() int { return max(FirstWindow, 4*s.mostFlights) }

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

func (s *sender) hasLetter(subject string) bool {
	return slices.ContainsFunc(s.letters, func(number uint64) bool {
		d := s.delivery(number)
		return d != nil && s.subjectOf(d) == subject
	})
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
	site := s.line.site
	subject := site.Machine.StreamOf(d.Place().Stream).SubjectOf(d.Place().Seq)
	if d.Place().Stream == site.registry().RetainedStream {
		return subject[mqttlog.RetainedPrefix:]
	}
	return subject
}

// isPaced reports whether the rate limit holds the next message back.
func (s *sender) isPaced() bool {
	return s.line.settings.PerSecond > 0 && s.credit < int(ticksPerSecond)
}

// mayLaunch reports whether the limits allow another message.
func (s *sender) mayLaunch() bool {
	l := s.line
	isBlocked := len(s.flights)-s.pinged >= l.inFlight || (len(s.flights) > 0 && s.flights[0].isAlone)
	return !s.isPaced() && !isBlocked && !l.isPaused()
}

// fits reports whether a packet stays within the bytes in flight. A larger one goes alone.
func (s *sender) fits(size int) bool {
	l := s.line
	return l.written-l.confirmed+int64(size) <= l.maxUnconfirmed() || len(s.flights)+len(l.pings) == 0
}

// hasSentAll reports whether the line has dealt with the whole backlog.
func (s *sender) hasSentAll() bool {
	session := s.line.session
	return len(session.Window(s.conn.Sent()))+len(s.released) == 0 && !session.AwaitsAcks()
}

// hasSentValues reports whether the far side reads the site's values from before this line ahead of the next packet.
func (s *sender) hasSentValues() bool {
	if s.conn == nil || !s.conn.IsHeld() || s.line.dialer.isWriting() {
		return false
	}
	return s.values.hasQueuedAll() && s.hasSentAll() && !s.awaitsRemoval()
}

// isIdle reports whether a new message would hardly have to wait. Beyond these bytes, send has asked for a response.
func (s *sender) isIdle() bool {
	l := s.line
	return s.hasSentAll() && s.mayLaunch() && l.written-l.confirmed <= l.maxUnconfirmed()/4
}

// HasSpace implements Sender.
func (s *sender) HasSpace() bool { return s.mayLaunch() && s.fits(0) }

// SendNext implements Sender.
func (s *sender) SendNext() bool {
	r := &s.line.dialer.refusals
	fresh := s.line.session.Window(s.conn.Sent())
	isIdle := len(fresh)+len(s.released) == 0
	// A probe may end the line, so it leaves the other topics some time on it.
	if len(r.due) > 0 && (isIdle || s.line.site.ticks-s.line.began > probePause) {
		return s.probe(r.due[0])
	}
	if isIdle {
		return false
	}
	if len(s.released) > 0 {
		isDone := s.dispatch(s.delivery(s.released[0]), crossing{wasHeld: true})
		if isDone {
			s.released = s.released[1:]
		}
		return isDone
	}
	isDone := s.dispatch(&fresh[0], crossing{})
	if isDone {
		s.conn.SetSent(fresh[0].Number)
	}
	return isDone
}

// dispatch sends a delivery, or sets it aside. It returns false if the delivery has to wait.
func (s *sender) dispatch(d *machine.MQTTDelivery, c crossing) (isDone bool) {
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
	if s.awaitsPredecessor(d) {
		return false
	}
	isSuspect := r.isSuspect(d.Number)
	if isSuspect && len(s.flights) >= r.searchWidth {
		return false
	}
	c.isAlone = isSuspect && r.searchWidth == 1
	return s.launch(d, c) != mustWait
}

// launching is what has become of an attempt to send a delivery.
type launching uint8

const (
	mustWait launching = iota
	inFlight
	notSent // as a flight, and it never will be
)

func (s *sender) launch(d *machine.MQTTDelivery, c crossing) launching {
	l := s.line
	if !s.mayLaunch() || (c.isAlone && len(s.flights) > 0) {
		return mustWait
	}
	m, isReadable := l.site.Broker.Read(d.Place().Stream, d.Place().Seq)
	if !isReadable {
		s.conn.AwaitRepair()
		return mustWait
	}
	if m == nil || s.values.isOvertaken(d, m) {
		s.settle(d.Number, mqttlog.AckMissing)
		return notSent
	}
	isShared := d.Retain && s.values.isTracked() && l.isTwoWay(m)
	if isShared && s.awaitsDrain() {
		return mustWait
	}
	// A hold drops a removal with QoS 0, so the far side would retain this value for good.
	isRemoved := c.wasHeld && len(m.Payload) > 0 && l.site.registry().RetainedOf(m.Subject) == 0
	p, isWanted := s.render(m, 1, d.Retain && !isRemoved && !s.isSuperseded(d, m) && !(isShared && s.yields(m)))
	if !isWanted {
		s.settle(d.Number, mqttlog.AckDone)
		return notSent
	}
	l.sign(&p, m)
	size := packet.Size(l.settings.Version, &p)
	if refusal := s.refusalOf(&p, size); refusal != 0 {
		s.keepLetter(d.Number, m.Subject, refusal)
		return notSent
	}
	if !s.fits(size) {
		return mustWait
	}
	if p.Retain {
		s.values.forgetLive(m.Subject)
	}
	keepsQoS := d.Place().Stream == s.values.stream || d.QoS == 0
	if s.lacksAcks || (keepsQoS && ((d.QoS == 0 && !c.isProbe) || s.hasOnlyQoS0(m.Subject))) {
		p.QoS = 0
	}
	if p.QoS == 0 && !keepsQoS {
		s.send(&p)
		s.settle(d.Number, mqttlog.AckDone)
		return notSent
	}
	c.number, c.subject = d.Number, m.Subject
	s.fly(&p, m, c)
	return inFlight
}

// hasOnlyQoS0 reports whether a subject has routes, and none with QoS 1. On MQTT 3.1.1, that is the only sign of a far side
// that takes no QoS 1.
func (s *sender) hasOnlyQoS0(subject string) bool {
	qos := -1
	for _, r := range s.line.session.Bridge.Out {
		if topictree.Matches(r.Pattern, subject) {
			qos = max(qos, int(r.QoS))
		}
	}
	return qos == 0
}

// isOvertaken reports whether the log has the end of a later delivery.
func (s *sender) isOvertaken(d *machine.MQTTDelivery) bool {
	return d.Number+uint64(len(s.line.session.Window(d.Number))) < s.line.session.LastNumber()
}

// isSuperseded reports whether a later delivery has crossed before this one, and its topic has another retained value by now.
// The far side may have that value, and must keep it.
func (s *sender) isSuperseded(d *machine.MQTTDelivery, m *Message) bool {
	site := s.line.site
	if !s.isOvertaken(d) && d.Number > s.lastCrossed {
		return false
	}
	present, isReadable := site.Broker.Read(site.registry().RetainedStream, site.registry().RetainedOf(m.Subject))
	if present == nil {
		return isReadable && len(m.Payload) > 0
	}
	return !bytes.Equal(present.Payload, m.Payload)
}

// render returns the PUBLISH for the far side. It is not wanted if it has come from there, has expired, or is private.
func (s *sender) render(m *Message, qos byte, retain bool) (p packet.Packet, isWanted bool) {
	l := s.line
	p = packet.Packet{Type: packet.Publish, Payload: m.Payload, QoS: qos, Retain: retain && l.retains, Properties: m.Properties}
	if m.Topic != "" {
		p.Topic = l.farTopic(m)
	}
	if l.settings.NotifiesThere && isState(p.Payload) && p.Topic == l.dialer.notificationTopic() {
		return p, false
	}
	return p, !m.IsExpired && !natsmap.HasBridge(m.Header, l.dialer.mark(), m.Subject) && !s.isPrivate(m.Subject)
}

// farTopic returns "" if no present or former route matches a message.
func (l *line) farTopic(m *Message) string {
	topic, route := l.mapTopic(l.session.Bridge.Out, m.Topic, m.Subject)
	if route == nil {
		topic, _ = l.mapTopic(l.session.Bridge.Former, m.Topic, m.Subject)
	}
	return topic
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

// SendLive implements Sender.
func (s *sender) SendLive(m *Message, retain bool) {
	p, isWanted := s.render(m, 0, retain)
	l := s.line
	// The next line would send an unconfirmed value again, and so replace a newer one of the far side. A ping confirms it at once.
	needsResponse := p.Retain && s.values.isTracked() && l.isTwoWay(m)
	h := l.dialer.refusals.bySubject[m.Subject]
	if !isWanted || (h != nil && len(h.numbers) > 0) || s.refusalOf(&p, packet.Size(l.settings.Version, &p)) != 0 {
		return
	}
	l.sign(&p, m)
	var awaited receipt
	if needsResponse {
		awaited = s.fly(&p, m, crossing{subject: m.Subject})
	} else {
		awaited = s.send(&p)
	}
	if p.Retain {
		s.values.noteLive(m, awaited.end, needsResponse)
	}
}

// fly sends a packet that awaits a response.
func (s *sender) fly(p *packet.Packet, m *Message, c crossing) receipt {
	if p.QoS > 0 {
		p.ID = s.freeID()
	}
	c.id = p.ID
	c.isRetained = p.Retain
	c.receipt = s.send(p)
	if p.Retain && s.line.isTwoWay(m) {
		c.farTopic, c.digest = p.Topic, mqttlog.ValueDigest(p.Payload)
		s.noteSent(&c, cmp.Or(m.Born, s.line.site.Now())) // a live message has no time
	}
	s.flights = append(s.flights, c)
	s.mostFlights = max(s.mostFlights, len(s.flights))
	if p.QoS == 0 {
		s.pinged++
		s.lastPinged = c.end
	}
	if s.line.dialer.refusals.isSuspect(c.number) { // a shared ping would not show which value ends the line
		s.pingBehindFlights()
	}
	return c.receipt
}

func (s *sender) pingBehindFlights() {
	if s.lastPinged > s.line.lastPing.end {
		s.line.ping()
	}
}

// confirmPinged ends the flights with QoS 0 that the far side has read.
func (s *sender) confirmPinged() {
	for at := 0; s.pinged > 0 && s.flights[at].end <= s.line.confirmed; {
		if s.flights[at].id != 0 {
			at++
			continue
		}
		s.pinged--
		s.endFlight(at, 0)
	}
}

func (s *sender) send(p *packet.Packet) receipt {
	l := s.line
	s.conn.CountDelivery()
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
		s.lastID = s.lastID%(noticeID-1) + 1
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
	if at := s.findFlight(p.ID); at >= 0 && p.ID != 0 {
		s.wasRefused = p.Reason.Failed()
		s.endFlight(at, p.Reason)
		s.confirmPinged()
	}
}

func (s *sender) endFlight(at int, reason packet.Reason) {
	c := s.flights[at]
	copy(s.flights[1:], s.flights[:at])
	s.flights = s.flights[1:]
	if at == 0 {
		s.progressAt = s.line.site.ticks
	}
	if r := &s.line.dialer.refusals; r.ignored.number == c.number {
		r.ignored = streak{}
	}
	s.line.confirm(c.receipt)
	s.noteResponse(&c, reason)
	switch {
	case reason.Failed():
		s.refused(&c, mqttlog.Refusal{Reason: byte(reason)})
	case c.number == 0:
		s.values.acknowledgeLive(&c)
	default:
		s.settle(c.number, mqttlog.AckDone)
		s.lastCrossed = max(s.lastCrossed, c.number)
		s.crossed(&c)
	}
}

// settle ends a delivery. The ack waits for a later commit while the window has enough to send, so a slow line causes few syncs.
func (s *sender) settle(number uint64, kind mqttlog.AckKind) {
	session := s.line.session
	isAwaited := session.AwaitsAcks() && len(session.Window(s.conn.Sent())) < s.reach()/2
	s.conn.Acknowledge(number, kind, isAwaited)
}
