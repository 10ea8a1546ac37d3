package machine

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"holdfast/internal/mqtt/mqttlog"
)

// The session begins as an import would leave it. Small limits make it lose messages in every state.
func TestEachMessageOfABridgeIsAcknowledgedWaitsOrIsCounted(t *testing.T) {
	for seed := range uint64(20) {
		w, random := newMQTTWorld(t, sharedLimits(5, 3000, 40_000)), rand.New(rand.NewPCG(seed, 0))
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
