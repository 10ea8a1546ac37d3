package machine

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"holdfast/internal/feature"
	"holdfast/internal/mqtt/mqttlog"
)

func (w *mqttWorld) retain(subject, payload string, qos byte) {
	w.devicePublish(mqttlog.Command{Flags: mqttlog.Retain, QoS: qos}, subject, payload, 0)
}

func TestACursorFindsTheRetainedMessagesOfTheTree(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	w := newMQTTWorld(t, sharedLimits(1000, 1<<20, 1<<20))
	for i := range 3000 {
		first := oneOf(random, "a", "a", "a", "b", "$c", "_INBOX")
		w.retain(fmt.Sprint(first, ".", random.IntN(len(first)*200), oneOf(random, "", ".x", ".y", ".x.y")), "v", byte(i%3))
	}
	w.apply()
	r := w.registry()
	for _, pattern := range []string{">", "*", "*.*", "a.*", "b.*", "a.>", "a.7", "a.7.>", "*.*.x", "*.*.x.>", "$c.>", "_INBOX.>", "*.*.z"} {
		var got []mqttlog.Retained
		cursor := mqttlog.RetainedCursor{Pattern: pattern, MinQoS: 1, MaxQoS: 2, Stream: uint64(r.RetainedStream), End: r.LastRetained() + 1}
		for cursor.Left() > 0 {
			budget := random.IntN(3)
			if one, found := r.NextRetained(&cursor, &budget); found {
				got = append(got, one)
				cursor.Pop()
			}
		}
		want := slices.DeleteFunc(r.RetainedMatching(pattern), func(one mqttlog.Retained) bool { return one.QoS == 0 })
		if !slices.Equal(got, want) {
			t.Errorf("%s: the cursor finds %d messages, and the tree %d", pattern, len(got), len(want))
		}
	}
}

func TestASubscriptionGetsMoreRetainedMessagesThanItsQueueHolds(t *testing.T) {
	w := newMQTTWorld(t, sharedLimits(10, 1<<20, 1<<20))
	want := []string{"before"}
	for i := range 300 {
		w.retain(fmt.Sprint("state.", i), fmt.Sprint(i), 1)
		want = append(want, fmt.Sprint(i))
	}
	s := w.stalled("c", 100, "live")
	w.devicePublish(mqttlog.Command{QoS: 1}, "live", "before", 0)
	w.subscribeWith(s.Holder, "state.>", "")
	w.subscribe(s.Holder, "state.>") // other options, and no request for the retained messages
	w.retain("state.299", "replaced", 1)
	want[len(want)-1] = "replaced"
	expect(t, "the messages", fmt.Sprint(w.drain("c")), fmt.Sprint(want))
	expect(t, "the losses", lostBy(s), 0)
}

// everyFleetFormat has a sweep, and replays that scan, have found messages, and are paused.
func everyFleetFormat(t *testing.T) []byte {
	w := openMQTT(formatWorld(t, feature.MQTTBroker, feature.SharedQueues), sharedLimits(1e6, 1<<30, 1<<30))
	w.reachLevel(feature.QueueSweeps)
	w.absent("long", "log")
	w.publishMany("log", 9000)
	s := w.stalled("c", 2)
	for i := range 1000 {
		w.retain(fmt.Sprint("state.", i), "x", 1)
	}
	w.subscribeWith(s.Holder, "state.>", mqttlog.Rights("").Deny("state.3"))
	paused := w.connect(mqttlog.Command{ClientID: "paused", Expiry: 9, Window: 2})
	for i := range 60 {
		w.subscribeWith(paused, fmt.Sprint("state.*.", i), "")
	}
	w.batch.MQTT(&mqttlog.Command{Kind: mqttlog.EndSession, ClientID: "long"})
	return w.applyForFormats()
}
