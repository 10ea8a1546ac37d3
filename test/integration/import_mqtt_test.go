package integration

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/node/offline"
	"holdfast/test/tier"
)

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
