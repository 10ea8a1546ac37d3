package integration

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/node/offline"
	"holdfast/test/tier"
)

func TestAnImportCountsAnExpiryFromTheExportedTime(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	s := initialize(t)
	s.declare("[[stream]]\nname = \"C\"\nsubjects = [\"C.*\"]\n")
	r := &importTrial{client: s.serve("C"), node: s.node, config: jetstream.StreamConfig{Name: "C"}}
	var err error
	r.stream, err = r.js.Stream(r.ctx, "C")
	must(t, err)
	device := s.session("device")
	device.Subscribes(1, "C/#")
	add := func(value string, age time.Duration, fields string) {
		r.lose("a", value, "NATS/1.0\r\nMqtt-Message-Expiry: 3600\r\n"+fields+"\r\n")
		r.lines[len(r.lines)-1].Time = new(time.Now().Add(-age))
	}
	add("old", 2*time.Hour, "")
	add("waited", 10*time.Minute, "Mqtt-Waited: 3000\r\n")
	add("future", -2*time.Hour, "")
	add("valid", 10*time.Minute, "")
	r.want(plainImport, nil, "4 messages imported (3 have expired")
	r.wantPayloads("old waited future valid")
	if left := *takeWithQoS(t, device, 1, "C/a valid").Properties.MessageExpiry; left > 3000 || left < 2900 {
		t.Errorf("%d seconds are left, want about 3000", left)
	}
	r.want(addImport, nil, "0 messages imported, 4 already present\n")
	must(t, r.js.DeleteKeyValue(r.ctx, "holdfast_imports"))
	r.want(plainImport, nil, "0 messages imported, 4 already present\n")
}

func TestOnlyAPlainImportKeepsTheRetainFlag(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	n := startCluster(t, 1).nodes[0]
	for i, test := range []struct {
		choice offline.Choice
		want   string
	}{{plainImport, "set* *"}, {addImport, "set "}, {purgeImport, "set "}} {
		r := newRestoredTrial(t, n, jetstream.StreamConfig{Name: fmt.Sprint("S", i)})
		r.lose("a", "set", "NATS/1.0\r\nMqtt-Retain: 1\r\n\r\n")
		r.lose("b", "", "NATS/1.0\r\nMqtt-Retain: 1\r\n\r\n")
		test.choice.Stream = r.config.Name
		for range 2 {
			r.want(test.choice, nil, "2 exported messages have MQTT's retain flag")
			r.wantPayloads(test.want)
		}
	}
}
