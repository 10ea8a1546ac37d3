package machine

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/machine/internal/mqtt"
)

// overlappingWorld has a session that has asked for copies, and three messages that match both of its subscriptions.
func overlappingWorld(t *testing.T, level byte) *mqttWorld {
	w := openMQTT(formatWorld(t, feature.MQTTBroker, feature.SharedQueues), sharedLimits(1e6, 1<<30, 1<<30))
	w.reachLevel(level)
	from := w.connect(mqttlog.Command{Flags: mqttlog.SplitsByIdentifier, ClientID: "c", Expiry: 9, Window: 1})
	for i, pattern := range []string{"a", ">"} {
		sub := mqttlog.Subscription{Pattern: pattern, ID: uint32(i + 1), QoS: byte(i + 1)}
		w.batch.MQTT(&mqttlog.Command{Kind: mqttlog.Subscribe, From: from, Subscription: sub})
	}
	for range 3 {
		w.devicePublish(mqttlog.Command{QoS: 2}, "a", "x", 0)
	}
	return w
}

func everyIdentifierFormat(t *testing.T) []byte {
	return overlappingWorld(t, feature.CopyPerIdentifier).applyForFormats()
}

func TestASessionGetsCopiesOnlyFromTheirLevelOn(t *testing.T) {
	for level, want := range map[byte]int{feature.CopyPerIdentifier - 1: 1, feature.CopyPerIdentifier: 2} {
		w := overlappingWorld(t, level)
		w.apply()
		s := w.restored().Account(w.account).MQTT().Session("c")
		expect(t, "the copies in the window", len(s.Window(0)), want)
		expect(t, "the waiting messages", s.Waiting(), 2)
	}
}

// copiesModel follows one session with three identifiers, whose queue is often full.
type copiesModel struct {
	mqttModel
	session *MQTTSession
	owed    map[string]int // the unacknowledged copies, by payload
	lost    uint64         // messages
}

const copiesPerMessage = 3

// The limit of a queue and its losses count messages, however many copies each has.
func TestTheCopiesOfAMessageCountOnce(t *testing.T) {
	for seed := range uint64(24) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			m := &copiesModel{owed: map[string]int{}}
			m.r, m.saved = rand.New(rand.NewPCG(seed, 11)), savedPairs{}
			m.limits = sharedLimits(oneOf[uint64](m.r, 2, 5, 9), 1<<30, 1<<30)
			m.mqttWorld = newMQTTWorld(t, m.limits)
			m.twin = m.saved.restart(m.world)
			from := m.reconnect(mqttlog.SplitsByIdentifier)
			for i, pattern := range [copiesPerMessage]string{"a", "*", ">"} {
				m.batch.MQTT(&mqttlog.Command{Kind: mqttlog.Subscribe, From: from, Subscription: mqttlog.Subscription{Pattern: pattern, ID: uint32(i + 1), QoS: 2}})
			}
			m.commit()
			m.session = m.registry().Session("c")
			for range 300 {
				m.act()
				expect(t, "the messages of the queue", m.session.Messages(), uint64(len(m.owed)))
				expect(t, "the lost messages", m.countedLosses(), m.lost)
				if m.r.IntN(10) == 0 {
					m.twin = m.saved.restart(m.world)
				}
			}
			m.checkMemoryReturns()
		})
	}
}

func (m *copiesModel) reconnect(flags mqttlog.Flags) mqttlog.Connection {
	return m.connect(mqttlog.Command{Flags: flags, ClientID: "c", Expiry: mqttlog.NeverExpires, Window: oneOf[uint16](m.r, 1, 4, 100)})
}

func (m *copiesModel) act() {
	s := m.session
	switch n := m.r.IntN(40); {
	case n < 10:
		m.publishOne()
		return
	case n == 10:
		m.batch.PurgeStream(m.registry().QueueStream, server.JSApiStreamPurgeRequest{})
		m.lost += uint64(len(m.owed))
		clear(m.owed)
	case n < 13 && s.Connected:
		m.batch.MQTT(&mqttlog.Command{Kind: mqttlog.Detach, From: s.Holder, Expiry: mqttlog.NeverExpires, Sent: s.Resend + m.r.Uint64N(8)})
	case n < 18 && !s.Connected:
		m.reconnect(oneOf(m.r, mqttlog.SplitsByIdentifier, mqttlog.SplitsByIdentifier, 0))
	case s.Connected && len(s.Window(0)) > 0:
		m.ack(oneOf(m.r, s.Window(0)...))
	default:
		return
	}
	m.commit()
}

func (m *copiesModel) ack(d MQTTDelivery) {
	ack := mqttlog.Ack{Connection: m.session.Holder.Number, Delivery: d.Number, Kind: mqttlog.AckMissing}
	if d.Released {
		ack.Kind = mqttlog.AckDone
	} else if d.HasMessage() {
		ack.Kind = oneOf(m.r, mqttlog.AckDone, mqttlog.AckDone, mqttlog.AckReceived)
		m.owed[m.payloadAt(d.Place())] -= len(d.SubscriptionIDs())
		maps.DeleteFunc(m.owed, func(_ string, copies int) bool { return copies == 0 })
	}
	m.batch.MQTT(&mqttlog.Command{Kind: mqttlog.Acks, From: m.session.Holder, Acks: []mqttlog.Ack{ack}})
}

// publishOne: a full queue loses its oldest message outside the window, which may be the new one.
func (m *copiesModel) publishOne() {
	inWindow := map[string]int{}
	for _, d := range m.session.Window(0) {
		if d.HasMessage() {
			inWindow[m.payloadAt(d.Place())] += len(d.SubscriptionIDs())
		}
	}
	payload := m.nextPayload()
	m.devicePublish(mqttlog.Command{QoS: 2}, "a", payload, 0)
	m.commit()
	m.owed[payload] = copiesPerMessage
	for _, oldest := range slices.Sorted(maps.Keys(m.owed)) {
		if uint64(len(m.owed)) > m.limits.SessionMessages && m.owed[oldest] > inWindow[oldest] {
			m.lost++
			m.owed[oldest] = inWindow[oldest]
			maps.DeleteFunc(m.owed, func(_ string, copies int) bool { return copies == 0 })
		}
	}
	kept := map[mqtt.Place]bool{}
	for _, d := range deliveriesOf(m.session) {
		kept[d.at] = true
	}
	var payloads []string
	var bytes uint64
	for at := range kept {
		payloads = append(payloads, m.payloadAt(at))
		bytes += m.queuedBytesAt(at)
	}
	slices.Sort(payloads)
	expect(m.t, "the kept messages", fmt.Sprint(payloads), fmt.Sprint(slices.Sorted(maps.Keys(m.owed))))
	expect(m.t, "their bytes", m.session.Bytes(), bytes)
}

// countedLosses includes those that are counted when the connection misses them.
func (m *copiesModel) countedLosses() (messages uint64) {
	for _, loss := range m.session.Losses() {
		messages += loss.Messages
	}
	for _, d := range m.session.Window(0) {
		if peek(&d, "lostBy").Uint() != 0 {
			messages++
		}
	}
	return messages
}
