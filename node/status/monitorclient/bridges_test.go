package monitorclient

import (
	"errors"
	"io"
	"testing"

	"holdfast/internal/mqtt/bridge"
	"holdfast/internal/mqtt/mqttlog"
)

func TestAResumeAsksOnlyForABridgeThatMayOverwriteFarValues(t *testing.T) {
	monitor := nodeWithOnlyAStatus(t, `{"max_level": 12, "problems": [], "bridges": [{"name": "behind", "may_overwrite": true}, {"name": "idle"}]}`)
	for name, isDeclined := range map[string]bool{"behind": true, "idle": false} {
		request := bridge.Request{Name: name, Action: mqttlog.ResumeBridge, Confirm: func(string) bool { return false }}
		if err := RequestBridges(io.Discard, monitor, request); errors.Is(err, ErrDeclined) != isDeclined {
			t.Errorf("the resume of %s gives %v", name, err)
		}
	}
}
