package findings

import (
	"strings"
	"testing"
	"time"

	"holdfast/internal/holder"
	"holdfast/internal/mosquitto/conf"
	"holdfast/internal/mqtt/mqttlog"
)

func TestARemedyNamesThePlaceThatGovernsTheUser(t *testing.T) {
	for _, c := range []struct {
		cause              mqttlog.Cause
		user, detail, want string
	}{
		{mqttlog.Forbidden, "pump", "a/b", `the publish of the user "pump"`},
		{mqttlog.Forbidden, "mosquitto:pump", "a/b", `"topic write a/b" to the acl_file of mosquitto.conf below the line "user pump"`},
		{mqttlog.Forbidden, "mosquitto:", "a/b", "above the first line `user`"},
		{mqttlog.Forbidden, "mosquitto:pump", "$SYS/app/x", `change the topic "$SYS/app/x" in the client`},
		{mqttlog.Forbidden, "pump", "$SYS/app/x", `change the topic "$SYS/app/x" in the client`},
		{mqttlog.Forbidden, "mosquitto:", "$KV/a/b", `change the topic "$KV/a/b" in the client`},
		{mqttlog.Forbidden, "mosquitto:pump", "_INBOX/x", `change the topic "_INBOX/x" in the client`},
		{mqttlog.Forbidden, "mosquitto:pump", "_REPLY/app/x", "respond once"},
		{mqttlog.Forbidden, "mosquitto:pump", "holdfast/fleet/x", `change the topic "holdfast/fleet/x" in the client`},
		{mqttlog.Forbidden, "pump", "_INBOX/x", `the publish of the user "pump"`},
		{mqttlog.Forbidden, "pump", "$KV/a/b", `the publish of the user "pump"`},
		{mqttlog.Forbidden, "mosquitto:pump", "$aws/a", `"topic write $aws/a"`},
		{mqttlog.ForbiddenFilter, "mosquitto:pump", "$KV/#", "no ACL can grant"},
		{mqttlog.BadPacket, "mosquitto:pump", conf.OversizedMessage + "a/b", "gets an acknowledgement"},
		{mqttlog.BadPacket, "mosquitto:pump", "", "max_packet_size"},
		{mqttlog.BadPacket, "mosquitto:pump", conf.OversizedMessage + mqttlog.BeforeTopic, "gets an acknowledgement"},
		{mqttlog.BadPacket, "mosquitto:pump", "a rule" + mqttlog.BeforeTopic + "a\r\x1b\"", `change the topic "a\r\x1b\"" in`},
		{mqttlog.BadPacket, "pump", "", "max_payload"},
	} {
		var loss MQTTLoss
		loss.User, loss.Detail = c.user, c.detail
		if got := mqttRemedies[c.cause](&MQTT{}, &loss); !strings.Contains(got, c.want) {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestARemedyBlamesNoTopicWithASmallShare(t *testing.T) {
	for percent, isBlamed := range map[int]bool{0: false, 2: false, 70: true} {
		share := Share{Filter: "plant/door", Percent: percent}
		m := &MQTT{IsNearRetainedLimit: true, LargestBranch: share, BusiestTopics: map[MQTTClient]Share{{}: share}}
		for _, cause := range []mqttlog.Cause{mqttlog.FullQueue, mqttlog.RetainedLimit} {
			if got := mqttRemedies[cause](m, &MQTTLoss{}); strings.Contains(got, share.Filter) != isBlamed {
				t.Errorf("%v with %d %%: %s", cause, percent, got)
			}
		}
	}
}

func TestNoRemedyDeletesTheSessionOfABridge(t *testing.T) {
	var loss MQTTLoss
	loss.Client, loss.HasSession = "$bridge/cloud", true
	for cause, remedy := range mqttRemedies {
		if got := remedy(&MQTT{}, &loss); strings.Contains(got, "gone for good") {
			t.Errorf("%v: %s", cause, got)
		}
	}
	if got := mqttRemedies[mqttlog.Removed](&MQTT{}, &loss); !strings.Contains(got, "`holdfast bridges`") {
		t.Error(got)
	}
}

func TestQueuesThatAFullDiskHasStoppedBlameTheDisk(t *testing.T) {
	for _, isDiskFull := range []bool{false, true} {
		got := NewWatcher("n1", time.Minute).Observe(&Sample{
			MQTT:    []*MQTT{{Account: "OWN", Losses: []MQTTLoss{{Kind: mqttlog.FullQueue, Messages: 1}}}},
			Lowered: map[string]LoweredLimits{"OWN": {QueuesByStore: isDiskFull}},
		}).Findings[0].Remedy
		if strings.HasPrefix(got, "the leader's disk") != isDiskFull {
			t.Errorf("the disk is full: %t, but the remedy is: %s", isDiskFull, got)
		}
	}
}

func TestALimitThatARAMDiskHasLoweredBlamesTheOtherData(t *testing.T) {
	for cause, lowered := range map[mqttlog.Cause]LoweredLimits{
		mqttlog.RetainedLimit: {Retained: true}, mqttlog.SessionLimit: {Sessions: true}, mqttlog.FullQueue: {Queues: true},
	} {
		for account, want := range map[string]string{"OWN": `the stream "IMAGES"`, "OTHER": holder.FreeMemory} {
			lowered.Largest = holder.Holder{Kind: holder.Messages, Account: account, Stream: "IMAGES", Bytes: 145 << 20}
			got := NewWatcher("n1", time.Minute).Observe(&Sample{
				MQTT: []*MQTT{{
					Account: "OWN", Losses: []MQTTLoss{{Kind: cause, Messages: 1}},
					IsNearRetainedLimit: true, LargestBranch: Share{Filter: "plant/#", Percent: 100},
				}},
				Lowered: map[string]LoweredLimits{"OWN": lowered},
			}).Findings[0].Remedy
			if !strings.Contains(got, "a RAM disk has lowered") || !strings.Contains(got, want) {
				t.Errorf("%v with a stream of %s lacks the cause: %s", cause, account, got)
			}
			for _, innocent := range []string{"plant/#", "retained clear", "sessions delete"} {
				if strings.Contains(got, innocent) {
					t.Errorf("%v names %q: %s", cause, innocent, got)
				}
			}
			if account == "OTHER" && strings.Contains(got, "IMAGES") {
				t.Errorf("%v names the stream of another account: %s", cause, got)
			}
		}
	}
}
