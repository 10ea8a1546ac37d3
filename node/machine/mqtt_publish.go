package machine

import (
	"errors"
	"strconv"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/internal/losscause"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/mqtt"
	"holdfast/node/machine/internal/msgindex"
	"holdfast/node/machine/internal/pubheader"
)

// A device's publish is an mqttlog.Publish and up to three copies of its message, in the following slots. Only the first copy,
// that for the user's stream, can be refused. So the packet ID, the stream, the retained message and the queues all get the
// message, or none does.

// devicePublish is the MQTT command that is being applied.
type devicePublish struct {
	command mqttlog.Command
	account *Account
	copies  mqttlog.Flags // that are still to come
	event   mqtt.Event
}

var errDeleted = errors.New("the stream was deleted")

const allCopies = mqttlog.StreamCopy | mqttlog.RetainedCopy | mqttlog.QueueCopy

func (m *Machine) beginDevicePublish(a *Account) {
	d := &m.device
	d.account = a
	d.copies = d.command.Flags & allCopies
	d.event = mqtt.Event{Outcome: mqttlog.Stale}
	r := a.MQTT()
	if d.command.Has(mqttlog.Fed) {
		m.beginFedPublish(r)
		return
	}
	if r != nil {
		d.event.Outcome = r.Admit(&d.command)
	}
	// Sessions would miss the message while a stream of theirs is deleted. A will gets no second chance.
	if d.event.Outcome == mqttlog.Done && !r.IsOpen() && !d.command.Has(mqttlog.WithWill) {
		d.event = mqtt.Event{Outcome: mqttlog.Refused, Stream: mqttQueueName, Refusal: errDeleted}
	}
}

// takeNextCopy returns the lowest flag that is left, because the copies follow in the order of their flags.
func (d *devicePublish) takeNextCopy() (kind mqttlog.Flags) {
	kind = d.copies & -d.copies
	d.copies &^= kind
	return kind
}

// meetsCondition checks the flag mqttlog.IfRetained for the subject of a retained copy.
func (d *devicePublish) meetsCondition(r *mqtt.Registry, stored []byte) bool {
	if !d.command.Has(mqttlog.IfRetained) || !mqttlog.IsRetainedSubject(stored) {
		return true
	}
	return r.RetainedOf(string(stored[mqttlog.RetainedPrefix:])) == d.command.Sent
}

// publishOfDevice applies the next copy. s is nil if its stream is gone.
func (m *Machine) publishOfDevice(s *Stream, message *Message, record *msgindex.Record, size uint32, result *Result) {
	d := &m.device
	kind := d.takeNextCopy()
	r := d.account.MQTT()
	if r == nil {
		return
	}
	if d.command.Kind == mqttlog.Convert {
		d.account.publishOfGateway(d.command.Step, s, message, record)
		return
	}
	var store func() mqtt.Place
	switch {
	case d.event.Outcome != mqttlog.Done:
	case kind == mqttlog.StreamCopy:
		m.storeForDevice(s, message, record, result)
	case s == nil:
	case kind == mqttlog.RetainedCopy && !d.meetsCondition(r, message.Subject):
		d.event.Outcome = mqttlog.Unmet
	case kind == mqttlog.RetainedCopy && s.incarnation == r.RetainedStream:
		s.retain(r, message, record)
	case kind == mqttlog.QueueCopy && s.incarnation == r.QueueStream:
		store = func() mqtt.Place { return mqtt.Place{Stream: s.incarnation, Seq: s.acceptForMQTT(message, record)} }
	}
	if d.copies != 0 {
		return
	}
	d.event.Location = Location{Index: m.index, Offset: record.Offset, Size: size}
	d.event.Reply = m.nextReply
	if kind == mqttlog.RetainedCopy {
		d.event.SubjectAt = mqttlog.RetainedPrefix
	}
	r.Conclude(&d.command, d.event, message.Subject, store)
}

// storeForDevice applies the copy for a user's stream. Nobody repeats a will or a message with QoS 0, so those go on to their
// subscribers even if the stream refuses them.
func (m *Machine) storeForDevice(s *Stream, message *Message, record *msgindex.Record, result *Result) {
	d := &m.device
	goesOn := d.command.Has(mqttlog.WithWill) || (d.command.QoS == 0 && d.command.Has(mqttlog.KeepsQoS0))
	if s == nil || s.ServesMQTT() {
		if !goesOn {
			d.event = mqtt.Event{Outcome: mqttlog.Refused, Refusal: errDeleted}
		}
		return
	}
	h := m.readHeaders(message)
	_, result.Err = s.admission.CheckAlone(message, h, &command.NoPrecondition, record.Content)
	switch {
	case result.Err == nil:
		result.Seq = s.accept(message, h, &command.NoPrecondition, record)
	case goesOn:
		s.concludeRefusal(SenderUnheard, result.Err)
		d.event.Stream, d.event.Refusal = s.Name(), result.Err
	default:
		s.concludeRefusal(command.SenderClient, result.Err)
		d.event = mqtt.Event{Outcome: mqttlog.Refused, Stream: s.Name(), Refusal: result.Err}
	}
	m.out.Tally.countPublish(message, result)
}

// retain replaces the retained message of a topic. An empty payload only removes it (MQTT-3.3.1-6).
func (s *Stream) retain(r *mqtt.Registry, message *Message, record *msgindex.Record) {
	if !mqttlog.IsRetainedSubject(message.Subject) {
		return
	}
	stored := string(message.Subject)
	if old := r.RetainedOf(stored[mqttlog.RetainedPrefix:]); old != 0 {
		s.remove(old, losscause.Replaced)
	}
	if len(message.Payload) > 0 {
		r.Retain(stored, s.acceptForMQTT(message, record))
	}
}

// acceptForMQTT stores a message in a stream of the broker, until its expiry (MQTT-3.3.2-5).
func (s *Stream) acceptForMQTT(message *Message, record *msgindex.Record) uint64 {
	if s.machine.device.command.Has(mqttlog.BridgeState) {
		s.account.MQTT().CountBridgeState()
	}
	h := &pubheader.None
	if seconds, expires := natsmap.MessageExpiry(message.Header); expires {
		h = &pubheader.Headers{TTL: strconv.AppendUint(nil, uint64(max(seconds, 1)), 10)}
	}
	return s.accept(message, h, &command.NoPrecondition, record)
}

// FeedsSessions reports whether MQTT sessions get the messages that NATS clients publish to this stream from the machine.
// Any other stream may drop a message at once, or stores it under another subject. s may be nil.
func (s *Stream) FeedsSessions() bool {
	return s != nil && s.config.Retention == server.LimitsPolicy && s.config.SubjectTransform == nil
}

// acceptPublished is accept for a message that has come through NATS. It queues the message for the MQTT sessions whose
// subscriptions match.
//
// Below feature.DeviceRules, connected clients get the message through NATS instead, unless its publisher awaits a response.
func (s *Stream) acceptPublished(message *Message, h *pubheader.Headers, p *command.Precondition, record *msgindex.Record, isHeard bool) uint64 {
	seq := s.accept(message, h, p, record)
	if s.machine.mqtt.Len() == 0 {
		return seq
	}
	r := s.account.MQTT()
	if r == nil || s.copying() || p.Kind == PrefaceMarker {
		return seq
	}
	if !s.FeedsSessions() {
		s.countUnqueued(r, message)
		return seq
	}
	if s.account.Match(message.Subject) != s {
		return seq
	}
	qos, fromDevice := natsmap.QoS(message.Header)
	if !fromDevice {
		qos = 2
	}
	onlyAbsent := !isHeard && !fromDevice && s.machine.Level() < feature.DeviceRules
	stored, exists := s.Message(seq)
	if !exists || qos == 0 {
		return seq
	}
	at := mqtt.Place{Stream: s.incarnation, Seq: seq}
	r.Offer(message.Subject, qos, onlyAbsent, at, stored.Location)
	if !isHeard && !onlyAbsent {
		e := mqtt.Event{Place: at, Location: stored.Location, Reply: s.machine.nextReply, StoredAt: record.Time()}
		e.Lifetime = s.timeLeft(seq, e.StoredAt)
		r.AnnounceStored(message.Subject, e)
	}
	return seq
}

// countUnqueued tells the bridges of a message that their backlogs lack. A device's message has a copy for the queues.
func (s *Stream) countUnqueued(r *mqtt.Registry, message *Message) {
	if len(r.Bridges()) == 0 {
		return
	}
	switch _, fromDevice := natsmap.QoS(message.Header); {
	case fromDevice:
	case s.config.SubjectTransform != nil: // the log lacks the subject under which it was published
		r.CountUnqueued(s.config.Subjects)
	case s.account.Match(message.Subject) == s:
		r.CountUnqueued([]string{string(message.Subject)})
	}
}

// OwesSessions reports whether connected MQTT sessions wait for the stream to store a message, although NATS has brought it to
// their members. They need mqttlog.Unstored if the stream refuses it, and its publisher cannot learn of that.
func (s *Stream) OwesSessions(subject, header []byte) bool {
	r := s.account.MQTT()
	if !r.IsOpen() || s.machine.Level() < feature.DeviceRules || !s.FeedsSessions() || s.account.Match(subject) != s {
		return false
	}
	qos, fromDevice := natsmap.QoS(header)
	return (qos > 0 || !fromDevice) && r.Queues(string(subject))
}

// passUnstored follows such a refusal. It changes no state.
func (s *Stream) passUnstored(message *Message, where Location) {
	if m := s.machine; m.batch == nil && s.OwesSessions(message.Subject, message.Header) {
		e := mqtt.Event{Kind: mqttlog.Published, Flags: mqttlog.Live | mqttlog.Unstored, Account: s.account.name, Location: where, Reply: m.nextReply}
		m.out.MQTT = append(m.out.MQTT, e)
	}
}
