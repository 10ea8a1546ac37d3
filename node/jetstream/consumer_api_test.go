package jetstream

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/api"
	"holdfast/node/jetstream/internal/wire"
)

func work() server.ConsumerConfig {
	return server.ConsumerConfig{Durable: "work", AckPolicy: server.AckExplicit}
}

func TestConsumerLifeCycle(t *testing.T) {
	f := newFixture(t)
	f.createStream(orders())
	info := f.createConsumer("ORDERS", work())
	if info.Name != "work" || info.Stream != "ORDERS" || info.Config.AckWait != 30*time.Second || info.Config.MaxDeliver != -1 {
		t.Errorf("created %+v %+v", info, info.Config)
	}
	f.fill("orders.a", 3)
	if info = f.info("ORDERS", "work"); info.NumPending != 3 || info.NumWaiting != 0 {
		t.Errorf("info %+v", info)
	}
	changed := work()
	changed.Description = "does the work"
	info = f.createConsumer("ORDERS", changed)
	if info.Config.Description != "does the work" {
		t.Errorf("updated %+v", info.Config)
	}
	names := call[server.JSApiConsumerNamesResponse](f, "CONSUMER.NAMES.ORDERS", nil)
	list := call[server.JSApiConsumerListResponse](f, "CONSUMER.LIST.ORDERS", nil)
	if !slices.Equal(names.Consumers, []string{"work"}) || len(list.Consumers) != 1 || list.Total != 1 {
		t.Errorf("names %+v, list %+v", names, list)
	}
	inbox := f.pull("ORDERS", "work", `{"batch":9,"expires":60000000000}`)
	deleted := call[server.JSApiConsumerDeleteResponse](f, "CONSUMER.DELETE.ORDERS.work", nil)
	if !deleted.Success {
		t.Errorf("deleted %+v", deleted)
	}
	f.want(inbox, "00000001 00000002 00000003 <409 Consumer Deleted>")
	f.wantError(server.JSConsumerNotFoundErr, "CONSUMER.INFO.ORDERS.work", nil)
	if got := f.want(f.pull("ORDERS", "work", ""), "<503>"); got[0].payload != "" {
		t.Errorf("got %+v", got)
	}
}

func TestConsumersAreCreatedTheOlderWays(t *testing.T) {
	f := newFixture(t)
	f.createStream(orders())
	request := server.CreateConsumerRequest{Stream: "ORDERS", Config: server.ConsumerConfig{AckPolicy: server.AckExplicit}}
	ephemeral := call[server.JSApiConsumerCreateResponse](f, "CONSUMER.CREATE.ORDERS", request)
	if ephemeral.Error != nil || len(ephemeral.Name) != 8 || ephemeral.Config.InactiveThreshold != 5*time.Second {
		t.Errorf("got %+v %v", ephemeral.ConsumerInfo, ephemeral.Error)
	}
	f.wantError(server.JSConsumerDurableNameNotSetErr, "CONSUMER.DURABLE.CREATE.ORDERS.old", request)
	request.Config.Durable = "old"
	durable := call[server.JSApiConsumerCreateResponse](f, "CONSUMER.DURABLE.CREATE.ORDERS.old", request)
	if durable.Error != nil || durable.Name != "old" {
		t.Errorf("got %+v %v", durable.ConsumerInfo, durable.Error)
	}
	f.wantError(server.JSConsumerEphemeralWithDurableNameErr, "CONSUMER.CREATE.ORDERS", request)
	f.wantError(server.JSConsumerDurableNameNotMatchSubjectErr, "CONSUMER.DURABLE.CREATE.ORDERS.new", request)
	f.wantError(server.JSConsumerDurableNameNotMatchSubjectErr, "CONSUMER.CREATE.ORDERS.new", request)
	f.wantError(server.JSStreamMismatchErr, "CONSUMER.CREATE.OTHER.old", request)
	f.wantError(server.JSConsumerCreateFilterSubjectMismatchErr, "CONSUMER.CREATE.ORDERS.old.orders.a", request)
	request.Config.FilterSubjects = []string{"orders.a", "orders.b"}
	f.wantError(server.JSConsumerMultipleFiltersNotAllowed, "CONSUMER.CREATE.ORDERS.old.orders.a", request)
	request.Stream = "NONE"
	f.wantError(server.JSStreamNotFoundErr, "CONSUMER.CREATE.NONE.old", request)
	f.wantError(server.JSInvalidJSONErr, "CONSUMER.CREATE.NONE.old", "[]")
	f.wantError(server.JSConsumerNameContainsPathSeparatorsErr, "CONSUMER.CREATE.NONE.a/b", request)
	f.wantError(server.JSNotEmptyRequestErr, "CONSUMER.INFO.ORDERS.old", "x")
	f.wantError(server.JSNotEmptyRequestErr, "CONSUMER.DELETE.ORDERS.old", "x")
	f.wantError(server.JSStreamNotFoundErr, "CONSUMER.NAMES.NONE", nil)
	f.wantError(server.JSStreamNotFoundErr, "CONSUMER.LIST.NONE", nil)
}

func TestConsumerActions(t *testing.T) {
	f := newFixture(t)
	f.createStream(orders())
	request := server.CreateConsumerRequest{Stream: "ORDERS", Config: work(), Action: server.ActionUpdate}
	f.wantError(server.JSConsumerDoesNotExist, "CONSUMER.CREATE.ORDERS.work", request)
	request.Action = server.ActionCreate
	if got := call[server.JSApiConsumerCreateResponse](f, "CONSUMER.CREATE.ORDERS.work", request); got.Error != nil {
		t.Fatal(got.Error)
	}
	if got := call[server.JSApiConsumerCreateResponse](f, "CONSUMER.CREATE.ORDERS.work", request); got.Error != nil {
		t.Errorf("create with the same configuration: %v", got.Error)
	}
	request.Config.Description = "changed"
	f.wantError(server.JSConsumerAlreadyExists, "CONSUMER.CREATE.ORDERS.work", request)
}

// To find the last message of each of many subjects takes long, and others have a turn in between.
func TestSlowStartsHaveEntriesOfTheirOwn(t *testing.T) {
	f := newFixture(t)
	f.createStream(orders())
	for i := range api.ManySubjects + 1 {
		f.send(fmt.Sprint("orders.", i), "", "", "")
	}
	f.run()
	for filter, want := range map[string]int{"orders.>": 2, "orders.7": 1} {
		before := len(f.node.entries)
		for range 2 {
			f.send(wire.APIPrefix+"CONSUMER.CREATE.ORDERS", f.inbox(), "", fmt.Sprintf(
				`{"stream_name":"ORDERS","config":{"deliver_policy":"last_per_subject","filter_subject":%q}}`, filter))
		}
		f.flush()
		if got := len(f.node.entries) - before; got != want {
			t.Errorf("%s: %d entries, want %d", filter, got, want)
		}
		f.run()
	}
}

func TestUnusedConsumersAreRemoved(t *testing.T) {
	f := newFixture(t)
	f.createStream(orders())
	exists := func(name string) bool { return f.machine.Consumer("ORDERS", name) != nil }
	f.createConsumer("ORDERS", work())
	f.createConsumer("ORDERS", server.ConsumerConfig{Name: "idle", AckPolicy: server.AckExplicit, InactiveThreshold: 2 * time.Second})
	f.createConsumer("ORDERS", server.ConsumerConfig{Name: "busy", AckPolicy: server.AckExplicit, InactiveThreshold: 2 * time.Second})
	f.createConsumer("ORDERS", server.ConsumerConfig{Name: "owing", AckPolicy: server.AckExplicit, AckWait: time.Second, InactiveThreshold: 2 * time.Second})
	f.publish("orders.a", "x")
	busy := f.pull("ORDERS", "busy", `{"batch":2,"expires":5000000000}`)
	f.pull("ORDERS", "owing", `{"batch":1,"expires":100000000}`)
	f.wait(1900 * time.Millisecond)
	if !exists("idle") {
		t.Error("removed before its threshold")
	}
	f.wait(time.Second)
	if exists("idle") || !exists("work") || !exists("busy") || !exists("owing") {
		t.Error("after its threshold: idle", exists("idle"), "work", exists("work"), "busy", exists("busy"), "owing", exists("owing"))
	}
	f.wait(3 * time.Second)
	if exists("owing") || !exists("busy") {
		t.Error("after two ack waits and threshold: owing", exists("owing"), "busy", exists("busy"))
	}
	f.want(busy, "x <408 Request Timeout>")
	f.bus.deaf[busy] = true
	f.wait(time.Minute)
	if exists("busy") || !exists("work") {
		t.Error("in the end: busy", exists("busy"), "work", exists("work"))
	}
}

// The log stands still when the threshold is over, and for a while.
func TestAnUnusedConsumerIsRemovedOnce(t *testing.T) {
	f := withWork(t, 0, func(c *server.ConsumerConfig) { c.InactiveThreshold = time.Second })
	before := len(f.node.entries)
	f.stall(time.Minute)
	if n, queued := len(f.node.entries)-before, f.door.env.Batcher.Builder().Slots(); n != 1 || queued != 0 {
		t.Errorf("%d entries, and %d commands that wait", n, queued)
	}
	if f.run(); f.machine.Consumer("ORDERS", "work") != nil {
		t.Error("not removed")
	}
}

// A client that asks again just when the threshold is over finds its consumer.
func TestAPullConsumerOutlivesItsThresholdALittle(t *testing.T) {
	f := withWork(t, 0, func(c *server.ConsumerConfig) { c.InactiveThreshold = time.Second })
	for range 3 {
		f.want(f.pull("ORDERS", "work", `{"batch":1,"no_wait":true}`), "<404 No Messages>")
		f.wait(1040 * time.Millisecond)
	}
	if threshold := f.info("ORDERS", "work").Config.InactiveThreshold; threshold != time.Second {
		t.Errorf("shows a threshold of %v", threshold)
	}
}

// The threshold begins one ack wait after the last message is due again: a client may work
// on it for longer than its ack wait. This one answers after 2 s; to refuse it at once
// shortens nothing.
func TestAConsumerWhoseMessageIsUnansweredStays(t *testing.T) {
	for word, stays := range map[string]time.Duration{
		"-NAK": 7 * time.Second, "+WPI": 9 * time.Second, "-NAK 10s": 16 * time.Second,
	} {
		f := withWork(t, 1, func(c *server.ConsumerConfig) { c.AckWait, c.InactiveThreshold = 3*time.Second, time.Second })
		exists := func() bool { return f.machine.Consumer("ORDERS", "work") != nil }
		given := f.want(f.pull("ORDERS", "work", ""), "00000001")[0]
		f.wait(2 * time.Second)
		f.ack(given, word)
		f.wait(stays - 2*time.Second)
		if !exists() {
			t.Errorf("%s: removed too early", word)
		}
		if f.wait(time.Second); exists() {
			t.Errorf("%s: not removed", word)
		}
	}
}

// The machines are told the date while a client waits for a message, or works on one. The
// threshold, and the ack wait before it, begin with the new time.
func TestAStepOfTheClockIsNoInactivity(t *testing.T) {
	for messages, stays := range []time.Duration{1400 * time.Millisecond, 4400 * time.Millisecond} {
		f := withWork(t, messages, func(c *server.ConsumerConfig) { c.AckWait, c.InactiveThreshold = 3*time.Second, time.Second })
		exists := func() bool { return f.machine.Consumer("ORDERS", "work") != nil }
		f.pull("ORDERS", "work", `{"batch":1,"expires":60000000000}`)
		f.wait(time.Second)
		f.node.now += int64(14 * time.Hour)
		if f.wait(stays); !exists() {
			t.Errorf("%d messages: removed too early", messages)
		}
		if f.wait(time.Second); exists() {
			t.Errorf("%d messages: not removed", messages)
		}
	}
}

func TestConsumersOfManyStreamsCostNothingWhenIdle(t *testing.T) {
	f := newFixture(t)
	for i := range 200 {
		name := fmt.Sprintf("S%d", i)
		f.createStream(server.StreamConfig{Name: name, Subjects: []string{name}})
		f.createConsumer(name, work())
	}
	before := len(f.node.entries)
	f.wait(time.Minute)
	if f.number("consumers", "deadlines") != 0 || len(f.node.entries) != before || len(f.bus.sent) != 0 {
		t.Errorf("%d deadlines, %d entries, %d messages", f.number("consumers", "deadlines"), len(f.node.entries)-before, len(f.bus.sent))
	}
}
