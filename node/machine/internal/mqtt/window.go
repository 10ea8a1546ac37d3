package mqtt

import (
	"cmp"
	"math"
	"slices"

	"holdfast/internal/mqtt/mqttlog"
)

// maxWindow leaves most packet IDs free, so that the search for the next one is short.
const maxWindow = 16_384

// PacketID returns the packet ID of a delivery in the window.
func (d *Delivery) PacketID() uint16 { return packetID(d.Number) }

func packetID(number uint64) uint16 { return uint16((number-1)%math.MaxUint16 + 1) }

// Window returns the deliveries with a number above after, in ascending order. The list is valid until the next entry
// is applied, and the caller must not change it.
func (s *Session) Window(after uint64) []Delivery {
	at, _ := s.find(after + 1)
	return s.window[at:]
}

func (s *Session) find(number uint64) (at int, found bool) {
	switch last := len(s.window) - 1; {
	case last < 0 || number <= s.window[0].Number:
		return 0, last >= 0 && number == s.window[0].Number
	case number > s.window[last].Number:
		return last + 1, false
	}
	return slices.BinarySearchFunc(s.window, number, func(d Delivery, number uint64) int { return cmp.Compare(d.Number, number) })
}

// HasPacketID reports whether a delivery in the window has that packet ID.
func (s *Session) HasPacketID(id uint16) bool {
	return slices.ContainsFunc(s.window, func(d Delivery) bool { return d.PacketID() == id })
}

// AwaitsAcks reports whether an ack would let the session take another message.
func (s *Session) AwaitsAcks() bool {
	hasShared := func(sub *Subscription) bool { return sub.origin.group.Messages() > 0 }
	return len(s.waiting)+len(s.spans)+len(s.replays) > 0 || s.owesReleases() || slices.ContainsFunc(s.groups, hasShared)
}

func (s *Session) owesReleases() bool { return s.lastNumber < s.releaseUpTo }

// fill moves messages into the window of a connected session: first its own, then those of its groups.
func (r *Registry) fill(s *Session) {
	for s.Connected && len(s.window) < s.windowLimit && s.owesReleases() {
		r.addToWindow(s, Delivery{QoS: 2, Released: true})
	}
	r.fillFromReplays(s)
	for len(s.replays) == 0 && s.hasSpace() && s.hasWaiting() {
		r.moveToWindow(s)
	}
	for took := true; took; {
		took = false
		for _, sub := range s.groups {
			if s.takesShared() && sub.origin.group.hasWaiting() {
				r.handOver(sub)
				took = true
			}
		}
	}
}

func (r *Registry) addToWindow(s *Session, d Delivery) {
	s.lastNumber++
	// A client that leaves one delivery open must not get its packet ID again (MQTT-2.2.1-4). A bridge chooses its own IDs.
	for s.Bridge == nil && len(s.window) > 0 && s.lastNumber-s.window[0].Number >= math.MaxUint16 && s.isTaken(s.lastNumber) {
		s.lastNumber++
	}
	d.Number = s.lastNumber
	s.window = append(s.window, d)
	r.inWindows++
	r.all.touch(s)
	r.announceReady(s)
}

// isTaken reports whether the packet ID of a new number is in use. Only much older deliveries can have it.
func (s *Session) isTaken(number uint64) bool {
	for i := 0; i < len(s.window) && number-s.window[i].Number >= math.MaxUint16; i++ {
		if s.window[i].PacketID() == packetID(number) {
			return true
		}
	}
	return false
}

// takeBack returns the deliveries that no connection has sent to their queues, so that their numbers are free again.
func (r *Registry) takeBack(s *Session, sent uint64) {
	s.forgetExtraCopies()
	at, _ := s.find(sent + 1)
	unsent := slices.Concat(s.parked, s.window[at:])
	s.parked = nil
	clear(s.window[at:])
	s.window = s.window[:at]
	s.Resend = sent
	s.lastNumber = sent
	for i := range unsent {
		unsent[i].Number = 0
		if cause := unsent[i].lostBy; cause != 0 {
			s.countLoss(cause)
		}
	}
	r.returnShared(unsent, func(*Delivery) bool { return true })
	unsent = slices.DeleteFunc(unsent, func(d Delivery) bool { return !d.HasMessage() })
	if len(unsent) > 0 {
		s.waiting = append(unsent, s.waiting...)
	}
}

// acknowledge applies the responses that the connections of one broker have got.
func (r *Registry) acknowledge(host uint64, acks []mqttlog.Ack) {
	var s *Session
	for i, ack := range acks {
		if i == 0 || ack.Connection != acks[i-1].Connection {
			s = r.connected[mqttlog.Connection{Host: host, Number: ack.Connection}]
		}
		if s != nil {
			r.settle(s, ack)
			r.fill(s)
		}
	}
}

func (r *Registry) settle(s *Session, ack mqttlog.Ack) {
	at, found := s.find(ack.Delivery)
	if !found {
		return
	}
	d := &s.window[at]
	mayHoldID := d.QoS == 2 && d.Number <= s.Resend
	if isWithheld := ack.Kind == mqttlog.AckDeclined || ack.Kind == mqttlog.AckParked; isWithheld && d.HasMessage() && !mayHoldID {
		r.withhold(s, s.takeFromWindow(at), ack.Kind == mqttlog.AckParked)
		return
	}
	switch {
	case ack.Kind == mqttlog.AckDone, ack.Kind == mqttlog.AckReceived:
		s.confirmValue(d)
		if d.HasMessage() && s.count+s.spanned().messages == 1 && len(s.replays) == 0 {
			s.Owner = s.User
		}
	case ack.Kind == mqttlog.AckTooLarge:
		s.countLoss(mqttlog.TooLarge)
	case ack.Kind == mqttlog.AckDeclined && d.HasMessage():
		s.countDeclined(d)
	case d.lostBy != 0:
		s.countLoss(d.lostBy)
	}
	s.letGo(d)
	r.all.touch(s)
	// A client that may have the packet ID keeps it until a PUBREL, and would take a later message for a duplicate.
	if ack.Kind == mqttlog.AckReceived || (mayHoldID && ack.Kind != mqttlog.AckDone) {
		*d = Delivery{Number: d.Number, QoS: d.QoS, Released: true}
		r.announceReady(s)
		return
	}
	s.takeFromWindow(at)
}

func (s *Session) takeFromWindow(at int) Delivery {
	d := s.window[at]
	d.Number = 0
	s.registry.inWindows--
	if at <= len(s.window)/2 { // the shorter part moves, because the window of a bridge can be long
		copy(s.window[1:], s.window[:at])
		s.window = dropFirst(s.window)
	} else {
		s.window = slices.Delete(s.window, at, at+1)
	}
	s.touch()
	return d
}

// withhold deals with a message that the user of a session may not read. So the rights of one user destroy nothing that another
// could get.
func (r *Registry) withhold(s *Session, d Delivery, parks bool) {
	next := d.nextMember(s)
	if r.shares() && d.Group() != "" {
		next = d.skipAbsent(next)
	}
	switch {
	case next != nil:
		r.passDeclined(s, d, next)
		r.fill(next.session)
		next.session.enforceLimit()
	case parks:
		s.parked = append(s.parked, d)
	default:
		s.countDeclined(&d)
		s.letGo(&d)
	}
}

// passDeclined queues a delivery for another member. The caller has taken it from the lists of its session.
func (r *Registry) passDeclined(from *Session, d Delivery, to *Subscription) {
	d.declined = min(d.declined, math.MaxUint16-1) + 1
	d.order = r.nextOrder
	d.assignTo(to)
	from.transfer(&d, &to.session.queue)
	to.session.waiting = append(to.session.waiting, d)
}
