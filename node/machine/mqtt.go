package machine

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/mqtt"
	"holdfast/node/machine/internal/msgstore"
	"holdfast/protocol"
)

// This file connects the state of the MQTT broker (internal/mqtt) to its two streams. mqtt_publish.go has the messages.

// The names of the broker's streams. A name that is taken gets a number.
const (
	mqttQueueName    = "$MQTT_queue"
	mqttRetainedName = "$MQTT_retained"
)

// MQTT returns the account's MQTT sessions, or nil if no device has ever connected to it.
func (a *Account) MQTT() *MQTTRegistry { return a.machine.mqtt.Of(a.name) }

// HasMQTT reports whether a device has ever connected to the broker, in any account.
func (m *Machine) HasMQTT() bool { return m.mqtt.Len() > 0 }

// MQTTRegistries returns those of all accounts, sorted by account.
func (m *Machine) MQTTRegistries() []*MQTTRegistry { return m.mqtt.Sorted() }

// ServesMQTT reports whether a stream holds the queues or the retained messages of the MQTT broker.
func (s *Stream) ServesMQTT() bool { return s.account.MQTT().Owns(s.incarnation) }

// atSlot tells the MQTT state which command is being applied.
func (m *Machine) atSlot() { m.mqtt.At(m.index, m.now+int64(max(m.slot, 0)), &m.out.MQTT) }

// mqttCommand applies an OpMQTT. It returns false for another command, and below its level.
func (m *Machine) mqttCommand(body *protocol.Reader, op command.Opcode) bool {
	if op != command.OpMQTT || m.Level() < feature.MQTTBroker {
		return false
	}
	a, c := m.namedAccount(body), &m.device.command
	c.Read(body)
	if m.Level() < feature.SharedQueues && c.NeedsSharedQueues() {
		body.Fail()
	}
	if m.Level() < feature.ReconciledBridges && mqttlog.NeedsReconciledBridges(c) {
		body.Fail()
	}
	if m.Level() < feature.LiveCopies && c.NeedsLiveCopies() {
		body.Fail()
	}
	if m.Level() < feature.QueuedQoS0 && c.Has(mqttlog.KeepsQoS0) {
		body.Fail()
	}
	if body.Failed() {
		return true
	}
	m.atSlot()
	switch r := a.MQTT(); {
	case c.Kind == mqttlog.Open:
		a.openMQTT(c.Limits)
	case c.Kind == mqttlog.ReplyTo:
		m.nextReply = c.Reply
	case c.Kind == mqttlog.Publish:
		m.beginDevicePublish(a)
	case r != nil && c.Kind == mqttlog.Convert:
		a.convertGateway(r, c)
	case r != nil:
		r.Apply(c)
	}
	return true
}

// openMQTT creates one of the streams that are missing. An incarnation names a slot, so each stream needs its own command.
func (a *Account) openMQTT(limits mqttlog.Limits) {
	r := a.machine.mqtt.Open(a.name)
	queue, retained := r.QueueStream, r.RetainedStream
	switch {
	case queue == 0:
		queue = a.createForMQTT(mqttQueueName, "The messages that MQTT sessions have yet to acknowledge")
	case retained == 0:
		retained = a.createForMQTT(mqttRetainedName, "The retained messages of MQTT")
	}
	r.Configure(queue, retained, limits)
}

// createForMQTT creates a stream without subjects and limits. The account's limit on streams does not apply, because no
// device could work without it.
func (a *Account) createForMQTT(name, description string) Incarnation {
	const unlimited = -1
	config := &server.StreamConfig{
		Name: name, Description: description, Storage: server.FileStorage, Replicas: 1, AllowMsgTTL: true,
		MaxConsumers: unlimited, MaxMsgs: unlimited, MaxBytes: unlimited, MaxMsgsPer: unlimited, MaxMsgSize: unlimited,
	}
	for n := 2; a.taken(config.Name); n++ {
		config.Name = name + "_" + strconv.Itoa(n)
	}
	s := a.newStream(config)
	a.register(s)
	a.machine.event(Event{Kind: EventStreamCreated, Stream: s})
	return s.incarnation
}

// checkMQTTMove checks that the sessions of an account can follow their streams to another.
func checkMQTTMove(from, to *Account, moving []*Stream) error {
	r := from.MQTT()
	if !slices.ContainsFunc(moving, (*Stream).ServesMQTT) {
		return nil
	}
	for _, inc := range [...]Incarnation{r.QueueStream, r.RetainedStream} {
		if s := from.machine.byID[inc]; s != nil && !slices.Contains(moving, s) {
			return fmt.Errorf("the MQTT sessions need both of their streams; move %q too", s.Name())
		}
	}
	old := to.MQTT()
	if old == nil {
		return nil
	}
	if s := old.Uncovered(r); s != nil {
		return fmt.Errorf("the new account has the MQTT session %q, which would be lost; delete that session, or leave the streams of MQTT where they are", s.ClientID)
	}
	if old.Queued() > 0 || old.RetainedCount() > 0 {
		return errors.New("the new account has queued or retained MQTT messages, which would be lost; remove them, or leave the streams of MQTT where they are")
	}
	return nil
}

// mqttStreams implements mqtt.Streams.
type mqttStreams Machine

func (m *mqttStreams) Messages(inc Incarnation) *msgstore.Store {
	if s := m.byID[inc]; s != nil {
		return &s.messages
	}
	return nil
}

func (m *mqttStreams) Remove(at mqtt.Place) { m.byID[at.Stream].remove(at.Seq, causeUnneeded) }
