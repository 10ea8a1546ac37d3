package cli

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/cli/internal/site"
	"holdfast/test/servers"
	"holdfast/test/tier"
	"holdfast/test/wait"
)

// siteShapes differ in how the streams subscribe: plainly, or in queue groups on one or two connections.
func siteShapes(t *testing.T, test func(*testing.T, *secureSite)) {
	for name, shape := range map[string]struct {
		members int
		include string
	}{
		"named node":  {1, "server_name: box\n"},
		"a cluster":   {3, ""},
		"below a hub": {3, fmt.Sprintf("leafnodes { remotes [{url: \"nats://%s\", account: APP}] }\n", servers.Address(t))},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSecureSite(t, shape.members)
			s.append(filepath.Join(s.dir, site.NATSFile), shape.include)
			s.append(s.shared(), receiverDefinitions)
			test(t, s)
		})
	}
}

func (s *secureSite) awaitStatus(t *testing.T, text string) {
	t.Helper()
	wait.For(t, generous, "the status says "+text, func() error {
		if status := string(sure(json.Marshal(s.nodes[0].Status()))); !strings.Contains(status, text) {
			return fmt.Errorf("it is %s", status)
		}
		return nil
	})
}

func TestSchedulesAndDeadLettersWaitWithoutTheirOwner(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	siteShapes(t, func(t *testing.T, s *secureSite) {
		s.addUser("north --subscribe ping --publish orders.north.>,copy.dead --read ORDERS")
		s.start("ORDERS", "COPY")
		ctx, admin, north := t.Context(), s.connect("admin"), s.connect("north")
		group := sure(admin.QueueSubscribeSync("orders.north.timer", "watchers"))
		admin.awaitInterestOf(t, north, "_REPLY.north.ready")
		letters := jetstream.ConsumerConfig{Durable: "own", Metadata: map[string]string{"holdfast.dead_letter": "copy.dead"}}
		sure(north.js.CreateConsumer(ctx, "ORDERS", letters))
		header := nats.Header{"Nats-Schedule": {"@every 1s"}, "Nats-Schedule-Target": {"orders.north.tick"}, "Nats-Schedule-Owner": {"admin"}}
		sure(north.js.PublishMsg(ctx, &nats.Msg{Subject: "orders.north.timer", Header: header}))
		sure(group.NextMsg(generous))
		wait.Until(t, generous, "the schedule fires", func() bool { return admin.count("ORDERS") > 1 })
		equal(t, "the owner of the only copy", sure(admin.legacy.GetMsg("ORDERS", 1)).Header.Get("Nats-Schedule-Owner"), "north")

		s.replace(s.shared(), `name = "north"`, `name = "south"`)
		s.reload()
		s.awaitStatus(t, "because of rights")
		before := admin.count("ORDERS")
		job := sure(sure(admin.js.Consumer(ctx, "ORDERS", "own")).Next(jetstream.FetchMaxWait(generous)))
		equal(t, "giving a message up", job.Term(), nil)
		s.awaitStatus(t, "is not a [[user]]")
		equal(t, "the dead letters without their owner", admin.count("COPY"), 0)
		equal(t, "the messages without the schedule's owner", admin.count("ORDERS"), before)

		s.replace(s.shared(), `name = "south"`, `name = "north"`)
		s.reload()
		wait.Until(t, generous, "both go on", func() bool { return admin.count("ORDERS") > before && admin.count("COPY") == 1 })
	})
}

func TestARouterPassesOnOnlyWhatItHasReceived(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	siteShapes(t, func(t *testing.T, s *secureSite) {
		s.addUser("router --subscribe price.get,price.own --publish price.eu,price.own")
		s.start("COPY")
		urls := s.clientURLs()
		admin, router := s.connectAt(urls[0], "admin"), s.connectAt(urls[len(urls)-1], "router")
		service, requests := sure(admin.SubscribeSync("price.eu")), sure(router.SubscribeSync("price.get"))
		admin.awaitInterestOf(t, router, "_REPLY.router.ready")

		admin.PublishRequest("price.secret", "_INBOX_own.unseen", nil)
		admin.PublishMsg(&nats.Msg{Subject: "price.get", Reply: "_INBOX_own.1", Header: nats.Header{"Nats-Scheduler": {"timers.price"}}})
		request := sure(requests.NextMsg(generous))
		router.PublishMsg(&nats.Msg{Subject: "price.eu", Reply: request.Reply, Header: request.Header})
		passed := sure(service.NextMsg(generous))
		equal(t, "the reply subject", passed.Reply, "_INBOX_own.1")
		equal(t, "the header", passed.Header.Get("Nats-Scheduler"), "timers.price")

		router.PublishRequest("price.eu", request.Reply, nil)
		equal(t, "the reply subject for a second service", sure(service.NextMsg(generous)).Reply, "_INBOX_own.1")
		admin.PublishRequest("price.get", "copy.once", nil)
		router.PublishRequest("price.eu", sure(requests.NextMsg(generous)).Reply, nil)
		equal(t, "a stored reply subject", sure(service.NextMsg(generous)).Reply, "copy.once")

		for _, reply := range []string{"copy.once", "copy.x", "_INBOX_own.2", "_INBOX_own.unseen"} {
			router.PublishRequest("price.own", reply, nil)
			router.PublishRequest("price.eu", reply, nil)
			equal(t, "what is left of "+reply, strings.Trim(sure(service.NextMsg(generous)).Reply, "_"), "")
		}
	})
}

// awaitInterestOf returns when the servers of two clients know each other's earlier subscriptions.
func (c client) awaitInterestOf(t *testing.T, other client, subject string) {
	sure(other.Subscribe(subject, func(m *nats.Msg) { _ = m.Respond(nil) })) // the request shows a failure
	wait.For(t, generous, "the subscriptions are known", func() error {
		_, err := c.Request(subject, nil, generous)
		return err
	})
}

func TestAnImpliedRollupStaysWithinTheTable(t *testing.T) {
	t.Parallel()
	s := newSecureSite(t, 1)
	s.append(s.shared(), receiverDefinitions+"[[stream]]\nname = \"STATE\"\nsubjects = [\"state.*\"]\nallow_rollup_hdrs = true\n")
	s.addUser("north --publish orders.north.>,state.snapshot,$KV.settings.north")
	s.addUser("whole --publish orders.>")
	s.start("ORDERS", "STATE", "KV_settings")
	admin := s.connect("admin")
	for _, subject := range []string{"orders.south.a", "orders.north.a", "state.event", "$KV.settings.south"} {
		admin.store(subject, "old")
	}
	for _, test := range []struct {
		user, subject, rollup, stream string
		isAllowed                     bool
		left                          uint64
	}{
		{"north", "orders.north.a", "all", "ORDERS", false, 2},
		{"north", "orders.north.a", "ALL", "ORDERS", false, 2},
		{"north", "$KV.settings.north", "all", "KV_settings", false, 1},
		{"north", "orders.north.a", "sub", "ORDERS", true, 2},
		{"north", "state.snapshot", "all", "STATE", true, 1},
		{"whole", "orders.north.a", "all", "ORDERS", true, 1},
	} {
		_, err := s.connect(test.user).js.PublishMsg(t.Context(), &nats.Msg{Subject: test.subject, Header: nats.Header{"Nats-Rollup": {test.rollup}}})
		if left := admin.count(test.stream); (err == nil) != test.isAllowed || left != test.left {
			t.Errorf("%+v: error %v, and %d messages are left", test, err, left)
		}
	}
}

func TestExportedDefinitionsLeaveAReaderItsConsumer(t *testing.T) {
	t.Parallel()
	s := newSecureSite(t, 1)
	s.addUser("reader --read ORDERS")
	s.start()
	ctx, admin := t.Context(), s.connect("admin")
	sure(admin.js.CreateStream(ctx, jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders"}}))
	own := sure(s.connect("reader").js.CreateConsumer(ctx, "ORDERS", jetstream.ConsumerConfig{Durable: "own"}))
	pull := func() {
		s.reload()
		admin.store("orders", "order")
		sure(own.Next(jetstream.FetchMaxWait(generous)))
	}
	warns := func() bool {
		_, text := holdfast("check", "-c", s.config(1))
		return strings.Contains(text, `add "ORDERS/own" to the user's consume`)
	}
	_, exported := holdfast("definitions", "-c", s.config(1))
	equal(t, "the export names the consumer", strings.Contains(exported, `# Consumer "own" belongs to user reader`), true)
	s.append(s.shared(), exported)
	equal(t, "a warning about the export", warns(), false)
	pull()

	s.append(s.shared(), "[[stream.consumer]]\nname = \"own\"\n")
	equal(t, "a warning about the definition", warns(), true)
	s.replace(s.shared(), `read = ["ORDERS"]`, `read = ["ORDERS"]`+"\n"+`consume = ["ORDERS/own"]`)
	equal(t, "a warning after its remedy", warns(), false)
	pull()
}

func TestADefinitionFreesARelayOfItsDeletedOwner(t *testing.T) {
	t.Parallel()
	s := newSecureSite(t, 1)
	s.start()
	admin := s.connect("admin")
	for _, name := range []string{"ORDERS", "BOOKS"} {
		sure(admin.legacy.AddStream(&nats.StreamConfig{Name: name}))
	}
	owner := map[string]string{"holdfast.owner": "deleted"}
	sure(admin.legacy.AddConsumer("ORDERS", &nats.ConsumerConfig{Durable: "relay", DeliverSubject: "BOOKS", Metadata: owner}))
	admin.store("ORDERS", "order")
	equal(t, "the messages that wait", sure(admin.legacy.ConsumerInfo("ORDERS", "relay")).NumPending, 1)
	_, exported := holdfast("definitions", "-c", s.config(1))
	equal(t, "the export declares it", strings.Contains(exported, "[[stream.consumer]]"), false)
	equal(t, "the export names it", strings.Contains(exported, `# Consumer "relay" waits`), true)
	s.append(s.shared(), exported+"[[stream.consumer]]\nname = \"relay\"\ndeliver_subject = \"BOOKS\"\nack_policy = \"none\"\n")
	s.reload()
	wait.Until(t, generous, "the declared consumer delivers", func() bool { return admin.count("BOOKS") == 1 })
}

func TestTheHeaderOfAScheduleHidesNoCaller(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	siteShapes(t, func(t *testing.T, s *secureSite) {
		s.addUser("writer --write-buckets *")
		s.start("ORDERS", "KV_settings")
		purge := &nats.Msg{Subject: "$JS.API.STREAM.PURGE.ORDERS", Header: nats.Header{"Nats-Schedule": {distantSchedule}}}
		if response := string(sure(s.connect("writer").RequestMsg(purge, generous)).Data); !strings.Contains(response, "may not purge") {
			t.Errorf("the response is %s", response)
		}

		admin, writer := s.connect("admin"), s.connect("writer")
		admin.store("orders.a", "job")
		worker := sure(admin.js.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{Durable: "worker"}))
		job := sure(worker.Next(jetstream.FetchMaxWait(generous)))
		equal(t, "sending an ack", writer.PublishMsg(&nats.Msg{Subject: job.Reply(), Header: purge.Header}), nil)
		writer.store("$KV.settings.fence", "behind the ack")
		equal(t, "the unacknowledged jobs", sure(worker.Info(t.Context())).NumAckPending, 1)
	})
}
