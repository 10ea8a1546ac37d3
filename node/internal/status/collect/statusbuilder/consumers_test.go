package statusbuilder

import (
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/status/nodestatus"
	"holdfast/node/machine"
)

func TestStatusWarnsOfAnOrderPerKeyThatHasNoEffect(t *testing.T) {
	for value, remedy := range map[string]string{"subject": "upgrade --finalize", "Subject": `use "subject"`} {
		stream, _ := machine.NormalizeStream(&server.StreamConfig{Name: "S"}, machine.Limits{}, false)
		var batch machine.Batch
		batch.Reset(1)
		batch.CreateStream(stream)
		const firstStream = 1 << 16
		batch.CreateConsumer(firstStream, &server.ConsumerConfig{
			Durable: "c", AckPolicy: server.AckExplicit, Metadata: map[string]string{machine.OrderedByKey: value},
		}, server.ActionCreate)
		m, status := machine.New(machine.Options{}), &nodestatus.Status{}
		if err := m.Apply(1, batch.Bytes(), &machine.Results{}); err != nil {
			t.Fatal(err)
		}
		if describeKeyOrder(status, m); len(status.Warnings) != 1 || !strings.Contains(status.Warnings[0], remedy) {
			t.Errorf("%s: the warnings are %q", value, status.Warnings)
		}
	}
}
