package machine

import (
	"testing"

	"holdfast/internal/feature"
	"holdfast/internal/mqtt/mqttlog"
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
