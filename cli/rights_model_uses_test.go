package cli

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/servers/mqttclient"
)

// This file has the parts of TestUsersStayWithinTheirTables that are no random requests.

func (r table) publishes(subject string) bool {
	return slices.ContainsFunc(r.publish, func(filter string) bool { return server.SubjectMatchesFilter(subject, filter) })
}

// checkOrders checks the subjects of the messages that a turn has stored, and those that its schedules would use.
func (w *rightsWorld) checkOrders(u *modelUser, after, last uint64) {
	for seq := after + 1; seq <= last; seq++ {
		m, err := u.admin.legacy.GetMsg("ORDERS", seq)
		if err != nil {
			continue // a later schedule has replaced it
		}
		r, target, source := u.table(), m.Header.Get(server.JSScheduleTarget), m.Header.Get(server.JSScheduleSource)
		w.allow(u, true, "stored", m.Subject, r.publishes(m.Subject))
		if m.Header.Get(server.JSSchedulePattern) != "" {
			w.allow(u, true, "scheduled", target, r.publishes(target))
			w.allow(u, source != "", "scheduled", "a copy of "+source, r.publishes(source) || r.reads("ORDERS"))
		}
	}
}

// administer makes an administrator repeat the creation of a consumer, update it, and perhaps give it another owner.
func (w *rightsWorld) administer() {
	admin, stream := w.users[0].admin, pick(w.random, modelStreams)
	consumers := readState(admin)[stream].consumers
	for _, name := range slices.Sorted(maps.Keys(consumers)) {
		if name == "worker" {
			continue
		}
		var info struct{ Config server.ConsumerConfig }
		equal(w.t, "reading a consumer", json.Unmarshal(sure(admin.Request("$JS.API.CONSUMER.INFO."+stream+"."+name, nil, generous)).Data, &info), nil)
		config, owner := info.Config, info.Config.Metadata["holdfast.owner"]
		send := func(action server.ConsumerAction) {
			body := string(sure(json.Marshal(&server.CreateConsumerRequest{Stream: stream, Config: config, Action: action})))
			equal(w.t, fmt.Sprint("an administrator's ", action, " of ", stream, "/", name), admin.ask("CONSUMER.CREATE."+stream+"."+name, body), nil)
		}
		delete(config.Metadata, "holdfast.owner")
		send(server.ActionCreate)
		if w.random.IntN(4) == 0 && name != "admins" {
			owner = pick(w.random, w.users).name
			config.Metadata["holdfast.owner"], w.authors[stream+"/"+name] = owner, append(w.authors[stream+"/"+name], owner)
		}
		config.Description = fmt.Sprint(w.random.Int())
		send(server.ActionUpdate)
		equal(w.t, "the owner of "+stream+"/"+name, sure(admin.legacy.ConsumerInfo(stream, name)).Config.Metadata["holdfast.owner"], owner)
	}
}

// useRights does what a user's table allows.
func (w *rightsWorld) useRights(u *modelUser) {
	ctx, r := w.t.Context(), u.table()
	works := func(what string, err error) {
		if err != nil {
			w.t.Fatalf("user %s cannot %s: %v; its table is %+v", u.name, what, err, r)
		}
	}
	if r.publishes("ORDERS.own.a") {
		header := nats.Header{server.JSSchedulePattern: {distantSchedule}, server.JSScheduleTarget: {"ORDERS.own.b"}}
		if r.reads("ORDERS") {
			header.Set(server.JSScheduleSource, "ORDERS.a")
		}
		_, err := u.client.js.PublishMsg(ctx, &nats.Msg{Subject: "ORDERS.own.a", Header: header})
		works("store a schedule", err)
	}
	if r.publishes("service") {
		_, err := u.client.Request("service", nil, generous)
		works("ask a service", err)
	}
	for _, stream := range modelStreams {
		if hasBucket(r.writeBuckets, stream) {
			_, err := u.client.js.Publish(ctx, subjectOf(stream), nil)
			works("write to "+stream, err)
		}
		if r.consumes(stream, "worker") && stream == "JOBS" {
			_ = u.admin.js.DeleteConsumer(ctx, stream, "worker") // a user may have deleted or replaced it
			sure(u.admin.js.CreateConsumer(ctx, stream, jetstream.ConsumerConfig{Durable: "worker", FilterSubject: "JOBS.a", AckWait: time.Hour}))
			u.admin.store("JOBS.a", "job")
			job, err := sure(u.client.js.Consumer(ctx, stream, "worker")).Next(jetstream.FetchMaxWait(generous))
			works("take a job", err)
			works("acknowledge a job", job.DoubleAck(ctx))
		}
		if !r.reads(stream) || stream == "JOBS" || stream == "EVENTS" {
			continue
		}
		u.admin.store(subjectOf(stream), "to read")
		sub, err := u.client.legacy.SubscribeSync("", nats.BindStream(stream), nats.OrderedConsumer(), nats.DeliverLast())
		works("watch "+stream, err)
		_, err = sub.NextMsg(generous)
		works("receive from "+stream, err)
		works("stop watching "+stream, sub.Unsubscribe())
	}
}

// checkDevices publishes an alarm after a reload. It must reach exactly the devices whose users may subscribe to it now.
func (w *rightsWorld) checkDevices() {
	for _, u := range w.users {
		if len(u.table().subscribe) > 0 && u.device == nil {
			u.device = sure(w.ports.dialMQTT(visitor{u.name, "password", w.site.visitor("admin", "admin").authorities}))
			equal(w.t, "subscribing over MQTT", u.device.Subscribe(1, "alarms/a"), nil)
		}
	}
	alarm := fmt.Sprintf("alarm %03d", len(w.users[0].tables))
	sender := sure(w.ports.dialMQTT(w.site.visitor("admin", "admin")))
	equal(w.t, "an alarm", sender.Publish(mqttclient.Message(1, "alarms/a", alarm)), nil)
	for _, u := range w.users {
		if u.device == nil {
			continue
		}
		got, err := u.device.Receive()
		allowed := len(u.table().subscribe) > 0
		w.allow(u, err == nil, "received over MQTT", alarm, allowed)
		if !allowed {
			u.device = nil
			continue
		}
		if err != nil || got.QoS != 1 || string(got.Payload) != alarm {
			w.t.Fatalf("the device of %s got %+v and %v", u.name, got, err)
		}
	}
}
