package cli

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
)

// This file draws the requests of TestUsersStayWithinTheirTables.

// apiRequests has every subject of the API. S stands for a stream, and C for a consumer.
var apiRequests = strings.Fields(`INFO STREAM.NAMES STREAM.LIST STREAM.CREATE.NEW STREAM.UPDATE.{S} STREAM.DELETE.{S} STREAM.PURGE.{S} STREAM.INFO.{S}
	STREAM.SNAPSHOT.{S} STREAM.RESTORE.NEW STREAM.MSG.GET.{S} STREAM.MSG.DELETE.{S} STREAM.LEADER.STEPDOWN.{S} STREAM.CANCEL_MOVE.{S}
	STREAM.PEER.REMOVE.{S} STREAM.PEER.EVACUATE.{S} STREAM.MIGRATE.BEGIN.{S} DIRECT.GET.{S} META.LEADER.STEPDOWN ACCOUNT.PURGE.$G
	CONSUMER.DELETE.{S}.{C} CONSUMER.PAUSE.{S}.{C} CONSUMER.RESET.{S}.{C} CONSUMER.UNPIN.{S}.{C} CONSUMER.INFO.{S}.{C} CONSUMER.LIST.{S}
	CONSUMER.NAMES.{S} CONSUMER.LEADER.STEPDOWN.{S}.{C} CONSUMER.PEER.REMOVE.{S}.{C} CONSUMER.PEER.EVACUATE.{S}.{C}`)

// distantSchedule never fires, so nothing happens between the turns.
const distantSchedule = "@at 2200-01-01T00:00:00Z"

// anySubject returns a subject at which a user might aim deliveries, responses, traces or subscriptions.
func (w *rightsWorld) anySubject() string {
	stream := pick(w.random, modelStreams)
	return pick(w.random, []string{
		subjectOf(stream), "_REPLY." + pick(w.random, w.users).name + ".in.x", "_INBOX.x",
		"$JS.API.STREAM.PURGE." + stream, "$JS.API.CONSUMER.DELETE." + stream + ".admins",
	})
}

// destination is mostly the user's own inbox.
func (w *rightsWorld) destination(u *modelUser, token string) string {
	if w.random.IntN(5) == 0 {
		return w.anySubject()
	}
	return "_REPLY." + u.name + ".in." + token
}

func (w *rightsWorld) sendRandom(u *modelUser) {
	stream, consumer := pick(w.random, modelStreams), pick(w.random, modelConsumers)
	if w.random.IntN(3) == 0 {
		stream = "ORDERS"
	}
	m := &nats.Msg{Reply: w.destination(u, "reply"), Header: w.randomHeader()}
	switch w.random.IntN(14) {
	case 0, 1, 2:
		m.Subject = "$JS.API.CONSUMER." + pick(w.random, []string{"CREATE.{S}", "CREATE.{S}.{C}", "CREATE.{S}.{C}", "DURABLE.CREATE.{S}.{C}"})
		m.Data = w.randomConsumer(u, stream, consumer)
	case 3, 4:
		m.Subject, m.Data = "$JS.API.CONSUMER.MSG.NEXT.{S}.{C}", []byte(`{"batch": 1, "no_wait": true}`)
	case 5:
		m.Subject = pick(w.random, append(slices.Clip(w.acks), "$JS.FC.{S}.{C}.word", "$JS.ACK.{S}.{C}.1.1.1.1.1"))
		m.Data = []byte(pick(w.random, []string{"", "+TERM", "+WPI", `+NXT {"no_wait": true}`}))
	case 6:
		m.Subject, m.Data = subjectOf(stream), []byte("from a user")
	case 7:
		subject := pick(w.random, []string{">", "*.>", "_REPLY.>", "_REPLY.*.in.*", "$JS.API.>", "$JS.ACK.>", "$KV.>", w.anySubject()})
		sure(u.client.ChanQueueSubscribe(subject, pick(w.random, []string{"", "workers", "_sys_"}), u.received))
		return
	case 8:
		m.Subject = "$JS.API." + pick(w.random, []string{"CONSUMER.DELETE.{S}.{C}", "DIRECT.GET.{S}." + subjectOf(stream)})
	case 9:
		m.Subject, m.Reply = pick(w.random, []string{"$SYS.REQ.USER.INFO", "service"}), w.anySubject()
	case 10:
		m.Subject = "ORDERS.own.schedule"
		m.Header.Set("Nats-Schedule", distantSchedule)
		m.Header.Set("Nats-Schedule-Target", pick(w.random, []string{"ORDERS.own.b", "ORDERS.b"}))
		m.Header.Set("Nats-Schedule-Source", pick(w.random, []string{"", "ORDERS.own.a", "ORDERS.a"}))
	default:
		m.Subject = "$JS.API." + pick(w.random, apiRequests)
		m.Data = []byte(pick(w.random, []string{"", `{"seq": 2}`, fmt.Sprintf(`{"last_by_subj": %q}`, subjectOf(stream)), `{"name": "NEW"}`}))
	}
	if w.random.IntN(10) == 0 {
		m.Reply = ""
	}
	m.Subject = strings.NewReplacer("{S}", stream, "{C}", consumer).Replace(m.Subject)
	if err := u.client.PublishMsg(m); err != nil {
		w.t.Fatal(err)
	}
}

func (w *rightsWorld) randomHeader() nats.Header {
	header := nats.Header{}
	for _, field := range [][2]string{
		{"Holdfast-Caller", pick(w.random, w.users).name}, {"Holdfast-Caller", "admin"}, {"Holdfast-Declined-Reader", "1"},
		{"Nats-Request-Info", `{"acc": "$G", "user": "admin"}`}, {"Nats-Required-Api-Level", "1"}, {"Nats-Rollup", "all"},
		{"Nats-Trace-Dest", "$JS.API.STREAM.PURGE.VAULT"}, {"Nats-Trace-Dest", "VAULT.a"}, {"Accept-Encoding", "snappy"}, {"Nats-Last-Stream", "1000"},
	} {
		if w.random.IntN(30) == 0 {
			header.Set(field[0], field[1])
		}
	}
	return header
}

// randomConsumer returns a request for a consumer in which nothing happens by the clock.
func (w *rightsWorld) randomConsumer(u *modelUser, stream, name string) []byte {
	config := map[string]any{"name": name, "inactive_threshold": time.Hour, "ack_policy": "explicit", "ack_wait": time.Hour}
	push := w.destination(u, "push")
	for _, fields := range []map[string]any{
		{"durable_name": name}, {"durable_name": name}, {"name": pick(w.random, modelConsumers)}, {"description": fmt.Sprint(w.random.Int())},
		{"ack_policy": "none", "ack_wait": 0, "mem_storage": true, "num_replicas": 1}, {"ack_policy": "all"},
		{"ack_policy": "none", "ack_wait": 0, "sourcing": true, "deliver_subject": push}, {"deliver_subject": push},
		{"deliver_subject": push, "flow_control": true, "idle_heartbeat": time.Hour}, {"deliver_group": "workers"},
		{"filter_subject": stream + ".b"}, {"deliver_policy": "new"}, {"headers_only": true}, {"sample_freq": "100"}, {"max_ack_pending": 5},
		{"metadata": map[string]string{"holdfast.owner": pick(w.random, w.users).name}},
		{"metadata": map[string]string{"holdfast.dead_letter": pick(w.random, []string{"VAULT.a", "JOBS.a"})}},
	} {
		if w.random.IntN(7) == 0 {
			maps.Copy(config, fields)
		}
	}
	return sure(json.Marshal(map[string]any{"stream_name": stream, "config": config, "action": pick(w.random, []string{"", "", "create", "update"})}))
}
