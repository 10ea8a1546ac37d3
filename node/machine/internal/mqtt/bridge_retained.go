package mqtt

import (
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/topictree"
)

// This file keeps Bridge.Unconfirmed. A value enters that set when it is retained, and leaves it with its PUBACK. So it does not
// matter how the value has missed the far side. The leader queues the values that are left, behind the backlog.

func (r *Registry) trackRetained(s *Session, tracks bool) {
	b := s.Bridge
	if !tracks {
		b.Unconfirmed = nil
	}
	if !tracks || b.Unconfirmed != nil {
		return
	}
	b.Unconfirmed = map[uint64]bool{}
	for _, sub := range s.Subscriptions {
		for _, one := range r.RetainedMatching(sub.Pattern) {
			// A bridge that has been connected before has had the values with QoS 1 in its queue.
			if b.Far.Address == "" || min(one.QoS, sub.QoS) == 0 {
				b.Unconfirmed[one.Seq] = true
			}
		}
	}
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
		if s.Bridge.Unconfirmed[seq] {
			delete(s.Bridge.Unconfirmed, seq)
			s.touch()
		}
	}
}

func (r *Registry) forgetValues() {
	for _, s := range r.bridges {
		clear(s.Bridge.Unconfirmed)
		s.touch()
	}
}

// confirmValue follows a delivery that was acknowledged or given up. The session may be a device's.
func (s *Session) confirmValue(d *Delivery) {
	if s.Bridge == nil || len(s.Bridge.Unconfirmed) == 0 || !d.Retain || !d.HasMessage() {
		return
	}
	r, at := s.registry, d.Place()
	seq := r.RetainedOf(r.publishedSubject(at))
	// A publish stores its retained copy before that for the queues, so an older delivery has an earlier value.
	if seq != 0 && r.all.streams.Messages(at.Stream).LogTime(at.Seq) >= r.all.streams.Messages(r.RetainedStream).LogTime(seq) {
		delete(s.Bridge.Unconfirmed, seq)
	}
}

// queueValue does nothing if the value has been replaced.
func (r *Registry) queueValue(s *Session, seq uint64, keepsQoS bool) {
	at := Place{r.RetainedStream, seq}
	if _, exists := r.sizeAt(at); !exists {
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
