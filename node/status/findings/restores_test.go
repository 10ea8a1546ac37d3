package findings

import (
	"strings"
	"testing"

	"holdfast/internal/mqtt/mqttlog"
)

func TestFindingsSayWhatARestoreHasCostAShop(t *testing.T) {
	held := MQTT{Losses: []MQTTLoss{{Cause: mqttlog.BeforeRestore.String(), Kind: mqttlog.BeforeRestore, Messages: 2}}}
	for want, finding := range map[string]Finding{
		"the MQTT broker has kept 2 messages of the hub from its devices": held.lossFinding(held.Losses),
		`mirror "COMMANDS" of account A has passed over 3 messages`:       skipFinding(streamName{"A", "COMMANDS"}, []Skip{{Account: "A", Stream: "COMMANDS", PassedOver: 3}}),
	} {
		if !strings.HasPrefix(finding.Cause, want) || !strings.Contains(finding.Remedy, "publish again") {
			t.Errorf("the finding says %q and %q, want %q", finding.Cause, finding.Remedy, want)
		}
	}
}
