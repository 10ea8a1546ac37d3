package machine

import (
	"slices"
	"testing"

	"holdfast/internal/feature"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/protocol"
)

func TestAFinalizationHidesPrivateInboxesAndKeepsTheirMessages(t *testing.T) {
	for _, prefix := range []string{"_REPLY.", "_SITE."} {
		w := openMQTT(newWorldAt(t, feature.PrivateInboxes-1), sharedLimits(100, 1<<20, 1<<20))
		w.absent("wild", ">")
		w.absent("both", ">", prefix+">")
		expectRetained := func(pattern string, want int) {
			t.Helper()
			if got := len(w.registry().RetainedMatching(pattern)); got != want {
				t.Errorf("at level %d, %s matches %d retained messages, want %d", w.machine.Level(), pattern, got, want)
			}
		}
		w.devicePublish(mqttlog.Command{QoS: 1, Flags: mqttlog.Retain}, prefix+"a", "before", 0)
		w.apply()
		expectRetained(">", 1)

		w.reachLevel(protocol.MaxLevel)
		w.devicePublish(mqttlog.Command{QoS: 1}, prefix+"a", "after", 0)
		w.apply()
		checkRestore(t, w.machine)
		expectRetained(">", 0)
		expectRetained(prefix+">", 1)
		for clientID, want := range map[string][]string{"wild": {"before"}, "both": {"before", "after"}} {
			if got := w.drain(clientID); !slices.Equal(got, want) {
				t.Errorf("the session %s has %q below %s, want %q", clientID, got, prefix, want)
			}
		}
	}
}
