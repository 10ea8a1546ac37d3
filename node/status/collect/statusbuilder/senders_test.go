package statusbuilder

import (
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/node/machine"
)

func TestStatusWarnsWhileAStreamRecordsNoSenders(t *testing.T) {
	for _, test := range []struct {
		level byte
		value string
		warns bool
	}{{feature.Senders - 1, "true", true}, {feature.Senders - 1, "false", false}, {feature.Senders, "true", false}} {
		config := &server.StreamConfig{Name: "S", Metadata: map[string]string{machine.RecordSenderKey: test.value}}
		stream, _ := machine.NormalizeStream(config, machine.Limits{}, false)
		var batch machine.Batch
		batch.Reset(1)
		batch.Bytes()[0] = test.level
		batch.CreateStream(stream)
		m := machine.New(machine.Options{})
		if err := m.Apply(1, batch.Bytes(), &machine.Results{}); err != nil {
			t.Fatal(err)
		}
		if warning := noSendersWarning(m); (warning != "") != test.warns || test.warns && !strings.Contains(warning, "--finalize") {
			t.Errorf("%+v: the warning is %q", test, warning)
		}
	}
}
