package jetstream

import (
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

func TestACopyThatKeepsUpWithARingHasLostNothing(t *testing.T) {
	f := newFixture(t)
	first, sink := firstAndSink()
	first.MaxMsgs = 5
	f.createStream(first)
	f.createConsumer("FIRST", server.ConsumerConfig{
		Durable: "copy", DeliverSubject: "copy", AckPolicy: server.AckFlowControl, FlowControl: true, Heartbeat: time.Second,
	})
	sink.Sources = []*server.StreamSource{{Name: "FIRST", Consumer: &server.StreamConsumerSource{Name: "copy", DeliverSubject: "copy"}}}
	f.createStream(sink)
	f.wait(2 * time.Second)
	for range 20 {
		f.publish("first.a", "")
		f.wait(10 * time.Millisecond)
	}
	f.wait(5 * time.Second)
	copied, losses := f.machine.Stream("SINK").State().Msgs, f.machine.Stream("FIRST").LossesOf("copy", f.node.now)
	if copied != 20 || len(losses) > 0 || len(f.machine.Gaps()) > 0 {
		t.Errorf("%d messages were copied, with the losses %+v and the gaps %+v", copied, losses, f.machine.Gaps())
	}
}
