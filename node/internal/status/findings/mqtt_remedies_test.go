package findings

import (
	"strings"
	"testing"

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
		{mqttlog.ForbiddenFilter, "mosquitto:pump", "$KV/#", "no ACL can grant"},
		{mqttlog.BadPacket, "mosquitto:pump", conf.OversizedMessage + "a/b", "gets an acknowledgement"},
		{mqttlog.BadPacket, "mosquitto:pump", "", "max_packet_size"},
		{mqttlog.BadPacket, "pump", "", "max_payload"},
	} {
		var loss MQTTLoss
		loss.User, loss.Detail = c.user, c.detail
		if got := mqttRemedies[c.cause](&MQTT{}, &loss); !strings.Contains(got, c.want) {
			t.Errorf("%+v: %s", c, got)
		}
	}
}
