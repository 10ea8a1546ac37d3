package broker

import (
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	natsheader "holdfast/internal/header"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/mqtt/topictree"
	"holdfast/node/machine"
	"holdfast/node/mqtt/broker/device"
)

// matcher finds the local subscriptions of a message.
type matcher struct {
	filters topictree.Tree[[]*subscription]
	shared  map[filterKey]*sharers

	// Reused by each message.
	matches   []*[]*subscription
	receivers []receiver
	subject   []byte
}

type receiver struct {
	conn *conn
	mqttlog.Terms
	first *subscription
	// copies are for a connection that splits. They are nil unless several subscriptions match, and one has an identifier.
	copies mqttlog.Copies
}

// add takes one more subscription into account.
func (r *receiver) add(sub *subscription, qos byte, retain bool) {
	if r.first == nil {
		r.first = sub
	} else if sub.ID != 0 || len(r.IDs) > 0 {
		if r.copies == nil { // all earlier subscriptions have the identifier of the first
			r.copies = mqttlog.Copies{{ID: r.first.ID, QoS: r.QoS, Retain: r.Retain}}
		}
		r.copies = r.copies.With(&sub.Subscription, qos, retain)
	}
	r.Add(&sub.Subscription, qos, retain)
}

// lowerToQoS0 applies to the merged terms and to each copy.
func (r *receiver) lowerToQoS0() {
	r.QoS = 0
	for i := range r.copies {
		r.copies[i].QoS = 0
	}
}

// setRetain applies to the merged terms and to each copy.
func (r *receiver) setRetain() {
	r.Retain = true
	for i := range r.copies {
		r.copies[i].Retain = true
	}
}

func (m *matcher) add(sub *subscription) {
	var list *[]*subscription
	if key := (filterKey{sub.Pattern, sub.Group}); sub.Group == "" {
		list, _ = m.filters.Put(sub.Pattern)
	} else {
		if m.shared == nil {
			m.shared = map[filterKey]*sharers{}
		}
		if m.shared[key] == nil {
			m.shared[key] = &sharers{}
		}
		list = &m.shared[key].members
	}
	sub.place = len(*list)
	*list = append(*list, sub)
}

func (m *matcher) remove(sub *subscription) {
	key := filterKey{sub.Pattern, sub.Group}
	if sub.Group == "" {
		if removeFrom(m.filters.Get(sub.Pattern), sub) {
			m.filters.Delete(sub.Pattern)
		}
	} else if removeFrom(&m.shared[key].members, sub) {
		delete(m.shared, key)
	}
}

func removeFrom(list *[]*subscription, sub *subscription) (isEmpty bool) {
	last := len(*list) - 1
	moved := (*list)[last]
	moved.place = sub.place
	(*list)[sub.place] = moved
	(*list)[last] = nil
	*list = (*list)[:last]
	return last == 0
}

// arrival says how a message has reached this host.
type arrival struct {
	qos    byte // as published
	retain bool
	// queuedQoS is the highest QoS with which the machine queues the message for durable sessions, or 0 if it does not.
	queuedQoS byte
	publisher *conn // nil unless it is local
	// isDelivery limits the message to the filters that name its subject, because only those make a push consumer deliver.
	isDelivery bool
	// isForQueues finds only the connections that would get the message from their sessions, each with QoS 0.
	isForQueues bool
	// hasTwin leaves out the durable connections, and isTwin all others; see qos0.go.
	hasTwin, isTwin bool
}

// match returns the connections that get a message from this host, each once. The list is valid until the next call.
func (m *matcher) match(subject string, a arrival) []receiver {
	m.matches = m.filters.Match(m.matches[:0], subject)
	m.receivers = m.receivers[:0]
	for _, list := range m.matches {
		pattern := (*list)[0].Pattern
		if (natsmap.IsWild(pattern) && natsmap.IsHidden(subject)) || (a.isDelivery && strings.TrimSuffix(pattern, ".>") != subject) {
			continue
		}
		for _, sub := range *list {
			c, qos := sub.conn, a.qos
			if (a.hasTwin && c.durable) || (a.isTwin && !c.durable) {
				continue
			}
			if c.durable && a.queuedQoS > 0 {
				qos = a.queuedQoS
				if !sub.confirmed && sub.QoS > 0 { // the machine may not queue for it yet, and the host must not lower its QoS
					continue
				}
			}
			if sub.NoLocal && c == a.publisher { // MQTT-3.8.3-3
				continue
			}
			if c.outbound.receiver == 0 {
				m.receivers = append(m.receivers, receiver{conn: c})
				c.outbound.receiver = len(m.receivers)
			}
			m.receivers[c.outbound.receiver-1].add(sub, qos, a.retain)
		}
	}
	kept := m.receivers[:0]
	for _, r := range m.receivers {
		r.conn.outbound.receiver = 0
		isOfMachine := r.conn.durable && r.QoS > 0
		if a.isForQueues {
			r.lowerToQoS0()
		}
		if isOfMachine == a.isForQueues {
			kept = append(kept, r)
		}
	}
	m.receivers = kept
	return kept
}

// spread routes the message of a connection, and then releases the cost. The subscribers on this member get QoS 0 without NATS.
func (h *host) spread(publisher *conn, p *publishRequest, cost int) {
	m := p.message
	h.noteWatched(m.Subject, m.Payload, p.retain)
	var receivers []receiver
	if !m.Logged {
		receivers = h.matcher.match(m.Subject, arrival{retain: p.retain, publisher: publisher, hasTwin: p.hasTwin})
	}
	if len(receivers) > 0 {
		live := h.pass(m, "", p.topic)
		live.retain = p.retain
		live.isBorrowed = true // the payload is part of a read from the socket, and a queue would keep all of that read in RAM
		// The sessions already have the publisher's later messages of the same entry; see precedesWindow.
		live.location, live.isBehind = h.order.finishing, true
		if p.retain {
			at := position{from: publisher.id, number: publisher.pipeline.finished}
			receivers = h.takeLiveValue(m.Subject, at, receivers)
			if h.hasPeers && h.hasNewcomers() { // a replay may have sent a later value while this one waited in the pipeline
				live.position = at
			}
		}
		h.queueFor(receivers, live)
	} else if !p.retain && !h.hasTaker(m.Subject) {
		h.untaken.add(m.Subject, publisher.clientID, h.Node.Now())
	}
	publisher.link.Route(m, cost)
}

// pass returns a message that is valid until the next call. The topic is "" if it is not known yet.
func (h *host) pass(m *device.Message, reply, topic string) *message {
	h.passing = message{subject: m.Subject, reply: reply, topic: topic, header: m.Header, payload: m.Payload, isPassing: true, isDirect: true}
	if _, expires := natsmap.MessageExpiry(m.Header); expires {
		h.passing.born = h.Node.Now()
	}
	return &h.passing
}

// published gives a committed message to the connections for which the machine does not queue it.
func (h *host) published(e *machine.MQTTEvent, timestamp int64) {
	routesWill := e.Has(mqttlog.WithWill) && h.batcher.Leads()
	isShared := e.Has(mqttlog.Unstored) && len(h.matcher.shared) > 0
	if e.Outcome != mqttlog.Done || !e.Has(mqttlog.Live) || (h.matcher.filters.Len() == 0 && !routesWill && !isShared) {
		return
	}
	m := h.store.readCommitted(e, timestamp)
	if m == nil {
		return
	}
	a := arrival{qos: e.QoS, queuedQoS: e.QoS, retain: e.Has(mqttlog.Retain), isTwin: e.Request == twinRequest}
	if e.Has(mqttlog.Unstored) {
		a = arrival{queuedQoS: 2, isForQueues: true}
	}
	m.retain = a.retain
	// A fed message may be a will of its origin. An unstored one follows the stored messages of its publisher.
	m.keepsOrder = e.Has(mqttlog.WithWill | mqttlog.Fed | mqttlog.Unstored)
	if e.Has(mqttlog.WithWill) {
		h.fenceWill(m.subject)
	}
	if e.From.Host == h.Host && !e.Has(mqttlog.WithWill) {
		a.publisher = h.byNumber[e.From.Number]
	}
	if isShared {
		m = m.kept()
		h.shareUnstored(m, e.Location.Index+uint64(e.Location.Offset))
	}
	receivers := h.matcher.match(m.subject, a)
	if e.Has(mqttlog.KeepsQoS0) {
		receivers = slices.DeleteFunc(receivers, receiver.isAbsentFromLog)
		m.isBehind = true
	}
	if len(receivers) == 0 && !routesWill {
		return
	}
	if routesWill && len(receivers) == 0 && !a.retain && !h.hasTaker(m.subject) {
		h.untaken.add(m.subject, e.Session.ClientID, h.Node.Now())
	}
	if routesWill {
		h.noteWatched(m.subject, m.payload, a.retain)
		m = m.kept()
	}
	h.queueFor(receivers, m)
	if routesWill { // its own connection is gone
		h.Router.Route(&device.Message{Subject: m.subject, Header: m.header, Payload: m.payload, Logged: true})
	}
}

// hear delivers a message that has come through NATS. The filter is that of a shared subscription, or zero.
func (h *host) hear(m *device.Message, filter filterKey, at position) {
	switch {
	case m.IsDelivery:
		h.queueFor(h.matcher.match(m.Subject, arrival{isDelivery: true}), h.pass(m, "", ""))
		return
	case h.inbox != "" && filter.group == "" && strings.HasPrefix(m.Subject, h.inbox):
		h.hearResponse(m)
		return
	case h.order.wills.get(at.from), m.IsOutside && h.isFed(m.Subject):
		return
	}
	qos, fromDevice := natsmap.QoS(m.Header)
	a := arrival{qos: qos, queuedQoS: qos, retain: natsmap.IsRetained(m.Header), hasTwin: at.hasTwin}
	if !fromDevice && h.isQueuedByStream(m) {
		a.queuedQoS = 2
	}
	live := h.pass(m, m.Reply, "")
	live.retain, live.position = a.retain && fromDevice, at
	switch {
	case filter.group == "" && live.retain:
		h.queueFor(h.takeLiveValue(m.Subject, at, h.matcher.match(m.Subject, a)), live)
	case filter.group == "":
		h.queueFor(h.matcher.match(m.Subject, a), live)
	case a.queuedQoS == 0 && !a.hasTwin:
		h.share(filter, live, a.retain)
	}
}

// queueForeign logs the message of a device of another account or cluster. m may be nil.
func (h *host) queueForeign(m *device.Message) {
	if m != nil {
		qos, _ := natsmap.QoS(m.Header)
		h.outbox.add(&mqttlog.Command{Kind: mqttlog.Publish, Flags: mqttlog.QueueCopy, From: mqttlog.Connection{Host: h.Host}, QoS: qos}, m)
	}
}

// isQueuedByStream reports whether connected sessions get the message of a NATS client from the machine.
func (h *host) isQueuedByStream(m *device.Message) bool {
	h.matcher.subject = append(h.matcher.subject[:0], m.Subject...)
	stream := h.account.Match(h.matcher.subject)
	return stream.FeedsSessions() && (!h.hasOutage() || awaitsStream(m, stream))
}

// awaitsStream reports whether the publisher of a message learns whether the stream has stored it.
func awaitsStream(m *device.Message, s *machine.Stream) bool {
	return (m.Reply != "" && !s.Config().NoAck) || len(natsheader.Value(m.Header, server.JSBatchId)) > 0
}

func (h *host) queueFor(receivers []receiver, m *message) {
	out := outgoing{message: m}
	for i := range receivers {
		r := &receivers[i]
		for terms := range r.conn.eachCopy(r.Terms, r.copies) {
			out.Terms = terms
			h.sendOrQueue(r.conn, &out)
		}
	}
}
