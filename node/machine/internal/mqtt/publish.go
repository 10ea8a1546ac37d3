package mqtt

import (
	"slices"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/machine/internal/command"
)

// Admit decides whether the copies of a publish are stored. It returns Done, or the reason why they are not.
func (r *Registry) Admit(c *mqttlog.Command) mqttlog.Outcome {
	if c.Has(mqttlog.WithWill) {
		s := r.sessions[c.ClientID]
		if s == nil || s.Holder != c.From || s.Will == nil {
			return mqttlog.Stale
		}
		return mqttlog.Done
	}
	if c.Has(mqttlog.Stops) && slices.Contains(r.stopped, c.From) {
		return mqttlog.Stopped
	}
	if !c.Has(mqttlog.FromSession) {
		return mqttlog.Done
	}
	s := r.connected[c.From]
	switch {
	case s == nil:
		return mqttlog.Stale
	case c.QoS == 2 && s.Repeats(c.PacketID, c.Has(mqttlog.Resent)):
		return mqttlog.Duplicate
	}
	return mqttlog.Done
}

// Conclude ends a publish whose copies were stored or refused. The event has its outcome and its location. Store puts
// the copy into the queue stream, and is called only if a queue needs it. It is nil without such a copy.
func (r *Registry) Conclude(c *mqttlog.Command, e Event, subject []byte, store func() Place) {
	e.Kind = mqttlog.Published
	e.Flags = c.Flags
	e.From = c.From
	e.Request = c.Request
	e.QoS = c.QoS
	publisher := r.connected[c.From]
	switch {
	case e.Outcome == mqttlog.Refused && c.StopsIfRefused():
		r.stop(c.From)
	case e.Outcome != mqttlog.Done:
	case c.Has(mqttlog.WithWill):
		publisher = r.sessions[c.ClientID]
		e.Session = publisher
		if e.Refusal != nil {
			refusal := mqttlog.Reported{ClientID: c.ClientID, User: publisher.User, Cause: mqttlog.StreamRefused, Messages: 1}
			refusal.Detail = "its will (stream " + e.Stream + ")"
			r.countReported([]mqttlog.Reported{refusal})
		}
		r.forgetWill(publisher)
	case c.QoS == 2 && c.Has(mqttlog.FromSession) && publisher.Durable:
		publisher.unreleased.Add(c.PacketID)
		publisher.doubted.Remove(c.PacketID)
		publisher.measure()
		r.all.touch(publisher)
	}
	if e.Outcome == mqttlog.Done && c.Has(mqttlog.Retain|mqttlog.Crossed) {
		r.followPublish(c, subject[min(int(e.SubjectAt), len(subject)):])
	}
	if e.Outcome == mqttlog.Done && store != nil {
		to := audience{publisher: publisher, keepsQoS0: c.Has(mqttlog.KeepsQoS0), lacksSpace: c.Has(mqttlog.LacksSpace)}
		r.offer(string(subject), published{c.QoS, c.Has(mqttlog.Retain)}, to, store)
	}
	r.emit(e)
}

// stop refuses the later publishes of a connection. Its client repeats them behind the refused one, in order.
func (r *Registry) stop(c mqttlog.Connection) {
	if len(r.stopped) == maxStopped {
		r.stopped = slices.Delete(r.stopped, 0, 1)
	}
	r.stopped = append(r.stopped, c)
	r.all.touch(r)
}

func (r *Registry) forgetWill(s *Session) {
	s.Will = nil
	s.measure()
	r.all.touch(s)
	switch {
	case s.Connected:
	case s.hasExpired(r.all.now):
		if r.shares() {
			r.all.Settle()
			s.countExpiry()
		}
		r.end(s)
	default:
		r.emit(Event{Kind: mqttlog.Rescheduled, Session: s})
	}
}

// audience chooses among the subscribers of a message.
type audience struct {
	publisher  *Session // for No Local
	onlyAbsent bool     // connected clients get the message through NATS

	keepsQoS0, lacksSpace bool // see mqttlog.KeepsQoS0
}

// Offer queues a message that a user's stream has stored. It goes out with the QoS of each subscription, up to qos.
func (r *Registry) Offer(subject []byte, qos byte, onlyAbsent bool, at Place, where command.Location) {
	if r.filters.Len() == 0 {
		return
	}
	r.offer(string(subject), published{qos: qos}, audience{onlyAbsent: onlyAbsent}, func() Place { return at })
	if m := r.all.held[at.Stream].find(at.Seq); m != nil {
		r.announceOffer(m, where)
	}
}

// announceOffer lets the hosts of connected sessions read a message now. A later one of the same entry may replace it.
func (r *Registry) announceOffer(m *message, where command.Location) {
	var space [8]uint64
	hosts := space[:0]
	for _, q := range m.holders {
		if q == nil || q.session == nil || !q.session.Connected || slices.Contains(hosts, q.session.Holder.Host) {
			continue
		}
		hosts = append(hosts, q.session.Holder.Host)
		r.emit(Event{Kind: mqttlog.Offered, From: mqttlog.Connection{Host: q.session.Holder.Host}, Place: m.at, Location: where})
	}
}

// offer queues a message for its subscribers.
func (r *Registry) offer(subject string, p published, to audience, store func() Place) {
	r.match(subject)
	if !r.shares() {
		r.offerAtLevel8(p, to, store)
		return
	}
	r.share(subject, p, to, store)
}

func (q *queue) push(d Delivery, m *message) {
	q.refer(&d, m)
	d.order = q.registry.nextOrder
	q.waiting = append(q.waiting, d)
}
