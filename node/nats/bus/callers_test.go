package bus

import (
	"errors"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"holdfast/node/serving/rights"
)

// A member of a site accepts clients before it knows the queue group in which another member takes acks.
func TestARestrictedCommandReachesNoGroupWithoutItsCaller(t *testing.T) {
	t.Parallel()
	const ack, group = "$JS.ACK.ORDERS.worker.1.1.1.1.1", GroupPrefix + "acks"
	events, handler := inbox()
	link := listen(t, handler, func(o *Options) { o.Local = &Local{Group: GroupPrefix + "own", Routes: true, Outside: true} })
	options := serverOptions()
	options.LeafNode.Remotes, options.Users = link.Remotes(), []*server.User{{Username: "reader"}, {Username: "admin"}}
	n := &node{t: t, server: run(t, options, link), link: link, events: events}
	link.NameCallers(n.server, map[string]string{"reader": "reader"}, nil)
	reader, admin := n.client(nats.UserInfo("reader", "")), n.client(nats.UserInfo("admin", ""))
	send := func(from *nats.Conn, text string) {
		t.Helper()
		if err := errors.Join(from.Publish(ack, []byte(text)), from.Flush()); err != nil {
			t.Fatal(err)
		}
	}
	callerOf := func(e event) string {
		if caller := rights.Table(nil).Caller([]byte(e.header)); caller != nil {
			return caller.Name
		}
		return ""
	}

	entry, err := admin.QueueSubscribeSync("$JS.ACK.>", group)
	if err := errors.Join(err, admin.Flush()); err != nil {
		t.Fatal(err)
	}
	send(reader, "restricted")
	send(admin, "marker")
	if m, err := entry.NextMsg(patience); err != nil || string(m.Data) != "marker" {
		t.Errorf("the unknown group got %+v, %v; want only the marker", m, err)
	}
	if err := errors.Join(entry.Unsubscribe(), admin.Flush()); err != nil {
		t.Fatal(err)
	}

	link.SubscribeLocal("$JS.ACK.ORDERS.worker.>", group)
	n.settle()
	send(reader, "restricted")
	send(admin, "free")
	got := n.settle()
	if len(got) != 2 || callerOf(got[0]) != "reader" || callerOf(got[1]) != "" {
		t.Errorf("the link got %+v; want each ack once, and only the first with a caller", got)
	}
}

func TestAClientCannotNameTheCaller(t *testing.T) {
	t.Parallel()
	const field, purge = "Holdfast-Caller", "$JS.API.STREAM.PURGE.ORDERS"
	events, handler := inbox()
	link := listen(t, handler, func(o *Options) { o.Local = &Local{Group: GroupPrefix + "own", Routes: true} })
	options := serverOptions()
	options.LeafNode.Remotes, options.Users = link.Remotes(), []*server.User{{Username: "reader"}, {Username: "admin"}}
	n := &node{t: t, server: run(t, options, link), link: link, events: events}
	link.NameCallers(n.server, map[string]string{"reader": "reader"}, nil)
	link.SubscribeLocal("$JS.API.>", apiGroup)
	link.SubscribeLocal("orders", "")
	link.Subscribe("$JS.FC.>", "")
	n.settle()

	for _, c := range []struct{ user, subject, other, want string }{
		{"admin", purge, "", ""},
		{"admin", purge, "Kept", "NATS/1.0\r\nKept: 1\r\n\r\n"},
		{"admin", "$JS.FC.ORDERS.worker.1", "", ""},
		{"reader", purge, "", "NATS/1.0\r\nHoldfast-Caller: reader\r\n\r\n"},
		{"admin", "orders", "Holdfast-Ack", "NATS/1.0\r\nHoldfast-Ack: unchecked\r\n\r\n"},
		{"admin", "orders", "", "NATS/1.0\r\nHoldfast-Caller: one\r\nHoldfast-Caller: two\r\n\r\n"},
	} {
		header := nats.Header{field: {"one", "two"}}
		if c.other != "" {
			header.Set(c.other, "1")
		}
		client := n.client(nats.UserInfo(c.user, ""))
		if err := errors.Join(client.PublishMsg(&nats.Msg{Subject: c.subject, Header: header}), client.Flush()); err != nil {
			t.Fatal(err)
		}
		if got := n.settle(); len(got) != 1 || got[0].header != c.want {
			t.Errorf("%+v: the link got %+v", c, got)
		}
	}
}
