package stan

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/stan.go/pb"

	"holdfast/internal/stan/stanmap"
	"holdfast/node/machine"
)

// proposePay proposes the stream PAY as a JetStream client would. It is not applied yet.
func (r *rig) proposePay() {
	config, err := machine.NormalizeStream(&server.StreamConfig{Name: "PAY", Subjects: []string{"pay.>"}}, machine.Limits{}, false)
	if err != nil {
		r.t.Fatal(err)
	}
	var batch machine.Batch
	batch.Reset(r.now)
	batch.CreateStream(config)
	_, _ = r.Propose(batch.Bytes()) // the rig refuses nothing
}

func TestANewChannelJoinsNoForeignStream(t *testing.T) {
	for _, isApplied := range []bool{true, false} {
		r := newRig(t, nil)
		r.connect("c")
		r.proposePay()
		if isApplied {
			r.settle()
		}
		want := fmt.Sprintf(errForeignStream, "pay.out")
		r.handle("_STAN.sub.id", "first", subscription("pay.out", nil))
		r.handle("_STAN.sub.id", "second", subscription("pay.out", nil))
		r.settle()
		for _, reply := range []string{"first", "second"} {
			var response pb.SubscriptionResponse
			r.response(reply, &response)
			expect(t, "the error of a subscription", response.Error, want)
		}
		expect(t, "the error of a publish", r.publish("pay.out", "forged"), want)
		expect(t, "the channels", len(r.server.registry.Channels()), 0)
		expect(t, "the messages of PAY", r.machine.Stream("PAY").LastSeq(), 0)
	}
}

func TestANamedChannelJoinsAForeignStreamAndKeepsIt(t *testing.T) {
	for _, pattern := range []string{"pay.out", "pay.>"} {
		r := newRig(t, func(s *stanmap.Settings) { s.Channels = map[string]stanmap.Overrides{pattern: {}} })
		r.connect("c")
		r.proposePay()
		r.settle()
		expect(t, "the first publish", r.publish("pay.out", "1"), "")

		unnamed := *r.server.Settings
		unnamed.Channels, unnamed.Limits.MaxInactivity = nil, time.Second
		r.lead(&unnamed)
		r.pass(3 * time.Second)
		expect(t, "a publish after a time of inactivity", r.publish("pay.out", "2"), "")
		r.subscribe("pay.out", nil)
		expect(t, "the messages", r.delivered(), "12")
		expect(t, "the messages of PAY", r.machine.Stream("PAY").LastSeq(), 2)
	}
}
