package machine

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"holdfast/internal/feature"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/machine/internal/command"
	"holdfast/protocol"
	"holdfast/test/tier"
)

func sharedLimits(messages, bytes, memory uint64) mqttlog.Limits {
	return mqttlog.Limits{Messages: 1000, SessionMessages: messages, Bytes: bytes, SessionBytes: bytes, GrantedBytes: bytes, Memory: memory}
}

func (w *mqttWorld) publishMany(subject string, messages int) {
	for i := range messages {
		w.devicePublish(mqttlog.Command{QoS: 1}, subject, fmt.Sprint(i), 0)
		if i%100 == 99 || i == messages-1 {
			w.apply()
		}
	}
}

// stalled connects a client that acknowledges nothing.
func (w *mqttWorld) stalled(clientID string, window uint16, patterns ...string) *MQTTSession {
	from := w.connect(mqttlog.Command{ClientID: clientID, Expiry: mqttlog.NeverExpires, Window: window})
	w.subscribe(from, patterns...)
	w.apply()
	return w.registry().Session(clientID)
}

// drain connects a client, and returns the payloads of its whole queue.
func (w *mqttWorld) drain(clientID string) (payloads []string) {
	for s := w.stalled(clientID, 100); len(s.Window(0)) > 0; w.apply() {
		acks := mqttlog.Command{Kind: mqttlog.Acks, From: s.Holder}
		for _, d := range s.Window(0) {
			payloads = append(payloads, w.payloadAt(d.Place()))
			acks.Acks = append(acks.Acks, mqttlog.Ack{Connection: s.Holder.Number, Delivery: d.Number})
		}
		w.batch.MQTT(&acks)
	}
	return payloads
}

func lostBy(s *MQTTSession) (messages uint64) {
	for _, loss := range s.Losses() {
		messages += loss.Messages
	}
	return messages
}

func TestAWaitingMessageCostsItsSpaceOnce(t *testing.T) {
	w := newMQTTWorld(t, sharedLimits(1000, 1<<20, 200<<10))
	for i := range 200 {
		w.absent(fmt.Sprint(i), "all.>", "all.news", fmt.Sprint("all.reply.", i), fmt.Sprint("cmd.", i))
	}
	w.devicePublish(mqttlog.Command{QoS: 1}, "cmd.7", "open", 0)
	w.publishMany("all.news", 1)
	w.machine.Checkpoint()
	before := w.registry().Usage().Queues
	w.publishMany("all.news", 899)
	expect(t, "a message takes about 24 bytes", w.registry().Usage().Queues-before < 899*25, true)
	puts, _ := w.machine.Checkpoint()
	for _, put := range puts {
		expect(t, "the checkpoint has a session", put.Key[0] == 37, false)
	}
	got := w.drain("7")
	expect(t, "the messages", len(got), 901)
	expect(t, "the first", got[0], "open")
	expect(t, "the losses", len(w.registry().Counts()), 0)
}

func TestOnlyTheLargestBacklogsLoseWhenSpaceEnds(t *testing.T) {
	for name, limits := range map[string]mqttlog.Limits{
		"store": sharedLimits(1e6, 100_000, 1<<30), "memory": sharedLimits(1e6, 1<<30, 60_000),
	} {
		t.Run(name, func(t *testing.T) {
			w := newMQTTWorld(t, limits)
			valve, panel := w.absent("valve", "cmd"), w.stalled("panel", 4, "burst")
			w.publishMany("cmd", 10)
			for i := range 20 {
				w.absent(fmt.Sprint(i), fmt.Sprint("busy.", i))
				w.publishMany(fmt.Sprint("busy.", i), 200)
			}
			w.publishMany("burst", 500)
			expect(t, "the burst for a connected client", panel.Messages(), 500)
			w.publishMany("burst", 3000)
			expect(t, "a stalled client loses too", lostBy(panel) > 0, true)
			expect(t, "its lost and its queued messages", lostBy(panel)+panel.Messages(), 3500)
			expect(t, "the messages of the valve", valve.Messages(), 10)
			r := w.registry()
			expect(t, "the totals are kept", r.QueuedBytes() <= limits.Bytes && r.Usage().Queues <= limits.Memory, true)
		})
	}
}

// The model's queues are too short for several blocks, and for losses in batches.
func TestFullQueuesKeepTheirNewestMessages(t *testing.T) {
	const limit = 700
	random := rand.New(rand.NewPCG(1, 2))
	m := &mqttModel{mqttWorld: newMQTTWorld(t, sharedLimits(limit, 1<<30, 1<<30)), saved: savedPairs{}}
	wanted := map[*MQTTSession][]string{}
	for i := range 30 {
		wanted[m.absent(fmt.Sprint(i), oneOf(random, modelPatterns...), oneOf(random, modelPatterns...))] = nil
		m.twin = m.saved.restart(m.world)
		for range 150 {
			subject, payload := oneOf(random, modelSubjects...), m.nextPayload()
			m.devicePublish(mqttlog.Command{QoS: 1}, subject, payload, 0)
			for s := range wanted {
				first, last := s.Subscriptions[0], s.Subscriptions[len(s.Subscriptions)-1]
				if matchesPattern(first.Pattern, subject) || matchesPattern(last.Pattern, subject) {
					wanted[s] = append(wanted[s], payload)
				}
			}
		}
		m.commit()
	}
	m.machine = m.saved.restart(m.world)
	for s, all := range wanted {
		got := m.drain(s.ClientID)
		if !slices.Equal(got, all[lostBy(s):]) || len(got) > limit || len(got) < min(len(all), limit-limit/32) {
			t.Errorf("%s has got %d of %d messages, and has lost %d", s.ClientID, len(got), len(all), lostBy(s))
		}
	}
	expect(t, "the memory of the queues", m.registry().Usage().Queues, 0)
}

func TestAFleetThatReturnsAtOnceStaysWithinTheMemory(t *testing.T) {
	w := newMQTTWorld(t, sharedLimits(1000, 1<<20, 400<<10))
	for i := range 100 {
		w.absent(fmt.Sprint(i), "a")
	}
	w.publishMany("a", 500)
	for i := range 100 {
		w.stalled(fmt.Sprint(i), 1024)
	}
	w.publishMany("a", 1)
	expect(t, "the messages of the last", len(w.drain("99")), 501)
	expect(t, "the losses", len(w.registry().Counts()), 0)
}

func (w *mqttWorld) addEverySharedQueueCommand() {
	w.addEveryMQTTCommand()
	rights, filter := mqttlog.Rights("").Allow("s.a").Deny(">"), mqttlog.Subscription{Pattern: "s.*", QoS: 1}
	w.batch.MQTT(&mqttlog.Command{Kind: mqttlog.Restrict, ClientID: "a", User: "user", Subscription: filter, Rights: rights})
	from := w.connect(mqttlog.Command{ClientID: "d", User: "d", Expiry: 9, Will: &mqttlog.Will{Subject: "w"}})
	w.batch.MQTT(&mqttlog.Command{Kind: mqttlog.Subscribe, From: from, Subscription: filter, Rights: rights})
	w.batch.MQTT(&mqttlog.Command{Kind: mqttlog.ForgetWill, From: from, ClientID: "d"})
	w.devicePublish(mqttlog.Command{QoS: 1}, "s.a", "shared", 0)
}

func everySharedQueueFormat(t *testing.T) []byte {
	w := openSmallMQTT(formatWorld(t, feature.MQTTBroker, feature.SharedQueues))
	w.addEverySharedQueueCommand()
	return w.applyForFormats()
}

func TestNoChangedByteBreaksTheSharedQueues(t *testing.T) {
	tier.Long(t)
	for _, level := range []byte{feature.SharedQueues, protocol.MaxLevel} {
		w := openSmallMQTT(newWorldAt(t, level))
		w.addEverySharedQueueCommand()
		valid := w.entry()
		for at := command.HeaderSize; at < len(valid); at++ {
			changed := bytes.Clone(valid)
			changed[at] ^= 1
			applyToMQTT(t, level, changed)
		}
	}
}
