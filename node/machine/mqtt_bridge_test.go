package machine

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"holdfast/internal/feature"
	"holdfast/internal/mqtt/mqttlog"
)

// The session begins as an import would leave it. Small limits make it lose messages in every state.
func TestEachMessageOfABridgeIsAcknowledgedWaitsOrIsCounted(t *testing.T) {
	for seed := range uint64(20) {
		w, random := openMQTT(newWorldAt(t, drawLevel(seed, feature.Bridges)), sharedLimits(5, 3000, 40_000)), rand.New(rand.NewPCG(seed, 0))
		s := w.absent(mqttlog.BridgeSession("b"), "a")
		write := func(step mqttlog.BridgeStep) {
			w.batch.MQTT(&mqttlog.Command{Kind: mqttlog.Bridge, ClientID: s.ClientID, Bridge: &step})
		}
		define := func() {
			routes := []mqttlog.Route{{Pattern: "a", To: "far/", QoS: 1}, {Pattern: fmt.Sprint("b", random.IntN(3)), QoS: 1}}
			write(mqttlog.BridgeStep{Action: mqttlog.DefineBridge, Definition: mqttlog.BridgeDefinition{RemoteID: "id", In: routes, Out: routes}})
			write(mqttlog.BridgeStep{Action: mqttlog.NoteFarSession, Far: mqttlog.FarSession{Address: "far", Filters: routes}})
		}
		open := uint64(20)
		w.publishMany("a", int(open))
		define()
		w.apply()
		expect(t, "the imported backlog", s.Messages(), open)
		for range 200 {
			switch window, action := s.Window(0), random.IntN(10); {
			case action < 2:
				w.publishMany("a", 7)
				open += 7
			case action == 2:
				define()
			case !s.Connected:
				w.connect(mqttlog.Command{ClientID: s.ClientID, Expiry: mqttlog.NeverExpires, Window: 4})
			case action == 3:
				write(mqttlog.BridgeStep{Action: mqttlog.ResizeWindow, Number: random.Uint64N(100_000)})
			case action == 4:
				write(mqttlog.BridgeStep{Action: mqttlog.ResendLetters})
			case len(window) == 0:
			case action == 5:
				write(mqttlog.BridgeStep{Action: mqttlog.KeepLetter, Number: window[random.IntN(len(window))].Number, Reason: 0x95})
			default:
				d := window[random.IntN(len(window))]
				ack := mqttlog.Ack{Connection: s.Holder.Number, Delivery: d.Number, Kind: mqttlog.AckMissing}
				if d.HasMessage() {
					ack.Kind = mqttlog.AckDone
					open--
				}
				w.batch.MQTT(&mqttlog.Command{Kind: mqttlog.Acks, From: s.Holder, Acks: []mqttlog.Ack{ack}})
			}
			w.apply()
		}
		define()
		w.apply()
		expect(t, "the waiting and the counted messages", s.Messages()+s.Losses()[0].Messages, open)
		checkRestore(t, w.machine)
	}
}

// An absent device shares the bridge's list for a part of the time.
func TestABridgeLosesAndDiscardsOnlyItsRefusedMessages(t *testing.T) {
	for seed := range uint64(20) {
		w, random := newMQTTWorld(t, sharedLimits(50, 20_000, 200_000)), rand.New(rand.NewPCG(seed, 0))
		s := w.absent(mqttlog.BridgeSession("b"), "a.>")
		write := func(step mqttlog.BridgeStep) {
			w.batch.MQTT(&mqttlog.Command{Kind: mqttlog.Bridge, ClientID: s.ClientID, Bridge: &step})
		}
		write(mqttlog.BridgeStep{Action: mqttlog.DefineBridge, Definition: mqttlog.BridgeDefinition{Out: []mqttlog.Route{{Pattern: "a.>", QoS: 1}}}})
		write(mqttlog.BridgeStep{Action: mqttlog.TrackRetained, Number: 1})
		for round := range uint64(3) {
			write(mqttlog.BridgeStep{Action: mqttlog.HoldTopic, Subject: "a.bad", Reason: 0x87})
			for range 30 {
				w.publishMany("a.bad", random.IntN(60))
				w.publishMany("a.good", 1)
				w.apply()
				switch random.IntN(20) {
				case 0:
					w.absent("device", "a.>")
				case 1:
					w.connect(mqttlog.Command{ClientID: s.ClientID, Expiry: mqttlog.NeverExpires, Window: 40})
				}
			}
			w.retain("a.bad", "given up", 0)
			write(mqttlog.BridgeStep{Action: mqttlog.DiscardRefused})
			w.apply()
			expect(t, "the good messages", s.Messages(), 30*(round+1))
		}
		write(mqttlog.BridgeStep{Action: mqttlog.HoldTopic, Subject: "a.bad", Number: 1})
		w.apply()
		checkRestore(t, w.machine)
		expect(t, "the cause of the losses", s.Losses()[0].Cause, mqttlog.FullQueue)
	}
}

func TestOnlyTheStatesOfBridgesAreNoData(t *testing.T) {
	for seed := range uint64(20) {
		w, random := newMQTTWorld(t, sharedLimits(5, 3000, 40_000)), rand.New(rand.NewPCG(seed, 0))
		step := mqttlog.BridgeStep{Action: mqttlog.DefineBridge, Definition: mqttlog.BridgeDefinition{Out: []mqttlog.Route{{Pattern: "a0", QoS: 1}}}}
		w.batch.MQTT(&mqttlog.Command{Kind: mqttlog.Bridge, ClientID: mqttlog.BridgeSession("b"), Bridge: &step})
		hasData := false
		for range 10 {
			c := mqttlog.Command{QoS: 1, Flags: mqttlog.Retain | mqttlog.BridgeState}
			if random.IntN(8) == 0 {
				c.Flags = mqttlog.Retain
				hasData = true
			}
			w.devicePublish(c, fmt.Sprint("a", random.IntN(2)), "1", 0)
			w.apply()
			expect(t, "whether the account has data", w.registry().HasData(), hasData)
		}
		checkRestore(t, w.machine)
	}
}

func TestABridgeRemembersABoundedNumberOfValuesAndForgetsUnflaggedOnesFirst(t *testing.T) {
	const flood = 33_000
	w := newMQTTWorld(t, sharedLimits(5, 3000, 40_000))
	id := mqttlog.BridgeSession("b")
	write := func(step mqttlog.BridgeStep) {
		w.batch.MQTT(&mqttlog.Command{Kind: mqttlog.Bridge, ClientID: id, Bridge: &step})
	}
	write(mqttlog.BridgeStep{Action: mqttlog.DefineBridge})
	for i, address := range []string{"first", "second"} {
		write(mqttlog.BridgeStep{Action: mqttlog.NoteFarSession, Far: mqttlog.FarSession{Address: address}})
		write(mqttlog.BridgeStep{Action: mqttlog.NoteCrossed, Subject: "value", Number: uint64(i + 1)})
	}
	for i := range flood + 1 {
		w.devicePublish(mqttlog.Command{Flags: mqttlog.Crossed, ClientID: id, Sent: 7}, fmt.Sprint("event.", i), "x", 0)
		if i%300 == 0 {
			w.apply()
		}
	}
	b := w.registry().Bridges()[0].Bridge
	expect(t, "the value", fmt.Sprint(b.LastCrossed("value", "first")), "2 1 false")
	expect(t, "the oldest event", fmt.Sprint(b.LastCrossed("event.0", "second")), "0 0 false")
	expect(t, "the newest event", fmt.Sprint(b.LastCrossed(fmt.Sprint("event.", flood), "second")), "7 7 true")
	checkRestore(t, w.machine)
}
