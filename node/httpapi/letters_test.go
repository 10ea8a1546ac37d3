package httpapi_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/wait"
)

// giveUp makes the stream ORDERS with a configuration, and the stream DEAD with a dead letter for each of its orders.
func giveUp(js client, cfg jetstream.StreamConfig, count int) (orders, dead jetstream.Stream) {
	t := js.t
	t.Helper()
	cfg.Name, cfg.Subjects = "ORDERS", []string{"orders.>"}
	orders, dead = js.create(cfg), js.stream("DEAD", "dead.>")
	worker := js.consumer("ORDERS", jetstream.ConsumerConfig{Durable: "w", AckWait: time.Hour, Metadata: map[string]string{"holdfast.dead_letter": "dead.orders"}})
	for i := range count {
		m := &nats.Msg{Subject: "orders.new", Header: nats.Header{"trace-ID": {"a", "<b>"}}, Data: fmt.Append(nil, "order ", i+1)}
		_, err := js.PublishMsg(t.Context(), m, jetstream.WithMsgID(fmt.Sprint("id-", i+1)))
		must(t, err)
	}
	for _, m := range take(t, worker, count) {
		must(t, m.TermWithReason("out of stock"))
	}
	wait.Until(t, timeout, "the dead letters are stored", func() bool { return js.messages(dead) == uint64(count) })
	return orders, dead
}

const resend, discard = "POST /v1/streams/DEAD/resend", "POST /v1/streams/DEAD/discard"

func TestDeadLettersAreSentAgainOrDiscarded(t *testing.T) {
	t.Parallel()
	r := start(t, listens, "")
	js, c := r.connect(""), r.as("")
	orders, dead := giveUp(js, jetstream.StreamConfig{Retention: jetstream.WorkQueuePolicy}, 4)
	equal(t, "the streams with dead letters", c.names("/v1/streams?kind=dead_letters"), "DEAD")
	contains(t, c.expect(200, "GET /v1/streams/ORDERS/consumers/w", "").body, `"dead_letters":{"subject":"dead.orders","stream":"DEAD","stored":4,`)
	equal(t, "the reason", get[item](c, "/v1/streams/DEAD/messages/1").Headers.Get("Holdfast-Dead-Letter-Reason"), "terminated: out of stock")

	equal(t, "sending", c.expect(200, resend, `{"sequences": [1, "2"]}`).body, `{"done":[1,2],"missing":[]}`+"\n")
	equal(t, "repeating", c.expect(200, resend, `{"sequences": [1, 2]}`).body, `{"done":[],"missing":[1,2]}`+"\n")
	equal(t, "discarding", c.expect(200, discard, `{"sequences": [2, 3]}`).body, `{"done":[3],"missing":[2]}`+"\n")
	equal(t, "orders and dead letters", fmt.Sprint(js.messages(orders), js.messages(dead)), "2 1")
	again := get[list](c, "/v1/streams/ORDERS/messages").Items[1]
	delete(again.Headers, jetstream.MsgIDHeader)
	equal(t, "the copy", fmt.Sprintf("%s %s %v", again.Subject, again.Data, again.Headers),
		"orders.new order 2 map[Holdfast-Dead-Letter-Msg-Id:[id-2] Nats-Expected-Stream:[ORDERS] trace-ID:[a <b>]]")

	for _, body := range []string{"", "{}", `{"sequences": [0]}`, `{"sequences": [1.5]}`, `{"sequences": [` + strings.Repeat("4,", 1000) + `4]}`} {
		c.expect(400, discard, body)
	}
	c.expect(409, "POST /v1/streams/ORDERS/discard", fmt.Sprintf(`{"sequences": [%d]}`, again.Seq)) // no dead letter
	c.expect(404, "POST /v1/streams/ABSENT/resend", `{"sequences": [4]}`)
	equal(t, "orders and dead letters", fmt.Sprint(js.messages(orders), js.messages(dead)), "2 1")
}

func TestALetterThatCannotBeSentStays(t *testing.T) {
	t.Parallel()
	r := start(t, listens+admin+user("app", "read = ['*']\npublish = ['orders.>']"), "")
	js, c := r.connect("admin"), r.as("admin")
	orders, dead := giveUp(js, jetstream.StreamConfig{MaxMsgs: 3, Discard: jetstream.DiscardNew}, 2)
	r.as("app").expect(403, resend, `{"sequences": [1]}`) // it could not delete the letter
	equal(t, "orders", js.messages(orders), 2)
	contains(t, c.expect(507, resend, `{"sequences": [1, 2]}`).body, `"done":[1]`)
	equal(t, "orders and dead letters", fmt.Sprint(js.messages(orders), js.messages(dead)), "3 1")

	other := js.stream("OTHER", "other")
	for i, subject := range []string{"other", "$JS.API.STREAM.DELETE.OTHER"} {
		c.expect(200, "POST /v1/publish/dead.x?header=Holdfast-Dead-Letter-Stream:ORDERS&header=Holdfast-Dead-Letter-Consumer:w&header=Holdfast-Dead-Letter-Subject:"+subject, "")
		c.expect(400, resend, fmt.Sprintf(`{"sequences": [%d]}`, 3+i))
	}
	must(t, orders.Purge(t.Context()))
	js.create(jetstream.StreamConfig{Name: "DEAD", Subjects: []string{"dead.>"}, DenyDelete: true})
	c.expect(409, resend, `{"sequences": [2]}`)
	equal(t, "other messages, orders and dead letters", fmt.Sprint(js.messages(other), js.messages(orders), js.messages(dead)), "0 0 3")
}

// The rule: a letter goes exactly if its consumer then gets the message, under the subject that it had.
func TestALetterGoesOnlyToItsConsumer(t *testing.T) {
	t.Parallel()
	// The user "plain" can only publish, as every user below the level of the leader's request.
	r := start(t, listens, `authorization { users: [{user: admin, password: p},
		{user: plain, password: p, permissions: {publish: {deny: ["$JS.API.HOLDFAST.>", "$JS.API.CONSUMER.>"]}}}] }`)
	js := r.connect("admin")
	js.stream("ORIGIN", "collected.>", "mirrored.>")
	transform := func(from, to string) *jetstream.SubjectTransformConfig {
		return &jetstream.SubjectTransformConfig{Source: from, Destination: to}
	}
	for name, c := range map[string]struct {
		stream       jetstream.StreamConfig
		plain, admin int // the statuses
	}{
		"interest":    {jetstream.StreamConfig{Retention: jetstream.InterestPolicy}, 200, 200},
		"limits":      {jetstream.StreamConfig{}, 200, 200},
		"transformed": {jetstream.StreamConfig{SubjectTransform: transform("transformed.>", "transformed.eu.>")}, 409, 200},
		"renamed":     {jetstream.StreamConfig{SubjectTransform: transform("renamed.>", "other.>")}, 409, 200},
		"collected":   {jetstream.StreamConfig{Sources: []*jetstream.StreamSource{{Name: "ORIGIN", FilterSubject: "collected.>"}}}, 409, 200},
		"mirrored":    {jetstream.StreamConfig{Mirror: &jetstream.StreamSource{Name: "ORIGIN", FilterSubject: "mirrored.>"}}, 409, 400},
	} {
		t.Run(name, func(t *testing.T) {
			r, js := &rig{r.Node, t}, client{js.JetStream, t}
			c.stream.Name = name
			if c.stream.Sources == nil && c.stream.Mirror == nil {
				c.stream.Subjects = []string{name + ".>"}
			}
			stream, dead := js.create(c.stream), js.stream("DEAD_"+name, "dead."+name)
			config := jetstream.ConsumerConfig{Durable: "w", AckWait: time.Hour, Metadata: map[string]string{"holdfast.dead_letter": "dead." + name}}
			worker := js.consumer(name, config)
			_, err := js.Publish(t.Context(), name+".a", []byte("job"), jetstream.WithMsgID(name))
			must(t, err)
			first := take(t, worker, 1)[0]
			letter := 0
			giveUp := func(m jetstream.Msg) {
				must(t, m.Term())
				wait.Until(t, timeout, "the dead letter is stored", func() bool { return js.messages(dead) == 1 })
				letter++
			}
			send := func(user string, status int) {
				t.Helper()
				r.as(user).expect(status, "POST /v1/streams/DEAD_"+name+"/resend", fmt.Sprintf(`{"sequences": [%d]}`, letter))
				equal(t, "the letter stays", js.messages(dead) == 1, status != 200)
				if status == 200 {
					m := take(t, worker, 1)[0]
					equal(t, "the copy", fmt.Sprintf("%s %s %s", m.Subject(), m.Data(), m.Headers().Get("Holdfast-Dead-Letter-Msg-Id")), first.Subject()+" job "+name)
					giveUp(m)
				}
			}
			giveUp(first)
			send("plain", c.plain)
			send("admin", c.admin)

			must(t, stream.DeleteConsumer(t.Context(), "w"))
			send("plain", 409)
			send("admin", 409)
			config.DeliverPolicy, config.FilterSubject = jetstream.DeliverNewPolicy, name+".b"
			js.consumer(name, config)
			send("plain", 409)
			send("admin", 409)
			config.FilterSubject = ""
			worker, err = stream.UpdateConsumer(t.Context(), config)
			must(t, err)
			send("admin", c.admin)
		})
	}
}

// A mapping lets the delete fail after the letter has been sent.
func TestRepeatingAFailedResendStoresNothingTwice(t *testing.T) {
	t.Parallel()
	const window = 100 * time.Millisecond
	for name, cfg := range map[string]jetstream.StreamConfig{
		"a worker has taken the copy":    {Retention: jetstream.WorkQueuePolicy},
		"the duplicate window has ended": {Duplicates: window},
		"the copy is the newest value":   {MaxMsgsPerSubject: 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			conf := func(mappings string) string {
				return "accounts { A { jetstream: enabled, users: [{user: a, password: p}], mappings: {" + mappings + "} } }"
			}
			r := start(t, listens, conf(`"$JS.API.STREAM.MSG.DELETE.DEAD": nowhere`))
			js, c := r.connect("a"), r.as("a")
			orders, dead := giveUp(js, cfg, 1)
			c.expect(503, resend, `{"sequences": [1]}`)
			if cfg.Retention == jetstream.WorkQueuePolicy {
				must(t, orders.Purge(t.Context()))
			} else if cfg.Duplicates > 0 {
				wait.Until(t, timeout, "an ID that is newer than the copy's is forgotten", func() bool {
					ack, err := js.Publish(t.Context(), "orders.new", nil, jetstream.WithMsgID("probe"))
					must(t, err)
					return ack.Sequence > 3
				})
			}
			r.reload(listens, conf(""))
			before := js.messages(orders)
			c.expect(200, resend, `{"sequences": [1]}`)
			equal(t, "new orders and dead letters", fmt.Sprint(js.messages(orders)-before, js.messages(dead)), "0 0")
		})
	}
}

// The rule: where a subject's last message is its value, a letter is sent only while no later message has come.
func TestALetterNeverReplacesANewerValue(t *testing.T) {
	t.Parallel()
	// The user "blind" may read nothing of the original stream.
	r := start(t, listens, `authorization { users: [{user: admin, password: p}, {user: blind, password: p,
		permissions: {publish: {allow: ["$JS.API.STREAM.*.DEAD", "$JS.API.STREAM.MSG.*.DEAD", "$KV.>", "jobs.>", "queue.>", "log.>"]}}}] }`)
	js := r.connect("admin")
	js.bucket("settings")
	js.create(jetstream.StreamConfig{Name: "JOBS", Subjects: []string{"jobs.>"}, MaxMsgsPerSubject: 1})
	js.create(jetstream.StreamConfig{Name: "QUEUE", Subjects: []string{"queue.>"}, MaxMsgsPerSubject: 1, Retention: jetstream.WorkQueuePolicy})
	js.stream("LOG", "log.>")
	dead := js.stream("DEAD", "dead")
	letters := uint64(0)
	for name, prefix := range map[string]string{"KV_settings": "$KV.settings.", "JOBS": "jobs.", "QUEUE": "queue.", "LOG": "log."} {
		stream, err := js.Stream(t.Context(), name)
		must(t, err)
		for _, user := range []string{"admin", "blind"} {
			for _, isReplaced := range []bool{false, true} {
				key := fmt.Sprint(user, "-", isReplaced)
				worker := js.consumer(name, jetstream.ConsumerConfig{
					Durable: key, FilterSubject: prefix + key, AckWait: time.Hour, Metadata: map[string]string{"holdfast.dead_letter": "dead"},
				})
				put := func(value string) {
					_, err := js.Publish(t.Context(), prefix+key, []byte(value))
					must(t, err)
				}
				before := js.messages(dead)
				put("old")
				must(t, take(t, worker, 1)[0].Term())
				wait.Until(t, timeout, "the dead letter is stored", func() bool { return js.messages(dead) > before })
				letters++
				status, value, left := 200, "old", before
				if isReplaced {
					put("new")
				}
				if isReplaced && name != "LOG" {
					status, value, left = 409, "new", before+1
				}
				r.as(user).expect(status, resend, fmt.Sprintf(`{"sequences": [%d]}`, letters))
				last, err := stream.GetLastMsgForSubject(t.Context(), prefix+key)
				must(t, err)
				equal(t, prefix+key+" and the letters", fmt.Sprint(string(last.Data), js.messages(dead)), fmt.Sprint(value, left))
			}
		}
	}
}

func TestLettersAreFoundByTheirOriginalSubjectAlsoWithoutTheirConsumer(t *testing.T) {
	t.Parallel()
	r := start(t, listens, "")
	js, c := r.connect(""), r.as("")
	orders, dead := giveUp(js, jetstream.StreamConfig{}, 3)
	must(t, orders.DeleteConsumer(t.Context(), "w"))
	equal(t, "the streams with dead letters", c.names("/v1/streams?kind=dead_letters"), "DEAD")
	js.fill("dead.other")
	for query, want := range map[string]int{
		"subject=orders.*": 0, "original=true&subject=orders.*": 3, "original=true&order=newest&subject=orders.new": 3,
		"original=true&subject=orders.old": 0, "original=true&subject=dead.orders": 3, "original=true&subject=orders.*&subject=dead.other": 4,
	} {
		equal(t, query, len(c.all("/v1/streams/DEAD/messages?limit=2&"+query, "seq")), want)
	}
	sheet := c.expect(200, "GET /v1/streams/DEAD/messages?format=csv&original=true&subject=orders.new", "").body
	equal(t, "the lines of a spreadsheet", strings.Count(sheet, "\n"), 4)
	must(t, dead.Purge(t.Context()))
	equal(t, "the streams with dead letters", c.names("/v1/streams?kind=dead_letters"), "")
}
