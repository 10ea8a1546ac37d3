package mqtt

import (
	"slices"
	"strings"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/mqtt/topictree"
)

// This file keeps Bridge.Unconfirmed. A value enters that set when it is retained, and leaves it once it has crossed. So it does not
// matter how the value has missed the far side. The leader queues the values that are left, behind the backlog.

func (r *Registry) trackRetained(s *Session, tracks bool) {
	b := s.Bridge
	if !tracks {
		b.Unconfirmed = nil
		b.givenUp = nil
	}
	if !tracks || b.Unconfirmed != nil {
		return
	}
	b.Unconfirmed = map[uint64]bool{}
	for _, sub := range s.Subscriptions {
		for _, one := range r.RetainedMatching(sub.Pattern) {
			// A bridge that has been connected before has had the values with QoS 1 in its queue.
			if b.Far.Address == "" || (min(one.QoS, sub.QoS) == 0 && !s.mayBeOutdated(one.Seq)) {
				b.Unconfirmed[one.Seq] = true
			}
		}
	}
}

// mayBeOutdated reports whether a connection has sent an untracked value, and the far side may have changed its topic since.
func (s *Session) mayBeOutdated(seq uint64) bool {
	if !s.Connected && seq > s.Bridge.lastRetained { // see attachBridge
		return false
	}
	subject := s.registry.publishedSubject(Place{s.registry.RetainedStream, seq})
	return slices.ContainsFunc(s.Bridge.In, func(in mqttlog.Route) bool {
		far := natsmap.Filter{Pattern: in.Pattern}.String()
		local, err := natsmap.ParseFilter(in.To + strings.TrimPrefix(far, in.From))
		return err == nil && topictree.Matches(local.Pattern, subject)
	})
}

// outgoingQoS returns the highest QoS among the filters of a bridge that match a subject, or -1.
func (s *Session) outgoingQoS(subject string) int {
	r, qos := s.registry, -1
	for _, sub := range s.Subscriptions {
		if topictree.Matches(sub.Pattern, subject) && !(r.missesHidden(sub.Pattern) && r.isHidden(subject)) {
			qos = max(qos, int(sub.QoS))
		}
	}
	return qos
}

func (s *Session) sendsOut(subject string) bool { return s.outgoingQoS(subject) >= 0 }

// publishedSubject is subjectAt without the prefix of a retained message.
func (r *Registry) publishedSubject(at Place) string {
	if at.Stream == r.RetainedStream {
		return r.all.subjectAt(at)[mqttlog.RetainedPrefix:]
	}
	return r.all.subjectAt(at)
}

func (r *Registry) doubtValue(subject string, seq uint64) {
	for _, s := range r.bridges {
		if s.Bridge.Unconfirmed != nil && s.sendsOut(subject) {
			s.Bridge.Unconfirmed[seq] = true
			s.touch()
		}
	}
}

func (r *Registry) forgetValue(seq uint64) {
	for _, s := range r.bridges {
		if s.Bridge.Unconfirmed[seq] || s.Bridge.givenUp[seq] {
			delete(s.Bridge.givenUp, seq)
			delete(s.Bridge.Unconfirmed, seq)
			s.touch()
		}
	}
}

func (r *Registry) forgetValues() {
	for _, s := range r.bridges {
		clear(s.Bridge.Unconfirmed)
		s.Bridge.givenUp = nil
		s.forgetCrossed()
	}
}

// confirmValue follows a delivery that was acknowledged. The session may be a device's.
func (s *Session) confirmValue(d *Delivery) {
	if s.Bridge != nil && len(s.Bridge.Unconfirmed) > 0 {
		delete(s.Bridge.Unconfirmed, s.valueOf(d))
	}
}

// giveUp keeps all later connections from sending a value. It takes 0 for none.
func (b *Bridge) giveUp(seq uint64) {
	if seq == 0 || b.Unconfirmed == nil {
		return
	}
	if b.givenUp == nil {
		b.givenUp = map[uint64]bool{}
	}
	b.givenUp[seq] = true
	delete(b.Unconfirmed, seq)
}

// valueOf returns the sequence of the present retained value if a delivery carries that, or else 0.
func (s *Session) valueOf(d *Delivery) uint64 {
	if !d.Retain || !d.HasMessage() {
		return 0
	}
	r, at := s.registry, d.Place()
	seq := r.RetainedOf(r.publishedSubject(at))
	// A publish stores its retained copy before that for the queues, so an older delivery has an earlier value.
	if seq != 0 && r.all.streams.Messages(at.Stream).LogTime(at.Seq) >= r.all.streams.Messages(r.RetainedStream).LogTime(seq) {
		return seq
	}
	return 0
}

// queueValue does nothing if the value has been replaced or given up.
func (r *Registry) queueValue(s *Session, seq uint64, keepsQoS bool) {
	at := Place{r.RetainedStream, seq}
	if _, exists := r.sizeAt(at); !exists || s.Bridge.givenUp[seq] {
		return
	}
	subject := r.publishedSubject(at)
	qos := s.outgoingQoS(subject)
	if qos < 0 || s.Bridge.Unconfirmed == nil {
		return
	}
	d := Delivery{QoS: 1, Retain: true}
	if keepsQoS {
		d.QoS = min(byte(qos), r.retained.Get(subject).QoS)
	}
	if !s.Bridge.Unconfirmed[seq] {
		s.Bridge.LastRepeated = seq
		s.Bridge.Unconfirmed[seq] = true // a full queue may lose the delivery
	}
	s.push(d, r.hold(at))
}

// sendsSuccessor reports whether a message is a tracked value. The far side needs only the newest, so its replacement is no loss.
func (q *queue) sendsSuccessor(m *message) bool {
	s := q.session
	return s != nil && s.Bridge != nil && s.Bridge.Unconfirmed != nil && m.at.Stream == q.registry.RetainedStream
}
