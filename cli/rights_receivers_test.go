package cli

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/cli/internal/site"
	"holdfast/test/servers/mqttclient"
	"holdfast/test/tier"
	"holdfast/test/wait"
)

const receiverDefinitions = `
[[stream]]
name = "ORDERS"
subjects = ["orders.>"]
allow_msg_schedules = true
[[stream]]
name = "COPY"
subjects = ["copy.*"]
[[bucket]]
name = "settings"
`

// The node has a server_name, so its streams receive in a queue group.
func TestRightsFollowTheReceiver(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	s := newSecureSite(t, 1)
	p := s.withMQTT()
	s.append(filepath.Join(s.dir, site.NATSFile), "server_name: box\n")
	s.append(s.shared(), receiverDefinitions)
	writeFile(t, s.config(1), "findings_after = \"1s\"\n"+string(sure(os.ReadFile(s.config(1)))))
	for _, user := range []string{
		"north --publish orders.north.>,ask --subscribe copy.*,mine.*", "sampler --publish orders.north.> --read ORDERS", "maker --publish deliver.> --consume ORDERS/* --read ORDERS",
		"billing --subscribe deliver.billing --consume ORDERS/*", "leaver --publish copy.leaver --read ORDERS", "risen --publish copy.risen --read ORDERS",
		"replayer --publish copy.replayer --read HISTORY", "device --subscribe alarms.>", "steady --subscribe alarms.fire",
	} {
		s.addUser(user)
	}
	s.start("ORDERS", "COPY", "KV_settings")
	t.Run("a response is stored only where its requester may publish", func(t *testing.T) { testReplySubjects(t, s) })
	t.Run("a schedule stays within the table", func(t *testing.T) { testSchedules(t, s) })
	t.Run("a user cannot join the group of the streams", func(t *testing.T) { testStreamGroup(t, s) })
	t.Run("consume lists no subjects", func(t *testing.T) {
		billing := s.connect("billing")
		isForbidden(t, "listing the subjects", billing.ask("STREAM.INFO.ORDERS", `{"subjects_filter": ">"}`))
		equal(t, "describing the stream", billing.ask("STREAM.INFO.ORDERS", ""), nil)
		equal(t, "listing the subjects with read", s.connect("sampler").ask("STREAM.INFO.ORDERS", `{"subjects_filter": ">"}`), nil)
	})
	t.Run("the owner is not compared, updated or exported", func(t *testing.T) { testOwnerBesideConfig(t, s) })
	t.Run("deliveries follow the receiver", func(t *testing.T) { testReceivers(t, s) })
	t.Run("a delivery is stored under no other subject of its stream", func(t *testing.T) { testRelayedSubjects(t, s) })
	t.Run("the manual ends a schedule without an owner", func(t *testing.T) { testEndingSchedules(t, s) })
	t.Run("a reload ends an MQTT subscription", func(t *testing.T) { testNarrowedDevice(t, p) })
}

func testReplySubjects(t *testing.T, s *secureSite) {
	admin, north := s.connect("admin"), s.connect("north")
	sure(admin.Subscribe("ask", func(m *nats.Msg) { _ = m.Respond([]byte("response")) })) // the last request shows a failure
	admin.hadNoRefusal(t)
	for _, subject := range []string{"$SYS.REQ.USER.INFO", "ask"} {
		for _, reply := range []string{"$KV.settings.mode", "copy.x"} {
			north.PublishRequest(subject, reply, nil)
		}
		for _, reply := range []string{"_REPLY.north.x", "mine.x"} {
			inbox := sure(north.SubscribeSync(reply))
			north.PublishRequest(subject, reply, nil)
			sure(inbox.NextMsg(generous))
		}
	}
	equal(t, "the messages that responses have caused", admin.count("KV_settings")+admin.count("COPY"), 0)
	north.PublishRequest("ask", "orders.north.response", nil)
	wait.Until(t, generous, "a response to a subject of its publish is stored", func() bool { return admin.count("ORDERS") == 1 })
}

func testSchedules(t *testing.T, s *secureSite) {
	admin := s.connect("admin")
	admin.store("orders.south.secret", "secret")
	schedule := func(user string, fields ...string) error {
		m := &nats.Msg{Subject: "orders.north.schedule", Header: nats.Header{"Nats-Schedule": {"@at 2001-01-01T00:00:00Z"}}}
		for _, field := range fields {
			name, value, _ := strings.Cut(field, ": ")
			m.Header.Add(name, value)
		}
		_, err := s.connect(user).js.PublishMsg(t.Context(), m)
		return err
	}
	const own, source = "Nats-Schedule-Target: orders.north.copy", "Nats-Schedule-Source: orders.south.secret"
	for _, fields := range [][]string{
		{"Nats-Schedule-Target: orders.south.x"}, {own, source}, {own, "Nats-Schedule-Next: purge", "Nats-Scheduler: orders.south.schedule"},
	} {
		if err := schedule("north", fields...); err == nil || !strings.Contains(err.Error(), "invalid") {
			t.Errorf("a schedule with %q: %v", fields, err)
		}
	}
	equal(t, "a schedule whose source the user reads", schedule("sampler", own, source), nil)
	wait.For(t, generous, "it fires", func() error {
		_, err := admin.legacy.GetLastMsg("ORDERS", "orders.north.copy")
		return err
	})
	equal(t, "a schedule within its subjects", schedule("north", "Nats-Schedule-Target: orders.north.x", "Nats-Schedule-Source: orders.north.copy"), nil)
}

// The name of the group follows from the status, which needs no login.
func testStreamGroup(t *testing.T, s *secureSite) {
	account := sha256.Sum256([]byte("APP"))
	founding := regexp.MustCompile(`"1/([0-9a-f]{16})"`).FindSubmatch(sure(json.Marshal(s.nodes[0].Status())))[1]
	sum := sha256.Sum256(fmt.Appendf(nil, "%s holdfast-holdfast-%x", founding, account[:8]))
	for round, old := range []client{s.connect("north"), s.connect("north")} {
		for _, north := range []client{old, s.connect("north")} {
			_, err := north.QueueSubscribeSync("copy.*", fmt.Sprintf("holdfast-%x", sum[:8]))
			if north.refusal("copy.*", err) == nil {
				t.Errorf("after %d reloads, a user may join the group", round)
			}
		}
		s.addUser(fmt.Sprint("extra", round, " --publish nothing"))
		s.reload()
	}
	other := s.connect("north")
	sure(other.QueueSubscribeSync("copy.*", "workers"))
	other.hadNoRefusal(t)
}

func testOwnerBesideConfig(t *testing.T, s *secureSite) {
	ctx, admin, app := t.Context(), s.connect("admin"), s.connect("app")
	for _, config := range []jetstream.ConsumerConfig{
		{Durable: "shared"}, {Name: "ordered", AckPolicy: jetstream.AckNonePolicy, MemoryStorage: true, Replicas: 1, InactiveThreshold: time.Hour},
	} {
		sure(app.js.CreateConsumer(ctx, "ORDERS", config))
		equal(t, "the owner after the same call of another user", sure(admin.js.CreateConsumer(ctx, "ORDERS", config)).CachedInfo().Config.Metadata["holdfast.owner"], "app")
		config.Description = "changed"
		equal(t, "the owner after an update", sure(admin.js.UpdateConsumer(ctx, "ORDERS", config)).CachedInfo().Config.Metadata["holdfast.owner"], "app")
	}
	if _, text := holdfast("definitions", "-c", s.config(1)); !strings.Contains(text, `"shared"`) || strings.Contains(text, "holdfast.owner") {
		t.Errorf("the exported definitions:\n%s", text)
	}
	cleared := jetstream.ConsumerConfig{Durable: "shared", Metadata: map[string]string{"holdfast.owner": ""}}
	equal(t, "the owner after it was cleared", sure(admin.js.UpdateConsumer(ctx, "ORDERS", cleared)).CachedInfo().Config.Metadata["holdfast.owner"], "")
}

func testReceivers(t *testing.T, s *secureSite) {
	admin, billing := s.connect("admin"), s.connect("billing")
	inbox := sure(billing.SubscribeSync("deliver.billing"))
	billing.hadNoRefusal(t)
	for user, to := range map[string]string{"maker": "deliver.billing", "leaver": "copy.leaver", "risen": "copy.risen"} {
		config := &nats.ConsumerConfig{Durable: user, DeliverSubject: to, FilterSubject: "orders.late"}
		sure(s.connect(user).legacy.AddConsumer("ORDERS", config))
	}
	sure(admin.SubscribeSync("copy.leaver")) // a stream with a wildcard does not make a consumer deliver
	sure(admin.SubscribeSync("copy.risen"))
	admin.hadNoRefusal(t)

	s.replace(s.shared(), `publish = ["deliver.>"]`+"\n"+`consume = ["ORDERS/*"]`+"\n"+`read = ["ORDERS"]`, `publish = ["nothing"]`)
	s.replace(s.shared(), `name = "leaver"`, `name = "another"`)
	s.replace(s.shared(), `publish = ["copy.risen"]`+"\n"+`read = ["ORDERS"]`, "admin = true")
	s.reload()
	admin.store("orders.late", "late")
	equal(t, "a delivery after its creator was narrowed", string(sure(inbox.NextMsg(generous)).Data), "late")
	wait.Until(t, generous, "the consumer of a new administrator copies", func() bool { return admin.count("COPY") > 0 })
	stopped := sure(admin.legacy.ConsumerInfo("ORDERS", "leaver"))
	equal(t, "the messages that a deleted user's consumer has not copied", stopped.NumPending, 1)
	wait.For(t, generous, "the status says why it has stopped", func() error {
		found := s.nodes[0].Status().Findings
		for _, f := range found {
			if strings.HasSuffix(f.Cause, `delivers nothing, because its owner "leaver" is not a [[user]]`) && strings.Contains(f.Remedy, "holdfast.owner") {
				return nil
			}
		}
		return fmt.Errorf("the findings are %+v", found)
	})

	stopped.Config.Metadata["holdfast.owner"] = "admin"
	request := sure(json.Marshal(map[string]any{"stream_name": "ORDERS", "config": stopped.Config}))
	equal(t, "taking the consumer over", admin.ask("CONSUMER.CREATE.ORDERS.leaver", string(request)), nil)
	wait.Until(t, generous, "it copies again", func() bool { return admin.count("COPY") == 2 })
}

// testRelayedSubjects has a user deliver a mirror's messages back into their stream.
func testRelayedSubjects(t *testing.T, s *secureSite) {
	admin := s.connect("admin")
	sure(admin.legacy.AddStream(&nats.StreamConfig{Name: "HISTORY", Mirror: &nats.StreamSource{Name: "COPY", FilterSubject: "copy.other"}}))
	admin.store("copy.other", "old")
	before := admin.count("COPY")
	sure(admin.SubscribeSync("copy.replayer"))
	admin.hadNoRefusal(t)
	sure(s.connect("replayer").legacy.AddConsumer("HISTORY", &nats.ConsumerConfig{Durable: "replayer", DeliverSubject: "copy.replayer"}))
	wait.For(t, generous, "the status says that the message waits", func() error {
		found := s.nodes[0].Status().Findings
		for _, f := range found {
			if f.Stream == "HISTORY" && strings.Contains(f.Cause, `stored on "copy.other"`) && strings.Contains(f.Remedy, "to the user's publish") {
				return nil
			}
		}
		return fmt.Errorf("the findings are %+v", found)
	})
	equal(t, "the messages of the stream", admin.count("COPY"), before)
	s.replace(s.shared(), `publish = ["copy.replayer"]`, `publish = ["copy.replayer", "copy.other"]`)
	s.reload()
	wait.Until(t, generous, "the remedy lets it arrive", func() bool { return admin.count("COPY") > before })
	equal(t, "ending the loop through the mirror", admin.legacy.DeleteStream("HISTORY"), nil)
}

// testEndingSchedules sends what the two commands in users.md send.
func testEndingSchedules(t *testing.T, s *secureSite) {
	ctx, admin := t.Context(), s.connect("admin")
	header := nats.Header{"Nats-Schedule": {"@every 1s"}, "Nats-Schedule-Target": {"orders.north.tick"}}
	sure(admin.js.PublishMsg(ctx, &nats.Msg{Subject: "orders.north.timer", Header: header}))
	before := admin.count("ORDERS")
	wait.Until(t, generous, "the schedule fires", func() bool { return admin.count("ORDERS") > before })

	listing := sure(admin.legacy.SubscribeSync("orders.north.>", nats.BindStream("ORDERS"), nats.DeliverLastPerSubject(), nats.HeadersOnly(), nats.AckNone()))
	var ended []string
	for more := true; more; {
		m := sure(listing.NextMsg(generous))
		position := sure(m.Metadata())
		if m.Header.Get("Nats-Schedule") != "" {
			equal(t, "deleting the schedule", admin.legacy.DeleteMsg("ORDERS", position.Sequence.Stream), nil)
			ended = append(ended, m.Subject)
		}
		more = position.NumPending > 0
	}
	equal(t, "the listed schedules", strings.Join(ended, " "), "orders.north.timer")

	// Schedules fire in order, so the deleted one would come before this one.
	before = admin.count("ORDERS")
	header = nats.Header{"Nats-Schedule": {"@at " + time.Now().Add(3*time.Second).UTC().Format(time.RFC3339)}, "Nats-Schedule-Target": {"orders.marked"}}
	sure(admin.js.PublishMsg(ctx, &nats.Msg{Subject: "orders.marker", Header: header}))
	wait.For(t, generous, "a later schedule fires", func() error {
		_, err := admin.legacy.GetLastMsg("ORDERS", "orders.marked")
		return err
	})
	equal(t, "the messages since the end", admin.count("ORDERS")-before, 1)
}

const divertingAccounts = `APP {
    jetstream: enabled
    mappings { "old.>": "kept.>" }
    exports [{stream: "out.>"}, {stream: "same.*"}, {stream: "turned.*.*"}]
    imports [{service: {account: OTHER, subject: "kept.service"}, to: "service"}]
  }
  OTHER {
    jetstream: enabled
    users [{user: other, password: secret}]
    exports [{service: "kept.service"}]
    imports [
      {stream: {account: APP, subject: "out.>"}, prefix: "from"}
      {stream: {account: APP, subject: "same.*"}}
      {stream: {account: APP, subject: "turned.*.*"}, to: "kept.$2.$1"}
    ]
  }`

func TestAResponseReachesNoStreamThroughMappingsOrImports(t *testing.T) {
	t.Parallel()
	s := newSecureSite(t, 1)
	s.addUser("north --account APP --publish ask --subscribe old.>,out.>,same.*,turned.>,service")
	s.replace(filepath.Join(s.dir, site.NATSFile), "APP { jetstream: enabled }", divertingAccounts)
	s.start()
	admin, north, other := s.connect("admin"), s.connect("north"), s.connect("admin", nats.UserInfo("other", "secret"))
	sure(admin.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "KEPT", Subjects: []string{"kept.>"}}))
	sure(other.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "KEPT", Subjects: []string{"kept.>", "from.out.kept", "same.kept"}}))
	sure(admin.Subscribe("ask", func(m *nats.Msg) { _ = m.Respond([]byte("response")) })) // the last requests show a failure
	admin.hadNoRefusal(t)

	stored := []string{"old.1", "service", "out.kept", "same.kept", "turned.a.b"}
	for _, reply := range stored {
		north.PublishRequest("ask", reply, nil)
	}
	for _, reply := range []string{"out.free", "same.free"} {
		inbox := sure(north.SubscribeSync(reply))
		north.PublishRequest("ask", reply, nil)
		sure(inbox.NextMsg(generous))
	}
	for _, subject := range stored { // these come after the responses, on the same connection
		admin.Publish(subject, []byte("publish"))
	}
	for c, count := range map[*client]uint64{&admin: 1, &other: 4} {
		wait.Until(t, generous, "each subject leads to a stream", func() bool { return c.count("KEPT") >= count })
		for seq := range count {
			m := sure(c.legacy.GetMsg("KEPT", seq+1))
			equal(t, "the message on "+m.Subject, string(m.Data), "publish")
		}
	}
}

func testNarrowedDevice(t *testing.T, p ports) {
	subscribe := func(user string) *mqttclient.Conn {
		c := sure(p.dialMQTT(p.visitor(user, user)))
		equal(t, "subscribing with QoS 1", c.Subscribe(1, "alarms/fire"), nil)
		return c
	}
	narrowed, steady := subscribe("device"), subscribe("steady")
	p.replace(p.shared(), `subscribe = ["alarms.>"]`, `subscribe = ["other"]`)
	p.reload()
	equal(t, "publishing", retain(sure(p.dialMQTT(p.visitor("admin", "admin"))), "alarms/fire"), nil)
	equal(t, "the QoS for a device that has kept its right", sure(steady.Receive()).QoS, 1)
	_, err := narrowed.Receive()
	equal(t, "what a device without the right reads", err, io.EOF)
}
