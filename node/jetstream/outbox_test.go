package jetstream

import (
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/outbox"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// collected returns what describe makes of each message of the stream SINK.
func (f *fixture) collected(describe func(machine.Message) string) string {
	var all []string
	sink := f.machine.Stream("SINK")
	for stored, ok := sink.Next(1, ""); ok; stored, ok = sink.Next(stored.Seq+1, "") {
		m, _ := f.door.env.Reader.Read(stored.Location)
		all = append(all, describe(m))
	}
	return strings.Join(all, " ")
}

func payloadOf(m machine.Message) string { return string(m.Payload) }

// failAfter lets the leader commit that many rounds. Then it fails, with the batches that are not
// committed, and another front end leads.
func (f *fixture) failAfter(rounds int) {
	for range rounds {
		f.flush()
		f.commit()
	}
	f.flush()
	f.node.entries = f.node.entries[:f.machine.Applied()]
	f.reconfigure(func(*Options) {})
	f.wait(2 * time.Second)
}

func TestCollectedMessagesSurviveTheLeaderOnce(t *testing.T) {
	advisory := func(m machine.Message) string {
		var a server.JSConsumerDeliveryExceededAdvisory
		_ = json.Unmarshal(m.Payload, &a)
		return fmt.Sprint(a.Consumer, a.StreamSeq)
	}
	deliverThree := func(f *fixture, maxDeliver int) []sent {
		f.fill("orders.a", 3)
		config := work()
		config.MaxDeliver = maxDeliver
		f.createConsumer("ORDERS", config)
		return f.take(f.pull("ORDERS", "work", "3"))
	}
	publishThree := func(f *fixture) {
		for i := range 3 {
			f.send("orders.a", "", "", fmt.Sprint(i+1))
		}
	}
	for _, c := range []struct {
		name, subject string
		cause         func(f *fixture) // the next round commits the cause
		describe      func(machine.Message) string
		want          string
	}{
		{"max deliveries", server.JSAdvisoryConsumerMaxDeliveryExceedPre + ".>", func(f *fixture) {
			deliverThree(f, 1)
			f.node.now += int64(time.Minute)
			f.tick()
		}, advisory, "work1 work2 work3"},
		{"terminated", server.JSAdvisoryConsumerMsgTerminatedPre + ".>", func(f *fixture) {
			for _, delivery := range deliverThree(f, 5) {
				f.send(delivery.reply, "", "", "+TERM")
			}
		}, advisory, "work1 work2 work3"},
		{"removed while unacknowledged", server.JSAdvisoryConsumerMsgTerminatedPre + ".>", func(f *fixture) {
			deliverThree(f, 5)
			f.send(wire.APIPrefix+"STREAM.MSG.DELETE.ORDERS", "", "", `{"seq":2}`)
		}, advisory, "work2"},
		{"republished and overwritten", "out.>", func(f *fixture) {
			config := orders()
			config.MaxMsgs, config.RePublish = 1, &server.RePublish{Source: "orders.>", Destination: "out.>"}
			f.updateStream(config)
			publishThree(f)
		}, payloadOf, "1 2 3"},
		{"pushed without acks", "deliver.here", func(f *fixture) {
			f.createConsumer("ORDERS", pusher(func(c *server.ConsumerConfig) { c.AckPolicy = server.AckNone }))
			publishThree(f)
			f.flush()
			f.commit()
		}, payloadOf, "1 2 3"},
		{"audit", server.JSAuditAdvisory, func(f *fixture) {
			f.send(wire.APIPrefix+"STREAM.DELETE.ORDERS", "", "", "")
		}, func(m machine.Message) string {
			var a server.JSAPIAudit
			_ = json.Unmarshal(m.Payload, &a)
			return fmt.Sprint(a.Subject, ":", strings.Contains(a.Response, `"error"`))
		}, "$JS.API.STREAM.CREATE.SINK:false $JS.API.STREAM.DELETE.ORDERS:false"},
	} {
		for rounds := 1; rounds <= 3; rounds++ {
			f := newFixture(t)
			f.createStream(orders())
			f.createStream(server.StreamConfig{Name: "SINK", Subjects: []string{c.subject}})
			c.cause(f)
			f.failAfter(rounds)
			if got := f.collected(c.describe); got != c.want || len(f.door.env.Account.Outbox().After(0)) > 0 {
				t.Errorf("%s, failure after %d rounds: collected %q, want %q", c.name, rounds, got, c.want)
			}
		}
	}
}

func TestSubscribersAndStreamsGetTheSameAdvisory(t *testing.T) {
	for _, subject := range []string{server.JSAdvisoryStreamCreatedPre + ".ORDERS", server.JSAuditAdvisory} {
		f := newFixture(t)
		f.bus.heard[subject] = true
		f.createStream(server.StreamConfig{Name: "SINK", Subjects: []string{subject}})
		f.createStream(orders())
		if got := f.collected(payloadOf); got == "" || got != words(f.take(subject)) {
			t.Errorf("%s: the stream has %q", subject, got)
		}
	}
}

func TestCollectedMessagesWaitForSpaceAndAreThenReported(t *testing.T) {
	f := newFixture(t)
	f.createStream(server.StreamConfig{Name: "SINK", Subjects: []string{"out.>"}})
	config := orders()
	config.RePublish = &server.RePublish{Source: "orders.>", Destination: "out.>"}
	f.createStream(config)
	log := f.captureLog()
	for payload, full := range []time.Duration{time.Second, time.Duration(outbox.SpaceTimeout) + time.Second} {
		f.send("orders.a", "", "", fmt.Sprint(payload))
		f.door.queue.Admit(0)
		f.wait(full)
		f.door.queue.Admit(math.MaxInt64)
		f.wait(time.Second)
	}
	if got := f.collected(payloadOf); got != "0" || !strings.Contains(log.String(), "for_lack_of_disk_or_memory=1") {
		t.Errorf("collected %q, and logged %q", got, log)
	}
}
