package jetstream

import (
	"encoding/base64"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	natsheader "holdfast/internal/header"
	"holdfast/internal/reserved"
	"holdfast/node/machine"
	"holdfast/protocol"
)

func recording(name, value string) server.StreamConfig {
	return server.StreamConfig{
		Name: name, Subjects: []string{name + ".>"}, Storage: server.FileStorage, Metadata: map[string]string{machine.RecordSenderKey: value},
	}
}

func TestSendersAreRecordedAndGuardedFromTheirLevelOn(t *testing.T) {
	f := newFixture(t, atLevel(feature.Senders-1))
	if refusal := f.refusal("STREAM.CREATE.new", recording("new", "true")); refusal == nil || !strings.Contains(refusal.Description, "--finalize") {
		t.Errorf("the refusal is %v", refusal)
	}
	// Release 1.1 stores the key as plain text.
	old, _ := machine.NormalizeStream(new(recording("old", "true")), machine.Limits{}, false)
	f.apply(func(b *machine.Batch) { b.CreateStream(old) })
	f.updateStream(recording("old", "true"))
	expect := func(header string, watches int) {
		t.Helper()
		sequence := f.publishWith("old.a", "NATS/1.0\r\nA: 1\r\nHoldfast-Sender: boss\r\n\r\n", "x").Sequence
		if response := f.ask("$JS.API.STREAM.MSG.GET.old", "", `{"last_by_subj":"old.a"}`); !strings.Contains(response.payload, asJSONBytes(header)) {
			t.Errorf("message %d is %s, want the header %q", sequence, response.payload, header)
		}
		if got := f.bus.subscriptions[reserved.SendersPrefix+"old.> "+f.door.options.Group]; got != watches {
			t.Errorf("%d subscriptions ask for senders, want %d", got, watches)
		}
	}
	expect("NATS/1.0\r\nA: 1\r\nHoldfast-Sender: boss\r\n\r\n", 0)

	f.node.level = protocol.MaxLevel
	f.node.appendEntry(emptyBatch())
	f.run()
	expect("NATS/1.0\r\nA: 1\r\n\r\n", 1)
	f.updateStream(recording("old", "false"))
	expect("NATS/1.0\r\nA: 1\r\n\r\n", 0)
}

func asJSONBytes(header string) string {
	return `"` + base64.StdEncoding.EncodeToString([]byte(header)) + `"`
}

func TestTheSenderCountsTowardsMaxPayload(t *testing.T) {
	f := newFixture(t, func(o *Options) { o.MaxPayload = 1000 })
	f.wantError(server.JSStreamInvalidConfigF, "STREAM.CREATE.s", recording("s", "yes"))
	f.createStream(recording("s", "true"))
	header := string(natsheader.WithToken(nil, natsheader.Sender{User: "anna"}.Token()))
	fitting := strings.Repeat("x", 1000-len("NATS/1.0\r\nHoldfast-Sender: anna\r\n\r\n"))
	if ack := f.publishWith("s.a", header, fitting); ack.Error != nil {
		t.Error(ack.Error)
	}
	if ack := f.publishWith("s.a", header, fitting+"x"); !server.IsNatsErr(ack.Error, server.JSStreamMessageExceedsMaximumErr) {
		t.Errorf("the response is %+v", ack)
	}
}
