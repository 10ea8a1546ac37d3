package differential

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"holdfast/test/tier"
	"holdfast/test/wait"
)

// streamImports has every form of a stream import. The account ONE has only these. MANY also has
// imports that overlap, and AUDIT imports everything, which makes Holdfast subscribe in another way.
const streamImports = `
      {stream: {account: APP, subject: "same.>"}}
      {stream: {account: APP, subject: "prefixed.*"}, prefix: app}
      {stream: {account: APP, subject: "literal"}, to: "renamed"}
      {stream: {account: APP, subject: "turn.*.*"}, to: "turned.$2.$1"}
      {stream: {account: APP, subject: "call.*.*"}, to: "called.{{wildcard(2)}}.{{wildcard(1)}}"}
      {stream: {account: APP, subject: "tail.>"}, to: "other.tail.>"}
      {stream: {account: APP, subject: "mapped.to"}}
      {stream: {account: APP, subject: "push.>"}}
      {stream: {account: APP, subject: "$JS.EVENT.ADVISORY.STREAM.DELETED.WATCHED"}, prefix: app}
      {stream: {account: PRIVATE, subject: "same.>"}}
      {stream: {account: PRIVATE, subject: "tenant.NAME.>"}}`

var importAccounts = `
accounts {
  APP {
    jetstream: enabled, users [{user: u, password: p}]
    exports [{stream: ">"}, {service: "ask.>"}, {service: "$JS.API.>", response: stream}, {service: "$JS.ACK.>"}, {service: "$JS.FC.>"}]
    imports [{stream: {account: PRIVATE, subject: "secret"}, to: "same.secret"}]
    mappings {"mapped.from": "mapped.to"}
  }
  PRIVATE {
    users [{user: PRIVATE, password: p}]
    exports [{stream: "same.>", accounts: [ONE, MANY]}, {stream: "tenant.*.>", account_token_position: 2}, {stream: secret, accounts: [APP]}]
  }
  ONE {
    jetstream: enabled, users [{user: ONE, password: p}]
    exports [{service: "app.API.>", response: stream}, {service: "request.>"}]
    imports [` + strings.ReplaceAll(streamImports, "NAME", "ONE") + `
      {service: {account: APP, subject: "ask.same"}}
      {service: {account: APP, subject: "ask.*.*"}, to: "request.$2.$1"}
      {service: {account: APP, subject: "ask.shared"}, to: "sharing", share: true}
      {service: {account: APP, subject: "$JS.API.>"}, to: "app.API.>"}
      {service: {account: APP, subject: "$JS.ACK.>"}}
      {service: {account: APP, subject: "$JS.FC.>"}}
    ]
  }
  MANY {
    jetstream: enabled, users [{user: MANY, password: p}]
    imports [` + strings.ReplaceAll(streamImports, "NAME", "MANY") + `
      {stream: {account: APP, subject: "orders.>"}, prefix: all}
      {stream: {account: APP, subject: "orders.paid"}, prefix: paid}
      {stream: {account: APP, subject: "orders.*"}, prefix: both.first}
      {stream: {account: APP, subject: "*.paid"}, prefix: both.second}
    ]
  }
  AUDIT {
    jetstream: enabled, users [{user: AUDIT, password: p}]
    imports [{stream: {account: APP, subject: ">"}}]
  }
  FAR {
    users [{user: FAR, password: p}]
    imports [{service: {account: ONE, subject: "app.API.>"}}, {service: {account: ONE, subject: "request.>"}}]
  }
}`

// TestImports plays each script to one server and to three. The clients of a script are at different
// servers, so that in a cluster at least one of them is not at the leader.
func TestImports(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for _, size := range []int{1, nodes} {
		t.Run(fmt.Sprint(size, " servers"), func(t *testing.T) {
			t.Parallel()
			ts := startTenants(t, size, importAccounts)
			for name, script := range map[string]func(*visit){
				"every form of stream import":     everyStreamImport,
				"overlapping imports":             overlappingImports,
				"commands stay in their account":  commandsStayHome,
				"every form of service import":    everyServiceImport,
				"consuming through an import":     consumingThroughAnImport,
				"pushing through an export":       pushingThroughAnExport,
				"mirroring another account":       mirroringAnotherAccount,
				"advisories of another account":   importedAdvisories,
				"republishing to another account": republishingThroughAnExport,
			} {
				t.Run(name, func(t *testing.T) { ts.compare(t, script) })
			}
			// A cluster of nats-server does not follow interest across an import and a route, so one server is the reference.
			t.Run("a puller leaves", func(t *testing.T) { ts.withOneReference(t, importAccounts).compare(t, aPullerLeaves) })
		})
	}
}

func everyStreamImport(v *visit) {
	app, private := v.client("u", 0), v.client("PRIVATE", 1)
	importers := []*session{v.client("ONE", 1), v.client("MANY", 2)}
	app.store("OWN", []string{"same.>"})
	for _, importer := range importers {
		importer.store("IN", []string{"same.>", "app.prefixed.*", "renamed", "turned.>", "called.b.*", "other.>", "mapped.*", "tenant.>"})
	}
	for _, subject := range []string{"same.a", "prefixed.a", "prefixed.a.b", "literal", "turn.a.b", "call.a.b", "call.b.a", "tail.a.b", "mapped.from"} {
		app.send(subject, "text")
	}
	for _, subject := range []string{"secret", "same.private", "tenant.ONE.a", "tenant.MANY.a"} { // imports are not transitive
		private.send(subject, "text", "Name: value")
	}
	for _, importer := range importers {
		importer.holds("IN", 9)
		importer.ask("same.own", "text")
		importer.holds("IN", 10)
		importer.api("STREAM.MSG.GET.IN", object{"last_by_subj": "same.private"}) // the order of the publishers is open
		importer.told[len(importer.told)-1].Fields[".message.seq"] = ""
	}
	app.holds("OWN", 2)
}

func overlappingImports(v *visit) {
	app, many := v.client("u", 1), v.client("MANY", 2)
	many.store("ALL", []string{"all.orders.>"})
	many.store("PAID", []string{"paid.orders.paid"})
	many.store("BOTH", []string{"both.>"})
	for range 100 {
		app.send("orders.paid", "text")
	}
	app.send("orders.open", "text")
	many.holds("ALL", 101)
	many.holds("PAID", 100)
	many.holds("BOTH", 201)
}

// commandsStayHome gives two accounts a stream of the same name. AUDIT imports everything that the
// clients of APP send. Acks are left out, because nats-server applies them in both accounts.
func commandsStayHome(v *visit) {
	app, audit := v.client("u", 1), v.client("AUDIT", 2)
	audit.store("TWIN", []string{"twin"})
	app.store("TWIN", []string{"twin"})
	app.mustAsk("CONSUMER.CREATE.TWIN.C", object{"stream_name": "TWIN", "config": v.consumer()})
	for range 20 {
		app.send("twin", "text")
	}
	app.holds("TWIN", 20)
	app.fetch("$JS.API", "TWIN", 20)
	for range 20 {
		app.mustAsk("STREAM.PURGE.TWIN", nil)
	}
	app.mustAsk("STREAM.DELETE.TWIN", nil)
	audit.holds("TWIN", 20)
}

// fetch pulls from the consumer C of a stream, through the API with that prefix.
func (s *session) fetch(api, stream string, count int) []*nats.Msg {
	e := s.listen(nats.NewInbox())
	if err := s.nc.PublishRequest(api+".CONSUMER.MSG.NEXT."+stream+".C", e.sub.Subject, s.encode(object{"batch": count})); err != nil {
		s.fail("pull: %v", err)
	}
	got := e.get(count)
	if len(got) != count {
		s.fail("pulled %d of %d messages from %s", len(got), count, stream)
	}
	return got
}

func everyServiceImport(v *visit) {
	app, one, far := v.client("u", 0), v.client("ONE", 1), v.client("FAR", 2)
	app.store("ASKED", []string{"ask.>"}, object{"allow_direct": true})
	for _, subject := range []string{"ask.same", "request.a.b", "sharing"} {
		one.ask(subject, "text", "Name: value")
	}
	far.ask("request.c.d", "text")
	app.holds("ASKED", 4)
	for _, client := range []*session{one, far} {
		client.ask("app.API.STREAM.MSG.GET.ASKED", object{"seq": 3})
		client.ask("app.API.DIRECT.GET.ASKED", object{"seq": 2})
		client.ask("app.API.STREAM.INFO.MISSING", nil)
	}
	one.api("STREAM.INFO.ASKED", nil) // its own API does not know the stream
}

func consumingThroughAnImport(v *visit) {
	app, one := v.client("u", 1), v.client("ONE", 2)
	app.store("PULLED", []string{"pulled"})
	app.mustAsk("CONSUMER.CREATE.PULLED.C", object{"stream_name": "PULLED", "config": v.consumer()})
	for range 3 {
		app.ask("pulled", "text")
	}
	for _, m := range one.fetch("app.API", "PULLED", 3) {
		one.note("confirmed ack", one.request(m.Reply, []byte("+ACK"), nil).err)
	}
	app.note("acknowledged", wait.Reached(untilLimit, func() bool { return app.mustAsk("CONSUMER.INFO.PULLED.C", nil).text("ack_floor.stream_seq") == "3" }))
}

// aPullerLeaves has clients of other accounts disconnect while their pull requests wait. Every
// message has one delivery, which must be left for the next client.
func aPullerLeaves(v *visit) {
	app := v.client("u", 0)
	app.store("ONCE", []string{"once"})
	app.mustAsk("CONSUMER.CREATE.ONCE.C", object{"stream_name": "ONCE", "config": v.consumer(object{"max_deliver": 1})})
	waiting := func(want string) {
		if !wait.Reached(untilLimit, func() bool { return app.mustAsk("CONSUMER.INFO.ONCE.C", nil).text("num_waiting") == want }) {
			app.fail("the number of waiting requests does not become %s", want)
		}
	}
	for index, user := range []string{"ONE", "ONE", "ONE", "FAR", "FAR"} {
		puller := v.client(user, index)
		inbox := puller.listen(nats.NewInbox()).sub.Subject
		if err := puller.nc.PublishRequest("app.API.CONSUMER.MSG.NEXT.ONCE.C", inbox, v.encode(object{"batch": 5, "expires": 60 * second})); err != nil {
			v.fail("pull: %v", err)
		}
		waiting("1")
		puller.nc.Close()
		waiting("0")
		app.ask("once", "text")
		app.fetch("$JS.API", "ONCE", 1)
	}
}

func pushingThroughAnExport(v *visit) {
	app, one, many := v.client("u", 0), v.client("ONE", 1), v.client("MANY", 2)
	app.store("PUSHED", []string{"pushed.*"})
	for _, subject := range []string{"pushed.a", "pushed.b", "pushed.b"} {
		app.ask(subject, "text")
	}
	push := func(name string) {
		config := v.consumer(object{"durable_name": name, "deliver_subject": "push." + name, "ack_policy": "none"})
		app.mustAsk("CONSUMER.CREATE.PUSHED."+name, object{"stream_name": "PUSHED", "config": config})
	}
	listener := one.listen("push.client")
	push("client")
	listener.get(3)
	one.store("FIRST", []string{"push.early"}) // the stream is there before the consumer
	push("early")
	one.holds("FIRST", 3)
	push("late")
	many.store("SECOND", []string{"push.late"})
	many.holds("SECOND", 3)
	app.ask("pushed.c", "text")
	one.holds("FIRST", 4)
	many.holds("SECOND", 4)
}

func mirroringAnotherAccount(v *visit) {
	app, one := v.client("u", 1), v.client("ONE", 2)
	app.store("ORIGIN", []string{"origin"})
	app.ask("origin", "text")
	one.store("COPY", nil, object{"mirror": object{"name": "ORIGIN", "external": object{"api": "app.API", "deliver": "push.mirror"}}})
	one.holds("COPY", 1)
	app.ask("origin", "text")
	one.holds("COPY", 2)
}

func importedAdvisories(v *visit) {
	app := v.client("u", 0)
	importers := []*session{v.client("ONE", 1), v.client("MANY", 2)}
	for _, importer := range importers {
		importer.store("EVENTS", []string{"app.$JS.EVENT.>"})
	}
	app.store("WATCHED", []string{"watched"})
	app.mustAsk("STREAM.DELETE.WATCHED", nil)
	for _, importer := range importers {
		importer.holds("EVENTS", 1)
	}
}

func republishingThroughAnExport(v *visit) {
	app, one, audit := v.client("u", 0), v.client("ONE", 1), v.client("AUDIT", 2)
	one.store("AGAIN", []string{"same.again"})
	audit.store("AGAIN", []string{"same.again"})
	app.store("FIRST", []string{"first"}, object{"republish": object{"src": "first", "dest": "same.again"}})
	app.ask("first", "text")
	one.holds("AGAIN", 1)
	audit.holds("AGAIN", 1)
}
