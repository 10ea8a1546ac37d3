package broker

import (
	"cmp"
	"fmt"

	"holdfast/internal/mosquitto/conf"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/mqtt/packet"
	"holdfast/internal/mqtt/sparkplug"
	"holdfast/internal/reserved"
	"holdfast/node/machine"
	"holdfast/node/mqtt/broker/device"
)

// publishRequest is the part of a request that belongs to a PUBLISH.
type publishRequest struct {
	message *device.Message // to route; nil if it was refused, or routed before
	topic   string          // of the message, unless a mapping has changed its subject
	retain  bool
	hasTwin bool // see qos0.go
	// refusal is why a client of MQTT 3 has to be disconnected, or the reason string for one of MQTT 5.
	refusal string
}

// withdraw finishes a publish that has had no effect, because an earlier one ends the connection.
func (r *request) withdraw() { *r = request{done: true, cost: r.cost} }

func isReserved(subject string) bool {
	if subject[0] != '$' && subject[0] != '_' {
		return false
	}
	if natsmap.IsReserved(subject) {
		return !natsmap.IsBridgeNotice(subject)
	}
	return reserved.Reply([]byte(subject))
}

// permit returns the subject of a publish after the account's mappings. It counts a publish that is not allowed.
func (h *host) permit(c *conn, topic, subject string) (mapped string, allowed bool) {
	if !isReserved(subject) {
		mapped, allowed = c.link.Resolve(subject)
	}
	if allowed && mapped != "" && !isReserved(mapped) {
		return mapped, true
	}
	if !natsmap.IsBridgeNotice(subject) {
		h.count(c, mqttlog.Forbidden, topic)
	}
	return "", false
}

// plainHeaders are the headers of messages without properties, by QoS.
var plainHeaders = [...][]byte{natsmap.AppendHeader(nil, 0, nil), natsmap.AppendHeader(nil, 1, nil), natsmap.AppendHeader(nil, 2, nil)}

func headerOf(qos byte, retain bool, properties *packet.Properties) []byte {
	if retain {
		return natsmap.MarkRetained(natsmap.AppendHeader(nil, qos, properties))
	}
	if properties == nil {
		return plainHeaders[qos]
	}
	return natsmap.AppendHeader(nil, qos, properties)
}

// mayRetain is false for a response. Every user may publish to an inbox, and could use up the limit of retained messages there.
func mayRetain(subject string, payload []byte) bool {
	return !natsmap.IsInbox(subject) || len(payload) == 0
}

// withOrigin marks a message that a source of this account could bring back from another cluster.
func (h *host) withOrigin(header []byte, subject string) []byte {
	if !h.isFed(subject) {
		return header
	}
	return natsmap.WithOrigin(header, h.registry().LogID(), subject)
}

// topicOf applies and records topic aliases (MQTT 5, section 3.3.2.3.4).
func (c *conn) topicOf(p *packet.Packet) (string, *packet.Error) {
	if p.Properties == nil {
		return p.Topic, nil
	}
	alias := int(p.Properties.TopicAlias)
	switch {
	case len(p.Properties.SubscriptionIDs) > 0: // MQTT-3.3.4-6
		return "", &packet.Error{Reason: packet.ProtocolError, Text: "a client's PUBLISH has a subscription identifier"}
	case alias == 0:
		return p.Topic, nil
	case alias > maxTopicAliases:
		return "", &packet.Error{Reason: packet.TopicAliasInvalid, Text: fmt.Sprintf("a topic alias is above the maximum of %d", maxTopicAliases)}
	}
	for len(c.aliases) < alias {
		c.aliases = append(c.aliases, "")
	}
	c.aliases[alias-1] = cmp.Or(p.Topic, c.aliases[alias-1])
	if c.aliases[alias-1] == "" {
		return "", &packet.Error{Reason: packet.ProtocolError, Text: "a PUBLISH without a topic has an unknown topic alias"}
	}
	return c.aliases[alias-1], nil
}

// dropExcess records the topic alias of a dropped message. Otherwise the next messages would go to the alias's old topic.
func (h *host) dropExcess(c *conn, p *packet.Packet, cost int) {
	c.link.Release(cost)
	if _, violation := c.topicOf(p); violation != nil {
		h.end(c, *violation, publishWill)
	}
}

// subjectOf is natsmap.Subject. It remembers the last result, because a device mostly repeats its topic.
func (c *conn) subjectOf(topic string) (string, error) {
	if topic != c.lastTopic || topic == "" {
		subject, err := natsmap.Subject(topic)
		if err != nil {
			return "", err
		}
		c.lastTopic, c.lastSubject = topic, subject
	}
	return c.lastSubject, nil
}

// responseTo has the response to a PUBLISH of each QoS.
var responseTo = [...]packet.Type{0, packet.PubAck, packet.PubRec}

func (h *host) publish(c *conn, p *packet.Packet, cost int) {
	topic, violation := c.topicOf(p)
	if violation != nil {
		h.end(c, *violation, publishWill)
		return
	}
	subject, err := c.subjectOf(topic)
	if err != nil {
		h.end(c, packet.Error{Reason: packet.TopicNameInvalid, Text: err.Error(), Topic: topic}, publishWill)
		return
	}
	if c.local != nil && p.QoS > 0 {
		h.withholdResponse(c, cost)
		h.announceLocalBirth(c, topic, p)
		return
	}
	r := request{response: responseTo[p.QoS], id: p.ID, cost: cost, done: true}
	// A repetition must not be refused, or the client would reuse a packet ID that still counts as received.
	if p.QoS == 2 && c.repeats(p) {
		h.push(c, r)
		return
	}
	if c.exceedsPayloadLimit(p) {
		h.count(c, mqttlog.BadPacket, conf.OversizedMessage+topic)
		r.reason = packet.QuotaExceeded // older versions get a plain acknowledgement, as from Mosquitto
		h.push(c, r)
		return
	}
	subject, allowed := h.permit(c, topic, subject)
	if !allowed {
		r.reason = packet.NotAuthorized // older versions have no reason code, so their message is acknowledged
		h.push(c, r)
		return
	}
	p.Retain = p.Retain && mayRetain(subject, p.Payload)
	m := &device.Message{Subject: subject, Payload: p.Payload, Logged: p.QoS > 0}
	m.Header = h.withOrigin(headerOf(p.QoS, p.Retain, p.Properties), subject)
	logged := m
	if p.QoS > 0 {
		logged = h.withSenderToken(c, m)
	}
	if len(logged.Header)+len(m.Payload) > c.link.Login().MaxPacketBytes {
		h.violate(c, packet.PacketTooLarge, "a message with its properties is larger than max_payload")
		return
	}
	var twin *device.Message
	if p.QoS == 0 {
		c.isOrdered = c.isOrdered || p.Retain
		twin = h.makeTwin(c, m)
		if twin == nil {
			h.markOrder(c, m)
		}
	}
	if p.Properties != nil && p.Properties.ResponseTopic != "" {
		m.Reply = h.expectResponse(c, m, p.Properties)
	}
	r.publish = publishRequest{message: m, retain: p.Retain, hasTwin: twin != nil}
	if subject == c.lastSubject {
		r.publish.topic = topic
	}
	if c.local != nil && !p.Retain && h.account.Match([]byte(subject)) != nil {
		h.countUnstored(c, "a message for a stream")
	}
	isBirth := subject == c.birth.subject
	switch {
	case p.QoS > 0:
		r.done = false
		h.logPublish(c, p, logged, h.qos0Flag(subject))
		if isBirth {
			h.beginBirth(c, c.pipeline.next(), headerOf(0, p.Retain, p.Properties), p.Payload)
			h.markOrder(c, c.birth.message)
		}
	case p.Retain && isBirth:
		h.beginBirth(c, birthRequest|c.pipeline.next(), m.Header, m.Payload)
		h.retainLater(c, m, mqttlog.Command{Request: c.birth.awaited}, cost)
		r.cost = 0
	case p.Retain:
		h.retainLater(c, m, mqttlog.Command{}, cost)
		r.cost = 0
	}
	if twin != nil {
		h.logTwin(c, twin, p.Retain, r.cost)
		r.cost = 0
	}
	h.push(c, r)
	if certificate, hasOne := sparkplug.Certificate(topic); hasOne && !p.Retain {
		h.certify(c, certificate, p)
	}
}

func (c *conn) repeats(p *packet.Packet) bool {
	if c.durable {
		return c.session.Repeats(p.ID, p.Duplicate)
	}
	return c.unreleased.Has(p.ID)
}

// stopFlag marks the publishes of a client that cannot learn of a refusal, and so must not get past one.
func (c *conn) stopFlag() mqttlog.Flags {
	if c.version < packet.V5 {
		return mqttlog.Stops
	}
	return 0
}

func (h *host) logPublish(c *conn, p *packet.Packet, m *device.Message, flags mqttlog.Flags) {
	flags |= flagsOfPublish(p.Retain) | c.stopFlag() | c.fence()
	command := mqttlog.Command{Kind: mqttlog.Publish, Flags: flags, From: c.id, Request: c.pipeline.next(), QoS: p.QoS}
	switch {
	case command.Has(mqttlog.Crossed):
		command.ClientID, command.Sent = c.clientID, mqttlog.ValueDigest(m.Payload)
	case c.durable:
		command.PacketID = p.ID
	case p.QoS == 2:
		c.unreleased.Add(p.ID)
	}
	if p.QoS == 2 && p.Duplicate {
		command.Flags |= mqttlog.Resent
	}
	h.outbox.add(&command, m)
}

// fence keeps a delayed publish from following the will of its connection, or the messages of a later connection.
func (c *conn) fence() mqttlog.Flags {
	if c.logged {
		return mqttlog.FromSession
	}
	return 0
}

// retainLater stores a retained message whose subscribers get it through NATS. It completes the command.
func (h *host) retainLater(c *conn, m *device.Message, command mqttlog.Command, cost int) {
	if c.local != nil {
		h.countUnstored(c, "a retained message")
		c.link.Release(cost)
		return
	}
	h.expectConfirmation(c, cost)
	command.Kind, command.From = mqttlog.Publish, c.id
	command.Flags |= mqttlog.Retain | mqttlog.RetainedCopy | c.fence() | c.stopFlag()
	h.outbox.add(&command, m)
}

// certify keeps the birth message of Sparkplug under the topic of its certificate, and sends it there.
func (h *host) certify(c *conn, topic string, birth *packet.Packet) {
	subject, err := natsmap.Subject(topic)
	if err != nil || c.state != open {
		return
	}
	m := &device.Message{Subject: subject, Header: headerOf(0, true, birth.Properties), Payload: birth.Payload}
	h.retainLater(c, m, mqttlog.Command{QoS: birth.QoS}, 0)
	if len(m.Payload) > 0 {
		h.Router.Route(m)
	}
}

func (h *host) publishApplied(c *conn, r *request, e *machine.MQTTEvent) {
	switch e.Outcome {
	case mqttlog.Done:
		r.done = true
	case mqttlog.Duplicate:
		r.done = true
		r.publish.message = nil
	case mqttlog.Refused:
		h.refusePublish(c, r, mqttlog.StreamRefused, fmt.Sprintf("stream %s: %s", e.Stream, e.Refusal))
	default:
		r.withdraw()
	}
}

func (h *host) refusePublish(c *conn, r *request, cause mqttlog.Cause, detail string) {
	topic, _ := natsmap.AppendTopic(nil, r.publish.message.Subject)
	r.done = true
	r.reason = packet.QuotaExceeded
	r.publish = publishRequest{refusal: cause.String(), retain: r.publish.retain}
	if detail != "" {
		r.publish.refusal += ": " + detail
		topic = fmt.Appendf(topic, " (%s)", detail)
	}
	if r.response == packet.PubRec {
		c.unreleased.Remove(r.id) // MQTT-4.3.3-9
	}
	h.count(c, cause, string(topic))
}

// finishPublish passes a message on to NATS, and completes its response.
func (h *host) finishPublish(c *conn, r *request, response *packet.Packet) {
	switch p := &r.publish; {
	case p.message != nil && !p.message.Logged && (c.pipeline.stopped || h.order.wills.get(c.id)):
	case p.message != nil:
		h.spread(c, p, r.cost)
		r.cost = 0
	case p.refusal == "":
	case c.version < packet.V5: // only the end of the connection can tell the client
		c.pipeline.muted = true
		c.pipeline.stopped = true
		h.violate(c, packet.QuotaExceeded, "a message was refused: "+p.refusal)
	default:
		h.rescueBirth(c, c.pipeline.finished, p)
		if c.terms.wantsReasons && c.terms.maxPacketBytes == 0 { // MQTT-3.1.2-29, MQTT-3.4.2-2
			response.Properties = &packet.Properties{ReasonString: p.refusal}
		}
	}
	c.birth.settle(c.pipeline.finished)
}

// release takes a PUBREL. A durable session forgets the packet ID in the log first, or a later message with that ID could count as
// a repetition after a failover.
//
// An unknown packet ID gets a success too. The client repeats a PUBREL whose PUBCOMP was lost, and after a failure its
// application might publish the message a second time.
func (h *host) release(c *conn, id uint16, cost int) {
	r := request{response: packet.PubComp, id: id, cost: cost, done: true}
	switch {
	case c.durable && (c.session.IsUnreleased(id) || !c.pipeline.empty()):
		r.done = false
		h.outbox.add(&mqttlog.Command{Kind: mqttlog.Release, From: c.id, Request: c.pipeline.next(), PacketID: id}, nil)
	default:
		c.unreleased.Remove(id)
	}
	h.push(c, r)
}
