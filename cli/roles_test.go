package cli

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/cli/internal/site"
)

const roleDefinitions = `
[[stream]]
name = "ORDERS"
subjects = ["orders.>"]
allow_direct = true
[[stream.consumer]]
name = "worker"
[[stream.consumer]]
name = "pushed"
deliver_subject = "deliver.orders"
[[stream.consumer]]
name = "audit"
[[stream.consumer]]
name = "spare"

[[stream]]
name = "PAYMENTS"
subjects = ["payments.>"]
[[stream.consumer]]
name = "worker"

[[bucket]]
name = "settings"
history = 5
[[bucket]]
name = "secrets"
[[object_store]]
name = "firmware"
`

// forAdministrators are refused to every other role. Creating or changing a stream would let it source any other.
var forAdministrators = []string{
	"$JS.API.STREAM.CREATE.COPY", "$JS.API.STREAM.UPDATE.ORDERS", "$JS.API.STREAM.DELETE.ORDERS",
	"$JS.API.STREAM.MSG.DELETE.ORDERS", "$JS.API.STREAM.SNAPSHOT.PAYMENTS", "$JS.API.STREAM.RESTORE.COPY", "$JS.API.STREAM.MIGRATE.BEGIN.COPY",
	"$JS.API.CONSUMER.PAUSE.ORDERS.audit", "$JS.API.STREAM.LEADER.STEPDOWN.ORDERS", "$JS.hub.API.STREAM.DELETE.ORDERS",
	"$JS.holdfast-stan.API.CLAIM.test-cluster", "$SYS.REQ.ACCOUNT.PING.CONNZ", "$SYS.REQ.SERVER.PING.CONNZ",
	"$JS.north.API.TUNNEL.CALL.id", "$JS.north.API.TUNNEL.IN.n1.id", "$JS.north.API.TUNNEL.OUT.id",
}

// readsOf are the ways to get at the messages of a stream.
func readsOf(stream string) []string {
	var subjects []string
	for _, format := range []string{"STREAM.MSG.GET.%s", "DIRECT.GET.%s", "DIRECT.GET.%s.a", "CONSUMER.CREATE.%s", "CONSUMER.CREATE.%s.mine",
		"CONSUMER.CREATE.%s.mine.a", "CONSUMER.DURABLE.CREATE.%s.mine", "CONSUMER.MSG.NEXT.%s.audit"} {
		subjects = append(subjects, "$JS.API."+fmt.Sprintf(format, stream))
	}
	return subjects
}

// Each role works with both Go clients, and is refused what the others may do.
func TestRoles(t *testing.T) {
	t.Parallel()
	for name, settings := range map[string]string{
		"plain":                     "",
		"with a domain and v2 acks": "jetstream { domain: north }\nfeature_flags { js_ack_fc_v2: true }\n",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSecureSite(t, 1)
			s.append(filepath.Join(s.dir, site.NATSFile), settings)
			s.append(s.shared(), roleDefinitions)
			for _, user := range []string{
				"nobody", "sensor --publish orders.>", "sender --publish >", "service --subscribe quote.*", "caller --publish quote.*", "old --subscribe _INBOX.>",
				"worker --consume ORDERS/worker,ORDERS/pushed,ORDERS/spare", "reader --read ORDERS", "viewer --read-buckets settings,firmware", "editor --write-buckets settings,firmware",
			} {
				s.addUser(user)
			}
			s.start("ORDERS/worker", "ORDERS/pushed", "ORDERS/audit", "ORDERS/spare", "PAYMENTS/worker", "KV_settings", "KV_secrets", "OBJ_firmware")
			for _, role := range []struct {
				name string
				test func(*testing.T, *secureSite)
			}{
				{"publish", testPublishRole}, {"subscribe", testSubscribeRole}, {"consume", testConsumeRole}, {"read", testReadRole},
				{"buckets", testBucketRoles}, {"first users", testFirstUsers}, {"aimed requests", testAimedRequests},
			} {
				t.Run(role.name, func(t *testing.T) { role.test(t, s) })
			}
			for _, user := range []string{"nobody", "sensor", "sender", "service", "old", "worker", "reader", "viewer", "editor", "app"} {
				c := s.connect(user)
				c.mayNotPublish(t, forAdministrators...)
				c.mayNotSubscribe(t, "_REPLY.admin.>", "_REPLY.admin.a.b", "$JS.API.>", "$JS.ACK.>", "$JS.north.API.TUNNEL.OUT.*")
				if user != "app" {
					c.mayNotSubscribe(t, "$KV.secrets.>", "_REPLY.>", "*.*.>")
					c.mayNotPublish(t, slices.Concat(readsOf("PAYMENTS"), readsOf("KV_secrets"), []string{"$KV.secrets.a", "$JS.API.STREAM.PURGE.ORDERS"})...)
				}
			}
		})
	}
}

func testPublishRole(t *testing.T, s *secureSite) {
	for _, user := range []string{"sensor", "sender"} {
		c := s.connect(user)
		first := c.store("orders.new", "by "+user)
		equal(t, "the next sequence", sure(c.legacy.Publish("orders.new", nil)).Sequence, first+1)
		c.hadNoRefusal(t)
		c.mayNotPublish(t, append(readsOf("ORDERS"), "$KV.settings.a", "$O.firmware.M.a", "$JS.ACK.ORDERS.worker.1.1.1.1.1")...)
		c.mayNotSubscribe(t, "orders.>", ">", "_INBOX.>", "_REPLY.*.>")
	}
	s.connect("sensor").mayNotPublish(t, "payments.new", "_REPLY.worker.a")
	s.connect("nobody").mayNotPublish(t, "orders.new", "$JS.API.INFO")
}

func testSubscribeRole(t *testing.T, s *secureSite) {
	service, caller, app, old := s.connect("service"), s.connect("caller"), s.connect("app"), s.connect("old")
	sure(service.QueueSubscribe("quote.*", "services", func(m *nats.Msg) { m.Respond([]byte("private")) }))
	everything, inboxes := sure(app.SubscribeSync(">")), sure(old.SubscribeSync("_INBOX.>"))
	for _, c := range []client{service, app, old} {
		c.hadNoRefusal(t)
	}
	equal(t, "the response", string(sure(caller.Request("quote.tea", nil, generous)).Data), "private")
	admin := s.connect("admin")
	admin.Publish("end", nil)
	var seen []string
	for !slices.Contains(seen, "end") {
		seen = append(seen, sure(everything.NextMsg(generous)).Subject)
	}
	seen = slices.DeleteFunc(seen, func(subject string) bool { return strings.HasPrefix(subject, "$SYS.") })
	equal(t, "what a subscriber to everything sees", strings.Join(seen, " "), "quote.tea end")

	admin.store("payments.new", "private")
	sure(sure(admin.js.Consumer(t.Context(), "PAYMENTS", "worker")).Next(jetstream.FetchMaxWait(generous)))
	admin.Publish("_INBOX.shared", nil)
	equal(t, "the first message to the shared inboxes", sure(inboxes.NextMsg(generous)).Subject, "_INBOX.shared")
	service.mayNotSubscribe(t, "orders.>", "_INBOX.>")

	// A request does not entitle its receiver to publish to the reply subject.
	service = s.connect("service")
	requests := sure(service.SubscribeSync("quote.aimed"))
	service.hadNoRefusal(t)
	caller.PublishRequest("quote.aimed", "payments.forged", nil)
	service.mayNotPublish(t, sure(requests.NextMsg(generous)).Reply)
}

func testConsumeRole(t *testing.T, s *secureSite) {
	ctx, admin, c := t.Context(), s.connect("admin"), s.connect("worker")
	for range 3 {
		admin.store("orders.new", "work")
	}
	consumer := sure(sure(c.js.Stream(ctx, "ORDERS")).Consumer(ctx, "worker"))
	equal(t, "an ack", sure(consumer.Next(jetstream.FetchMaxWait(generous))).DoubleAck(ctx), nil)
	pull := sure(c.legacy.PullSubscribe("orders.>", "worker"))
	equal(t, "a legacy ack", sure(pull.Fetch(1, nats.MaxWait(generous)))[0].AckSync(nats.AckWait(generous)), nil)
	messages := sure(consumer.Messages())
	equal(t, "an ack while iterating", sure(messages.Next()).DoubleAck(ctx), nil)
	messages.Stop()
	push := sure(c.legacy.SubscribeSync("", nats.Bind("ORDERS", "pushed")))
	equal(t, "the ack of a pushed message", sure(push.NextMsg(generous)).AckSync(nats.AckWait(generous)), nil)
	equal(t, "unsubscribing", errors.Join(pull.Unsubscribe(), push.Unsubscribe()), nil)
	c.hadNoRefusal(t)

	c.mayNotPublish(t, readsOf("ORDERS")...)
	c.mayNotPublish(t, "orders.new", "$JS.API.CONSUMER.MSG.NEXT.PAYMENTS.worker", "$JS.API.CONSUMER.CREATE.ORDERS.worker",
		"$JS.API.CONSUMER.DELETE.ORDERS.worker", "$JS.API.CONSUMER.RESET.ORDERS.worker", "$JS.API.STREAM.INFO.PAYMENTS",
		"$JS.ACK.ORDERS.audit.1.1.1.1.1", "$JS.ACK.north.hash.ORDERS.audit.1.1.1.1.1", "$JS.ACK.ORDERS.worker.PAYMENTS.worker.1.1.1.1.1")
	c.mayNotSubscribe(t, "orders.>", "_REPLY.reader.>", "_INBOX.>")
}

func testReadRole(t *testing.T, s *secureSite) {
	ctx, c := t.Context(), s.connect("reader")
	sequence := s.connect("admin").store("orders.read", "text")
	stream := sure(c.js.Stream(ctx, "ORDERS"))
	ordered := sure(stream.OrderedConsumer(ctx, jetstream.OrderedConsumerConfig{FilterSubjects: []string{"orders.read"}}))
	subscription := sure(c.legacy.SubscribeSync("orders.read", nats.OrderedConsumer()))
	for way, data := range map[string][]byte{
		"by sequence":               sure(stream.GetMsg(ctx, sequence)).Data,
		"by subject":                sure(stream.GetLastMsgForSubject(ctx, "orders.read")).Data,
		"a legacy get":              sure(c.legacy.GetMsg("ORDERS", sequence)).Data,
		"an ordered consumer":       sure(ordered.Next(jetstream.FetchMaxWait(generous))).Data(),
		"a legacy ordered consumer": sure(subscription.NextMsg(generous)).Data,
	} {
		equal(t, way, string(data), "text")
	}
	equal(t, "unsubscribing", subscription.Unsubscribe(), nil)
	c.hadNoRefusal(t)

	c.mayNotPublish(t, "orders.new")
	for _, other := range []string{"worker", "audit"} {
		request := func(format, body string) *nats.Msg {
			return sure(c.Request("$JS.API.CONSUMER."+fmt.Sprintf(format, other), []byte(body), generous))
		}
		equal(t, "the status of a pull from "+other, request("MSG.NEXT.ORDERS.%s", "").Header.Get("Status"), "403")
		create := fmt.Sprintf(`{"stream_name": "ORDERS", "config": {"durable_name": %q, "filter_subject": "orders.a"}}`, other)
		for format, body := range map[string]string{
			"DELETE.ORDERS.%s": "", "CREATE.ORDERS.%s": create, "CREATE.ORDERS.%s.orders.a": create, "DURABLE.CREATE.ORDERS.%s": create,
		} {
			if response := string(request(format, body).Data); !strings.Contains(response, `"code":403`) {
				t.Errorf("the response to %s for %s is %s, want error 403", format, other, response)
			}
		}
	}
	c.mayNotSubscribe(t, "deliver.orders", "_REPLY.worker.>")
}

func testBucketRoles(t *testing.T, s *secureSite) {
	ctx, editor, viewer := t.Context(), s.connect("editor"), s.connect("viewer")
	bucket, legacy := sure(editor.js.KeyValue(ctx, "settings")), sure(editor.legacy.KeyValue("settings"))
	sure(bucket.Update(ctx, "rate", []byte("2"), sure(bucket.Create(ctx, "rate", []byte("1")))))
	sure(legacy.PutString("old", "1"))
	equal(t, "deleting keys", errors.Join(legacy.Delete("old"), bucket.Purge(ctx, "old"), bucket.PurgeDeletes(ctx, jetstream.DeleteMarkersOlderThan(-1))), nil)
	objects := sure(editor.js.ObjectStore(ctx, "firmware"))
	sure(objects.PutString(ctx, "image", "first"))
	sure(sure(editor.legacy.ObjectStore("firmware")).PutString("image", "second"))
	sure(objects.PutString(ctx, "old", "first"))
	equal(t, "deleting an object", objects.Delete(ctx, "old"), nil)
	editor.hadNoRefusal(t)

	bucket, legacy = sure(viewer.js.KeyValue(ctx, "settings")), sure(viewer.legacy.KeyValue("settings"))
	equal(t, "a value", string(sure(bucket.Get(ctx, "rate")).Value()), "2")
	equal(t, "the history", len(sure(bucket.History(ctx, "rate"))), 2)
	equal(t, "the keys", strings.Join(sure(legacy.Keys()), " "), "rate")
	equal(t, "a watched value", string((<-sure(bucket.Watch(ctx, "rate")).Updates()).Value()), "2")
	equal(t, "an object", sure(sure(viewer.js.ObjectStore(ctx, "firmware")).GetString(ctx, "image")), "second")
	equal(t, "the objects", len(sure(sure(viewer.legacy.ObjectStore("firmware")).List())), 1)
	viewer.hadNoRefusal(t)

	viewer.mayNotPublish(t, "$KV.settings.rate", "$O.firmware.C.a", "$JS.API.STREAM.PURGE.KV_settings", "$JS.API.STREAM.PURGE.OBJ_firmware")
	editor.mayNotPublish(t, "$JS.API.STREAM.DELETE.KV_settings", "$JS.API.STREAM.UPDATE.KV_settings", "$JS.API.STREAM.PURGE.KV_secrets")
}

func testFirstUsers(t *testing.T, s *secureSite) {
	ctx, admin := t.Context(), s.connect("admin")
	sure(admin.js.CreateStream(ctx, jetstream.StreamConfig{Name: "LATER", Subjects: []string{"later.>"}}))
	withoutPrefix := func(o *nats.Options) error { o.InboxPrefix = ""; return nil }
	for i, app := range []client{s.connect("app"), s.connect("app", withoutPrefix)} {
		app.store("later.a", "text")
		consumer := sure(app.js.CreateOrUpdateConsumer(ctx, "LATER", jetstream.ConsumerConfig{Durable: fmt.Sprint("mine", i)}))
		equal(t, "an ack", sure(consumer.Next(jetstream.FetchMaxWait(generous))).DoubleAck(ctx), nil)
		sure(sure(app.legacy.SubscribeSync("later.>")).NextMsg(generous))
		bucket := sure(app.js.KeyValue(ctx, "secrets"))
		sure(bucket.PutString(ctx, "b", "text"))
		sure(app.SubscribeSync(">")) // the server now filters all deliveries to this client
		equal(t, "a watched value", string((<-sure(bucket.Watch(ctx, "b")).Updates()).Value()), "text")
		app.hadNoRefusal(t)
	}
	equal(t, "deleting a stream", admin.js.DeleteStream(ctx, "LATER"), nil)

	sure(s.connect("sys").Request("$SYS.REQ.SERVER.PING", nil, generous))
}

// Permissions see neither payloads nor the messages that JetStream sends, so the node itself must refuse these.
func testAimedRequests(t *testing.T, s *secureSite) {
	ctx, admin, reader := t.Context(), s.connect("admin"), s.connect("reader")
	const purge = "$JS.API.STREAM.PURGE.PAYMENTS"
	aimed := jetstream.ConsumerConfig{Name: "aimed", DeliverSubject: purge}
	_, err := admin.js.CreatePushConsumer(ctx, "ORDERS", aimed)
	refusal, ok := errors.AsType[*jetstream.APIError](err)
	if !ok || refusal.ErrorCode != 10112 {
		t.Errorf("a consumer that delivers to the API: %v", err)
	}
	_, err = reader.js.CreatePushConsumer(ctx, "ORDERS", aimed)
	isForbidden(t, "a reader's consumer that delivers to the API", err)
	sensor := s.connect("sensor")
	if sensor.refusal(purge, sensor.PublishRequest("orders.new", purge, nil)) == nil {
		t.Error("a publish may ask for its ack on a subject of the API")
	}

	for _, subject := range []string{"CREATE.ORDERS", "CREATE.ORDERS.mine", "CREATE.ORDERS.mine.orders.a", "DURABLE.CREATE.ORDERS.mine", "CREATE.ORDERS.*"} {
		for _, payload := range []string{
			`{"stream_name": "PAYMENTS", "config": {"durable_name": "mine", "filter_subject": "orders.a"}}`,
			`{"stream_name": "ORDERS", "config": {"durable_name": "audit", "ack_policy": "explicit", "filter_subject": "orders.a"}}`,
			`{"stream_name": "ORDERS", "config": {"name": "audit", "ack_policy": "explicit", "filter_subject": "orders.a"}}`,
			`{"stream_name": "ORDERS", "config": {"name": "audit", "durable_name": "mine", "ack_policy": "explicit", "filter_subject": "orders.a"}}`,
		} {
			response := string(sure(reader.Request("$JS.API.CONSUMER."+subject, []byte(payload), generous)).Data)
			if strings.Contains(response, `"name":"audit"`) || strings.Contains(response, `"stream_name":"PAYMENTS"`) {
				t.Errorf("%s with %s reaches another consumer: %s", subject, payload, response)
			}
		}
	}
	equal(t, "the filter of another user's consumer", sure(admin.legacy.ConsumerInfo("ORDERS", "audit")).Config.FilterSubject, "")

	responses := sure(admin.SubscribeSync("payments.aimed"))
	before := admin.store("payments.new", "")
	for _, request := range []struct{ user, subject string }{
		{"reader", "$JS.API.STREAM.INFO.ORDERS"}, {"reader", "$JS.API.DIRECT.GET.ORDERS.orders.new"}, {"worker", "$JS.API.CONSUMER.MSG.NEXT.ORDERS.spare"},
	} {
		c := s.connect(request.user)
		c.PublishRequest(request.subject, "payments.aimed", nil)
		sure(c.js.Stream(ctx, "ORDERS"))
	}
	sensor.PublishRequest("orders.new", "payments.aimed", nil)
	sensor.store("orders.new", "") // its ack follows the aimed one
	admin.hadNoRefusal(t)
	if response, err := responses.NextMsg(0); err == nil {
		t.Errorf("a response was sent to a subject that its user may not publish to: %q", response.Data)
	}
	equal(t, "the next sequence of the stream at which responses were aimed", admin.store("payments.new", ""), before+1)
}
