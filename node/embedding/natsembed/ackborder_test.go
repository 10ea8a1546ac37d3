package natsembed

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"

	"holdfast/node/serving/rights"
	"holdfast/test/servers"
	"holdfast/test/servers/natsserver"
)

func TestNoSubscriberDrawsAUsersAckOutOfTheCluster(t *testing.T) {
	t.Parallel()
	const users = "authorization { users: [{user: worker, password: p}, {user: admin, password: p}] }\n"
	const ack, flow = "$JS.ACK.S.C.1.1.1.1.0", "$JS.FC.S.cursor.word"
	ports := []string{servers.Address(t), servers.Address(t)}
	s := startSite(t, users+leafPort(ports[0]), users+leafPort(ports[1]))
	first, names := s.servers[0], map[string]string{"worker": "worker"}
	link := first.links.list[0]
	link.NameCallers(first.nats, names, nil)
	link.inspector.follow(first.nats, link.Link, restricted{rights.Table{"worker": {Name: "worker"}}, callerNames{byUser: names}})
	s.subscribe(global, "$JS.ACK.S.C.>", "")
	worker, admin := s.connect(first.nats, nats.UserInfo("worker", "p")), s.connect(first.nats, nats.UserInfo("admin", "p"))

	var outside []*nats.Subscription
	subscribe := func(nc *nats.Conn, subject, queue string) *nats.Subscription {
		sub, err := nc.QueueSubscribeSync(subject, queue)
		if err != nil {
			t.Fatal(err)
		}
		return sub
	}
	for member, port := range ports {
		inside, leaf := s.connect(s.servers[member].nats, nats.UserInfo("admin", "p")), s.connect(natsserver.Start(t, remote("admin:p@"+port)))
		for _, queue := range []string{"", fmt.Sprint("group", member)} {
			subscribe(inside, ">", queue)
			for _, subject := range []string{">", "$JS.ACK.S.C.>"} {
				if queue != "" {
					queue += "-" + subject[:1]
				}
				outside = append(outside, subscribe(leaf, subject, queue))
			}
		}
	}
	// awaitOutside sends an ack of the administrator until each subscriber has it. None may get another ack before.
	awaitOutside := func(payload string) {
		for _, sub := range outside {
			s.await("an ack of the administrator", func() bool {
				if err := admin.Publish(ack, []byte(payload)); err != nil {
					t.Fatal(err)
				}
				for m, err := sub.NextMsg(0); err == nil; m, err = sub.NextMsg(0) {
					switch {
					case m.Subject != ack:
					case string(m.Data) == payload:
						return true
					case string(m.Data) != "probe":
						t.Fatalf("the user's ack has reached %q in the group %q at a leaf node", sub.Subject, sub.Queue)
					}
				}
				return false
			})
		}
	}
	awaitOutside("probe")
	s.expect(worker, ack, place{0, global, ack})
	awaitOutside("last")

	// An ordered consumer stays at its member when its client moves.
	s.link(1, global).Subscribe(flow, "")
	s.fence()
	s.await("a flow control response at the other member", func() bool {
		if err := worker.Publish(flow, nil); err != nil {
			t.Fatal(err)
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.plainArrivals > 0
	})
}

func TestTheBorderForgetsOnlyConsumersThatHaveFallenSilent(t *testing.T) {
	user := &rights.User{Name: "u", Receives: []string{"to.>"}}
	var b ackBorder
	consumer := func(name any) responseTarget { return targetOf(fmt.Sprintf("$JS.ACK.S.%v.1.1.1.1.0", name)) }
	b.note(foreignDelivery{consumer("silent"), "to.>"})
	for i := range 3 * generationBytes / replyOverheadBytes {
		if i%10_000 == 0 {
			b.note(foreignDelivery{consumer("busy"), "to.>"})
		}
		b.note(foreignDelivery{consumer(i), "to.>"})
	}
	if b.hasDelivered(consumer("silent"), user) || !b.hasDelivered(consumer("busy"), user) {
		t.Error("the border must forget the silent consumer, and keep the busy one")
	}
	if b.hasDelivered(consumer("busy"), &rights.User{Name: "u", Receives: []string{"other"}}) {
		t.Error("a delivery has outlasted the right to its subject")
	}
}
