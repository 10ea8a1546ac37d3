package jetstream

import (
	"math"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/node/jetstream/internal/outbox"
)

// addAbsentSession does what a broker does for a device that subscribes and leaves.
func (f *fixture) addAbsentSession(pattern string) {
	limits := mqttlog.Limits{Messages: 1000, SessionMessages: 1000, Bytes: 1 << 20, SessionBytes: 1 << 20, GrantedBytes: 1 << 20, Memory: 1 << 20}
	from := mqttlog.Connection{Host: 1, Number: 1}
	for _, c := range []mqttlog.Command{
		{Kind: mqttlog.Open, Limits: limits},
		{Kind: mqttlog.Open, Limits: limits},
		{Kind: mqttlog.Connect, From: from, ClientID: "away", Expiry: mqttlog.NeverExpires, Window: 1},
		{Kind: mqttlog.Subscribe, From: from, Subscription: mqttlog.Subscription{Pattern: pattern, QoS: 1}},
		{Kind: mqttlog.Detach, From: from, Expiry: mqttlog.NeverExpires},
	} {
		f.door.env.Batcher.Builder().MQTT(&c)
	}
	f.wait(time.Second)
}

func TestARepublishedMessageWaitsForSpaceInTheQueuesAndIsThenCounted(t *testing.T) {
	f := newFixture(t)
	config := orders()
	config.RePublish = &server.RePublish{Source: "orders.>", Destination: "out.>"}
	f.createStream(config)
	f.addAbsentSession("out.>")
	for _, full := range []time.Duration{time.Second, time.Duration(outbox.SpaceTimeout) + time.Second, time.Second} {
		f.send("orders.a", "", string(natsmap.AppendHeader(nil, 1, nil)), "reading")
		f.door.queue.Admit(0)
		f.wait(full)
		f.door.queue.Admit(math.MaxInt64)
		f.wait(time.Second)
		f.send("orders.a", "", string(natsmap.AppendHeader(nil, 1, nil)), "with space")
		f.wait(time.Second)
	}
	r := f.door.env.Account.MQTT()
	counts := r.Counts()
	if r.Queued() != 5 || len(counts) != 1 || counts[0].Cause != mqttlog.NoSpace || counts[0].Messages != 1 {
		t.Errorf("%d messages are queued, and the counts are %+v", r.Queued(), counts)
	}
}
