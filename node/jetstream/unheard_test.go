package jetstream

import (
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

// A pull request that another member forwarded can arrive before the subscription of its inbox.
func TestAPullWaitsForTheSubscriptionOfItsInbox(t *testing.T) {
	f := newFixture(t)
	f.createStream(server.StreamConfig{Name: "S", Subjects: []string{"s"}})
	f.createConsumer("S", server.ConsumerConfig{Durable: "C", AckPolicy: server.AckExplicit, MaxDeliver: 1})
	f.publish("s", "first")
	f.publish("s", "second")
	for _, inbox := range []string{"gone", "late"} {
		f.bus.deaf[inbox] = true
		f.send("$JS.API.CONSUMER.MSG.NEXT.S.C", inbox, "", "1")
	}
	f.wait(100 * time.Millisecond)
	f.wantNothingSent("late")
	f.bus.deaf["late"] = false
	f.wait(100 * time.Millisecond)
	f.want("late", "first")

	f.wait(3 * time.Second)
	f.bus.deaf["gone"] = false
	f.wait(time.Second)
	f.wantNothingSent("gone")
	f.want(f.pull("S", "C", "1"), "second")
}
