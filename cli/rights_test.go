package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/nkeys"

	"holdfast/cli/internal/site"
	"holdfast/test/servers"
	"holdfast/test/tier"
	"holdfast/test/wait"
)

const rightsDefinitions = `
[[stream]]
name = "ORDERS"
subjects = ["orders.>"]
allow_direct = true
[[stream.consumer]]
name = "worker"

[[stream]]
name = "JOBS"
subjects = ["jobs.>"]
retention = "workqueue"

[[stream]]
name = "COPY"
subjects = ["copy.orders"]

[[bucket]]
name = "settings"
[[object_store]]
name = "firmware"
`

func isForbidden(t *testing.T, what string, err error) {
	t.Helper()
	refusal, ok := errors.AsType[*jetstream.APIError](err)
	if !ok || refusal.Code != 403 || !strings.Contains(refusal.Description, "may not") {
		t.Errorf("%s: got %v, want error 403", what, err)
	}
}

// ask sends a request to the API, and returns the error in its response.
func (c client) ask(request, payload string) error {
	var response struct{ Error *jetstream.APIError }
	err := json.Unmarshal(sure(c.Request("$JS.API."+request, []byte(payload), generous)).Data, &response)
	if response.Error != nil {
		return response.Error
	}
	return err
}

func (c client) count(stream string) uint64 { return sure(c.legacy.StreamInfo(stream)).State.Msgs }

// The subtests have the rules that subject permissions cannot express.
func TestRights(t *testing.T) {
	t.Parallel()
	s := newSecureSite(t, 1)
	s.append(s.shared(), rightsDefinitions)
	writeFile(t, s.config(1), "findings_after = \"1s\"\n"+string(sure(os.ReadFile(s.config(1)))))
	key := sure(nkeys.CreateUser())
	for _, user := range []string{
		"viewer --read JOBS,ORDERS", "other --read ORDERS", "panel --read-buckets *", "leaver --read-buckets settings --consume ORDERS/worker",
		"copier --read ORDERS --publish copy.>",
		"python --read ORDERS", "keyed --read ORDERS --nkey " + sure(key.PublicKey()),
	} {
		s.addUser(user)
	}
	s.start("ORDERS/worker", "JOBS", "COPY", "KV_settings", "OBJ_firmware")
	s.connect("admin").store("orders.new", "first")

	t.Run("a reader leaves a work queue alone", func(t *testing.T) { testReaderOfWorkQueue(t, s) })
	t.Run("a reader has only its own consumers", func(t *testing.T) { testOwnConsumers(t, s) })
	t.Run("every bucket is not every stream", func(t *testing.T) { testEveryBucket(t, s) })
	t.Run("a reload ends deliveries", func(t *testing.T) { testRevocation(t, s) })
	t.Run("a reload ends deliveries into a stream", func(t *testing.T) { testRevokedDestination(t, s) })
	t.Run("the default inbox", func(t *testing.T) { testDefaultInbox(t, s) })
	t.Run("a user with an nkey cannot pose as another", func(t *testing.T) {
		login := func(o *nats.Options) error {
			o.Nkey, o.SignatureCB, o.InboxPrefix = sure(key.PublicKey()), key.Sign, "_REPLY.keyed"
			return nil
		}
		c := s.connect("admin", login)
		equal(t, "creating a consumer", c.ask("CONSUMER.CREATE.ORDERS.signed", `{"stream_name": "ORDERS"}`), nil)
		equal(t, "its owner", sure(c.legacy.ConsumerInfo("ORDERS", "signed")).Config.Metadata["holdfast.owner"], "keyed")
	})
}

// With a hub and a port for leaf nodes, all other messages enter the cluster at one member. That member cannot see who has
// sent them.
func TestRightsHoldAtEveryMember(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	s := newSecureSite(t, 3)
	s.append(s.shared(), rightsDefinitions)
	s.append(filepath.Join(s.dir, site.NATSFile), fmt.Sprintf("leafnodes { listen: \"127.0.0.1:-1\", remotes: [{url: \"nats://%s\"}] }\n", sure(servers.FreeAddress())))
	s.addUser("viewer --read JOBS,ORDERS")
	s.addUser("other --read ORDERS")
	s.start("ORDERS/worker", "JOBS")
	s.connect("admin").store("orders.new", "first")
	for i, url := range s.clientURLs() {
		ctx, viewer, other := t.Context(), s.connectAt(url, "viewer"), s.connectAt(url, "other")
		isForbidden(t, "a consumer on a work queue at "+url, viewer.ask("CONSUMER.CREATE.JOBS.look", `{"stream_name": "JOBS"}`))
		mine := sure(viewer.js.CreateConsumer(ctx, "ORDERS", jetstream.ConsumerConfig{Durable: fmt.Sprint("mine", i)}))
		message := sure(mine.Next(jetstream.FetchMaxWait(generous)))
		other.Publish(message.Reply(), nil)
		equal(t, "unacknowledged after the ack of another reader at "+url, sure(other.legacy.ConsumerInfo("ORDERS", fmt.Sprint("mine", i))).NumAckPending, 1)
		equal(t, "an ack at "+url, message.DoubleAck(ctx), nil)

		ordered := sure(viewer.js.OrderedConsumer(ctx, "ORDERS", jetstream.OrderedConsumerConfig{})).CachedInfo().Name
		isForbidden(t, "deleting the ordered consumer of another reader at "+url, other.js.DeleteConsumer(ctx, "ORDERS", ordered))
		equal(t, "deleting its own at "+url, viewer.js.DeleteConsumer(ctx, "ORDERS", ordered), nil)
	}
}

func testReaderOfWorkQueue(t *testing.T, s *secureSite) {
	admin, viewer := s.connect("admin"), s.connect("viewer")
	for range 10 {
		admin.store("jobs.a", "job")
	}
	sure(viewer.SubscribeSync("_REPLY.viewer.x"))
	for _, config := range []string{`"ack_policy": "none", "sourcing": true, "deliver_subject": "_REPLY.viewer.x"`, `"ack_policy": "explicit"`} {
		isForbidden(t, config, viewer.ask("CONSUMER.CREATE.JOBS.look", `{"stream_name": "JOBS", "config": {"name": "look", `+config+`}}`))
	}
	equal(t, "a job that it gets by sequence", string(sure(viewer.legacy.GetMsg("JOBS", 1)).Data), "job")
	equal(t, "the jobs", admin.count("JOBS"), 10)
}

func testOwnConsumers(t *testing.T, s *secureSite) {
	ctx, admin, viewer, other := t.Context(), s.connect("admin"), s.connect("viewer"), s.connect("other")
	// The ordered consumer of nats.py has no name.
	equal(t, "a consumer without a name", viewer.ask("CONSUMER.CREATE.ORDERS", `{"stream_name": "ORDERS", "config": {"ack_policy": "none"}}`), nil)
	isForbidden(t, "a declared name in the payload", viewer.ask("CONSUMER.CREATE.ORDERS", `{"stream_name": "ORDERS", "config": {"name": "worker"}}`))

	mine := sure(viewer.js.CreateOrUpdateConsumer(ctx, "ORDERS", jetstream.ConsumerConfig{Durable: "mine"}))
	message := sure(mine.Next(jetstream.FetchMaxWait(generous)))
	other.Publish(message.Reply(), nil)
	sure(other.js.Stream(ctx, "ORDERS"))
	equal(t, "unacknowledged after the ack of another reader", sure(mine.Info(ctx)).NumAckPending, 1)
	equal(t, "an ack", message.DoubleAck(ctx), nil)
	equal(t, "unacknowledged after the owner's ack", sure(mine.Info(ctx)).NumAckPending, 0)

	sure(admin.js.CreateConsumer(ctx, "ORDERS", jetstream.ConsumerConfig{Durable: "undeclared"}))
	ordered := sure(viewer.js.OrderedConsumer(ctx, "ORDERS", jetstream.OrderedConsumerConfig{})).CachedInfo().Name
	for _, name := range []string{"mine", "undeclared", ordered} {
		isForbidden(t, "deleting "+name, other.js.DeleteConsumer(ctx, "ORDERS", name))
		isForbidden(t, "changing "+name, other.ask("CONSUMER.CREATE.ORDERS."+name, `{"stream_name": "ORDERS", "config": {"metadata": {"holdfast.owner": "other"}}}`))
		equal(t, "the status of a pull from "+name, sure(other.Request("$JS.API.CONSUMER.MSG.NEXT.ORDERS."+name, nil, generous)).Header.Get("Status"), "403")
	}
	equal(t, "deleting its own", errors.Join(viewer.js.DeleteConsumer(ctx, "ORDERS", "mine"), viewer.js.DeleteConsumer(ctx, "ORDERS", ordered)), nil)

	given := jetstream.ConsumerConfig{Durable: "undeclared", Metadata: map[string]string{"holdfast.owner": "other"}}
	sure(admin.js.UpdateConsumer(ctx, "ORDERS", given))
	sure(sure(other.js.Consumer(ctx, "ORDERS", "undeclared")).Next(jetstream.FetchMaxWait(generous)))

	for _, config := range []jetstream.ConsumerConfig{{DeliverSubject: "jobs.a"}, {Metadata: map[string]string{"holdfast.dead_letter": "jobs.a"}}} {
		_, err := viewer.legacy.AddConsumer("ORDERS", &nats.ConsumerConfig{AckPolicy: nats.AckExplicitPolicy, DeliverSubject: config.DeliverSubject, Metadata: config.Metadata})
		if err == nil || !strings.Contains(err.Error(), `"jobs.a"`) {
			t.Errorf("a reader's consumer that writes to another stream: %v", err)
		}
	}
}

func testEveryBucket(t *testing.T, s *secureSite) {
	ctx, admin, panel, app := t.Context(), s.connect("admin"), s.connect("panel"), s.connect("app")
	bucket := sure(app.js.KeyValue(ctx, "settings"))
	sure(bucket.PutString(ctx, "mode", "on"))
	sure(bucket.PutString(ctx, "old", "on"))
	equal(t, "compacting a bucket", errors.Join(bucket.Delete(ctx, "old"), bucket.PurgeDeletes(ctx, jetstream.DeleteMarkersOlderThan(-1))), nil)
	equal(t, "the values that are left", admin.count("KV_settings"), 1)
	sure(sure(app.js.ObjectStore(ctx, "firmware")).PutString(ctx, "image", "first"))
	app.hadNoRefusal(t)

	equal(t, "a value", string(sure(sure(panel.js.KeyValue(ctx, "settings")).Get(ctx, "mode")).Value()), "on")
	equal(t, "an object", sure(sure(panel.js.ObjectStore(ctx, "firmware")).GetString(ctx, "image")), "first")
	for request, payload := range map[string]string{
		"STREAM.MSG.GET.ORDERS": `{"seq": 1}`, "STREAM.INFO.ORDERS": "", "CONSUMER.CREATE.ORDERS": `{"stream_name": "ORDERS"}`, "CONSUMER.DELETE.ORDERS.any": "",
	} {
		isForbidden(t, request, panel.ask(request, payload))
	}
	equal(t, "the status of a direct get", sure(panel.Request("$JS.API.DIRECT.GET.ORDERS.orders.new", nil, generous)).Header.Get("Status"), "403")

	isForbidden(t, "purging a stream", app.ask("STREAM.PURGE.ORDERS", ""))
	traced := nats.Header{"Nats-Trace-Dest": {"$JS.API.STREAM.PURGE.ORDERS"}, "Accept-Encoding": {"snappy"}}
	traces := sure(admin.SubscribeSync("$JS.API.STREAM.PURGE.ORDERS"))
	admin.hadNoRefusal(t)
	app.PublishMsg(&nats.Msg{Subject: "nowhere", Header: traced})
	sure(traces.NextMsg(generous))
	equal(t, "the messages after a trace was aimed at their purge", admin.count("ORDERS"), 1)
}

func testRevocation(t *testing.T, s *secureSite) {
	ctx, admin, leaver := t.Context(), s.connect("admin"), s.connect("leaver")
	worker := sure(admin.js.Consumer(ctx, "ORDERS", "worker"))
	equal(t, "an ack", sure(worker.Next(jetstream.FetchMaxWait(generous))).DoubleAck(ctx), nil)
	inbox := sure(leaver.SubscribeSync("_REPLY.leaver.all"))
	for name, config := range map[string]string{
		"watcher": `"ack_policy": "none", "mem_storage": true, "num_replicas": 1, "flow_control": true, "idle_heartbeat": 3600000000000`,
		"durable": `"durable_name": "durable", "ack_policy": "explicit"`,
	} {
		config = fmt.Sprintf(`{"stream_name": "KV_settings", "config": {"deliver_policy": "new", "deliver_subject": "_REPLY.leaver.all", %s}}`, config)
		equal(t, "creating the "+name, leaver.ask("CONSUMER.CREATE.KV_settings."+name, config), nil)
	}
	leaver.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.ORDERS.worker", "_REPLY.leaver.all", []byte("100"))
	write := func(text string) {
		admin.store("$KV.settings.mode", text)
		admin.store("orders.new", text)
	}
	write("before")
	for range 3 {
		equal(t, "a delivery", string(sure(inbox.NextMsg(generous)).Data), "before")
	}

	s.replace(s.shared(), `consume = ["ORDERS/worker"]`+"\n"+`read_buckets = ["settings"]`, `read = ["JOBS"]`)
	s.reload()
	equal(t, "the status that ends the pull request", sure(inbox.NextMsg(generous)).Header.Get("Status"), "403")
	watcher := sure(sure(admin.js.KeyValue(ctx, "settings")).Watch(ctx, "mode", jetstream.UpdatesOnly()))
	write("after")
	<-watcher.Updates()
	sure(worker.Next(jetstream.FetchMaxWait(generous)))
	admin.Publish("_REPLY.leaver.all", []byte("marker"))
	equal(t, "the next message", string(sure(inbox.NextMsg(generous)).Data), "marker")
	equal(t, "the backlog of the durable, which keeps its place", sure(admin.legacy.ConsumerInfo("KV_settings", "durable")).NumPending, 1)
}

func testRevokedDestination(t *testing.T, s *secureSite) {
	admin, copier := s.connect("admin"), s.connect("copier")
	config := `{"stream_name": "ORDERS", "config": {"durable_name": "copier", "deliver_subject": "copy.orders", "deliver_policy": "last"}}`
	equal(t, "creating the consumer", copier.ask("CONSUMER.CREATE.ORDERS.copier", config), nil)
	wait.Until(t, generous, "the first copy", func() bool { return admin.count("COPY") == 1 })

	s.replace(s.shared(), `publish = ["copy.>"]`, "")
	s.reload()
	admin.store("orders.new", "after")
	equal(t, "the messages that it has not delivered", sure(admin.legacy.ConsumerInfo("ORDERS", "copier")).NumPending, 1)
	equal(t, "the next sequence of the other stream", admin.store("copy.orders", "marker"), 2)
	equal(t, "deleting the consumer", copier.ask("CONSUMER.DELETE.ORDERS.copier", ""), nil)
}

func testDefaultInbox(t *testing.T, s *secureSite) {
	withoutPrefix := func(o *nats.Options) error { o.InboxPrefix = ""; return nil }
	if _, err := s.connect("python", withoutPrefix).Request("$JS.API.INFO", nil, time.Millisecond); err == nil {
		t.Error("a user without shared_inbox got a response below _INBOX")
	}
	finds := func(wanted bool) func() error {
		return func() error {
			_, status := holdfast("status", "-c", s.config(1))
			if strings.Contains(status, "their requests time out; their users are python") != wanted {
				return errors.New(status)
			}
			return nil
		}
	}
	wait.For(t, generous, "the finding", finds(true))
	if log := s.logs[0].String(); !strings.Contains(log, "inbox_prefix=_REPLY.python") {
		t.Errorf("the log does not name the remedy:\n%s", log)
	}

	sure(s.connect("python", nats.CustomInboxPrefix("_REPLY.python")).Request("$JS.API.INFO", nil, generous))

	s.replace(s.shared(), `name = "python"`, `name = "python"`+"\nshared_inbox = true")
	s.reload()
	python := s.connect("python", withoutPrefix)
	equal(t, "an ordered consumer", string(sure(sure(python.legacy.SubscribeSync("orders.>", nats.OrderedConsumer())).NextMsg(generous)).Data), "first")
	python.mayNotSubscribe(t, "_REPLY.admin.>")
	python.mayNotPublish(t, "_INBOX.forged")
	wait.For(t, generous, "the end of the finding", finds(false))
}
