package jetstream

import (
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

func pusher(change ...func(*server.ConsumerConfig)) server.ConsumerConfig {
	config := server.ConsumerConfig{Durable: "push", AckPolicy: server.AckExplicit, DeliverSubject: "deliver.here"}
	for _, c := range change {
		c(&config)
	}
	return config
}

func TestPushConsumersDeliver(t *testing.T) {
	f := newFixture(t)
	f.createStream(orders())
	f.createConsumer("ORDERS", pusher())
	f.fill("orders.a", 2)
	got := f.want("deliver.here", "00000001 00000002")
	f.ack(got[0], "-NAK")
	f.ack(got[1], "")
	f.want("deliver.here", "00000001")
	if info := f.info("ORDERS", "push"); !info.PushBound || info.NumAckPending != 1 || info.NumRedelivered != 1 {
		t.Errorf("info %+v", info)
	}
}

func TestPushConsumersWaitForAListener(t *testing.T) {
	f := newFixture(t)
	f.createStream(orders())
	f.bus.deaf["deliver.here"] = true
	f.createConsumer("ORDERS", pusher())
	f.fill("orders.a", 2)
	f.want("deliver.here", "")
	if f.info("ORDERS", "push").PushBound {
		t.Error("bound to nobody")
	}
	delete(f.bus.deaf, "deliver.here")
	f.wait(20 * time.Millisecond)
	for _, delivery := range f.want("deliver.here", "00000001 00000002") {
		f.ack(delivery, "")
	}
	f.bus.deaf["deliver.here"] = true
	f.wait(time.Minute)
	f.publish("orders.a", "late")
	delete(f.bus.deaf, "deliver.here")
	f.wait(time.Second)
	f.want("deliver.here", "late")
}

// The listener may go away unseen. What was handed out meanwhile waits for the
// next one, not for the ack wait.
func TestPushListenersMayChange(t *testing.T) {
	f := newFixture(t)
	f.createStream(orders())
	f.createConsumer("ORDERS", pusher())
	f.fill("orders.a", 1)
	f.want("deliver.here", "00000001")
	f.bus.deaf["deliver.here"] = true
	f.fill("orders.a", 2)
	f.want("deliver.here", "")
	delete(f.bus.deaf, "deliver.here")
	f.wait(40 * time.Millisecond)
	f.want("deliver.here", "00000001 00000002")

	f.send("orders.a", "", "", "between")
	f.flush()
	f.bus.deaf["deliver.here"] = true
	f.run()
	f.want("deliver.here", "")
	delete(f.bus.deaf, "deliver.here")
	f.wait(40 * time.Millisecond)
	f.want("deliver.here", "between")
}

func TestPushConsumersNobodyListensToAreRemoved(t *testing.T) {
	f := newFixture(t)
	f.createStream(orders())
	config := pusher()
	config.Durable, config.Name = "", "push"
	f.createConsumer("ORDERS", config)
	f.wait(20 * time.Second)
	if f.machine.Consumer("ORDERS", "push") == nil {
		t.Fatal("removed while somebody listens")
	}
	f.bus.deaf["deliver.here"] = true
	f.wait(11 * time.Second)
	if f.machine.Consumer("ORDERS", "push") != nil {
		t.Error("not removed")
	}
}

// retainedTable is where a node hears of retained messages of MQTT.
const retainedTable = "$MQTT.sub.n1"

// withRetained has the stream and the consumer that the NATS server makes for them, and one
// message that was delivered.
func withRetained(t *testing.T) *fixture {
	f := newFixture(t)
	f.createStream(server.StreamConfig{Name: "$MQTT_rmsgs", Subjects: []string{"$MQTT.rmsgs.>"}, MaxMsgsPer: 1})
	f.createConsumer("$MQTT_rmsgs", server.ConsumerConfig{
		Name: "$MQTT_rmsgs_n1", FilterSubject: "$MQTT.rmsgs.>", DeliverSubject: retainedTable,
		AckPolicy: server.AckNone, InactiveThreshold: 5 * time.Minute,
	})
	f.publish("$MQTT.rmsgs.lamp", "on")
	f.want(retainedTable, "on")
	return f
}

// What was sent while nobody knew that the node is cut off has not arrived, and the NATS server
// never asks for another consumer.
func TestRetainedMessagesComeAgainAfterACut(t *testing.T) {
	f := withRetained(t)
	f.bus.deaf[retainedTable] = true
	f.wait(6 * time.Minute)
	f.publish("$MQTT.rmsgs.door", "open")
	f.want(retainedTable, "")
	delete(f.bus.deaf, retainedTable)
	f.wait(time.Second)
	f.want(retainedTable, "on open")
}

// The leader dies when it is in the log that a message is delivered, and before that leaves.
func TestRetainedMessagesComeAgainFromTheNextLeader(t *testing.T) {
	f := withRetained(t)
	f.send("$MQTT.rmsgs.door", "", "", "open")
	f.flush()
	f.door = New(f.door.options)
	f.commit()
	f.lead()
	f.run()
	f.want(retainedTable, "on open")
}

func TestPushHeartbeats(t *testing.T) {
	f := newFixture(t)
	f.createStream(orders())
	f.createConsumer("ORDERS", pusher(func(c *server.ConsumerConfig) { c.Heartbeat = time.Second }))
	f.publish("orders.a", "x")
	f.want("deliver.here", "x")
	f.wait(2100 * time.Millisecond)
	beats := f.want("deliver.here", "<100 Idle Heartbeat> <100 Idle Heartbeat>")
	if beats[0].value(server.JSLastConsumerSeq) != "1" {
		t.Errorf("got %q", beats[0].header)
	}
}

// nats.js takes a heartbeat for the end of a listing.
func TestANewLeaderSendsAWatcherItsPendingMessagesBeforeAHeartbeat(t *testing.T) {
	f := newFixture(t)
	f.createStream(orders())
	f.bus.deaf["deliver.here"] = true
	f.createConsumer("ORDERS", server.ConsumerConfig{
		Name: "keys", DeliverSubject: "deliver.here", AckPolicy: server.AckNone, FlowControl: true, Heartbeat: time.Minute, InactiveThreshold: time.Hour,
	})
	f.fill("orders.a", 2)
	f.follow()
	delete(f.bus.deaf, "deliver.here")
	f.lead()
	f.wait(500 * time.Millisecond)
	f.want("deliver.here", "00000001 00000002")
	f.follow()
	f.lead()
	f.run()
	f.want("deliver.here", "") // those messages may still be in flight
	f.wait(time.Second)
	f.want("deliver.here", "<100 Idle Heartbeat>")
}

func TestAWatcherLearnsOfALostDeliveryInTheWayThatSuitsItsClient(t *testing.T) {
	for asksForMemory, want := range map[bool]string{false: "00000002", true: "<100 Idle Heartbeat>"} {
		f := newFixture(t)
		f.createStream(orders())
		f.createConsumer("ORDERS", server.ConsumerConfig{
			Name: "keys", DeliverSubject: "deliver.here", AckPolicy: server.AckNone, FlowControl: true, Heartbeat: time.Minute, Replicas: 1,
			MemoryStorage: asksForMemory, DeliverPolicy: server.DeliverNew,
		})
		f.fill("orders.a", 2)
		f.take("deliver.here") // as if the leader had died before it sent them
		f.follow()
		f.lead()
		f.wait(2 * time.Second)
		f.want("deliver.here", want)
		f.wait(time.Minute)
		f.want("deliver.here", "<100 Idle Heartbeat>")
	}
}

func TestFlowControl(t *testing.T) {
	f := newFixture(t)
	f.createStream(orders())
	f.createConsumer("ORDERS", pusher(func(c *server.ConsumerConfig) {
		c.FlowControl, c.Heartbeat, c.MaxAckPending = true, time.Second, -1
	}))
	for range 60 {
		f.publish("orders.a", strings.Repeat("x", 100_000))
	}
	got := f.take("deliver.here")
	var asked []sent
	for _, s := range got {
		if s.status() == "100 FlowControl Request" {
			asked = append(asked, s)
		}
	}
	// The first window is 2 MiB, and a little may be beyond it.
	if len(asked) != 1 || len(got) < 21 || len(got) > 25 {
		t.Fatalf("%d messages, %d requests", len(got), len(asked))
	}
	f.wait(1100 * time.Millisecond)
	beat := f.want("deliver.here", "<100 Idle Heartbeat>")
	if beat[0].value(server.JSConsumerStalled) != asked[0].reply {
		t.Errorf("got %q", beat[0].header)
	}
	f.send("$JS.FC.ORDERS.push.wrong", "", "", "")
	f.run()
	f.want("deliver.here", "")
	f.send(asked[0].reply, "", "", "")
	f.run()
	if more := f.take("deliver.here"); len(more) < 20 {
		t.Errorf("%d messages after the answer", len(more))
	}
}

// Over a slow link answers come late. Then less and less is on its way, but it goes on.
func TestFlowControlOverASlowLink(t *testing.T) {
	f := newFixture(t)
	f.createStream(orders())
	f.createConsumer("ORDERS", pusher(func(c *server.ConsumerConfig) {
		c.FlowControl, c.Heartbeat, c.AckPolicy = true, time.Second, server.AckNone
	}))
	const all = 60
	for range all {
		f.publish("orders.a", strings.Repeat("x", 100_000))
	}
	for got, most := 0, 25; got < all; most = 10 {
		messages, asked := 0, ""
		for _, s := range f.take("deliver.here") {
			switch s.status() {
			case "":
				messages++
			case "100 FlowControl Request":
				asked = s.reply
			}
		}
		if got += messages; messages > most || asked == "" {
			t.Fatalf("%d messages, %d of them since the last answer; the next is asked for on %q", got, messages, asked)
		}
		f.wait(5 * time.Second)
		f.send(asked, "", "", "")
		f.run()
	}
}
