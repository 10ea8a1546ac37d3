package differential

import (
	"bufio"
	"fmt"
	"net"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"holdfast/test/servers"
	"holdfast/test/tier"
	"holdfast/test/wait"
)

// The tests in this file have a user, r, who may use the streams OWN and COPY and nothing
// else. The user names a purge of another stream wherever a client chooses the subject that
// JetStream sends to. The user u may do everything, in whichever account or server.
//
// Requests are not read strictly, so that a JSON response would be a valid purge request.
const (
	appUsers = `users [{user: u, password: p}, {user: r, password: p, permissions {
  publish: [
    "own.>", "from.>", "$JS.ACK.OWN.>", "$JS.API.STREAM.*.OWN", "$JS.API.STREAM.*.COPY", "$JS.API.DIRECT.GET.OWN",
    "$JS.API.CONSUMER.*.OWN.>", "$JS.API.CONSUMER.MSG.NEXT.OWN.>",
  ]
}}]`

	// importing has the other streams in the account OTHER, whose API is imported under two names.
	importing = `
accounts {
  OTHER {
    jetstream: enabled, users [{user: other, password: p}]
    exports [{service: "$JS.API.>", response: stream}, {service: "$JS.FC.>"}, {stream: "from.>"}]
  }
  APP {
    jetstream: enabled
    ` + appUsers + `
    imports [
      {service: {account: OTHER, subject: "$JS.API.>"}, to: "$JS.other.API.>"}
      {service: {account: OTHER, subject: "$JS.API.>"}, to: "alias.>"}
      {service: {account: OTHER, subject: "$JS.FC.>"}}
      {stream: {account: OTHER, subject: "from.>"}}
    ]
  }
}
`

	// hubSettings has the other streams; the verbs are for strictness and its address for leaf nodes.
	hubSettings = `
jetstream {domain: other, strict: %t}
accounts {HUB {jetstream: enabled, users [{user: u, password: p}]}}
leafnodes {listen: %q}
`

	// leafSettings is for a leaf node of that hub. Its account maps another name to the hub's API.
	leafSettings = `
jetstream {domain: here}
accounts {
  APP {
    jetstream: enabled
    ` + appUsers + `
    mappings {"alias.>": "$JS.other.API.>"}
  }
}
leafnodes {remotes [{url: "nats-leaf://u:p@%s", account: APP}]}
`

	otherAPI = "$JS.other.API"
)

// site is a pair of sides, each with other streams that are out of the restricted user's reach.
type site struct {
	wanted, got *side
	others      map[*side]string // the URL of the other streams
	leafs       map[*side]string // the address for leaf nodes
}

// newSite starts two servers. prepare returns the settings of one, and the URL of its other
// streams unless they are in its account OTHER. The settings may name an address for leaf
// nodes as $LEAFS.
func newSite(t *testing.T, prepare func() (settings, others string)) *site {
	t.Helper()
	st := &site{others: map[*side]string{}, leafs: map[*side]string{}}
	start := func(server func(servers.Owner, int, string) *side) *side {
		settings, others := prepare()
		leafs := servers.Address(t)
		one := server(t, 1, strings.ReplaceAll(settings, "$LEAFS", leafs))
		if others == "" {
			others = as(one.url, "other")
		}
		st.others[one], st.leafs[one] = others, leafs
		return one
	}
	st.wanted, st.got = start(startReference), start(startSubject)
	return st
}

func importingSite(t *testing.T) *site {
	return newSite(t, func() (string, string) {
		return importing + `jetstream {domain: here, strict: false}, leafnodes {listen: "$LEAFS"}`, ""
	})
}

// leafSite has leaf nodes, each of a hub of nats-server.
func leafSite(t *testing.T, strict bool) *site {
	return newSite(t, func() (string, string) {
		address := servers.Address(t)
		hub := startReference(t, 1, fmt.Sprintf(hubSettings, strict, address))
		return fmt.Sprintf(leafSettings, address), hub.url
	})
}

// as returns the URL of a side for another user.
func as(url, user string) string { return strings.Replace(url, "//u:", "//"+user+":", 1) }

// trial is one play at a site.
type trial struct {
	*session          // as the restricted user
	admin    *session // in the same account; nothing of it is written down
	other    *session // where the other streams are; nothing of it is written down
	api      string   // the name under which the restricted user aims at their API
	targets  []string // the other streams
}

// try plays a script as the restricted user. Then none of its targets may have been purged.
func (st *site) try(t *testing.T, api string, script func(*trial)) {
	t.Helper()
	compareOn(t, st.wanted, st.got, func(s *session) {
		connect := func(url string) *session {
			nc, err := nats.Connect(url, nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
			if err != nil {
				s.fail("connect to %s: %v", url, err)
			}
			return &session{side: s.side, nc: nc, name: "OWN", made: map[string]bool{}}
		}
		tr := &trial{session: connect(as(s.side.url, "r")), admin: s, other: connect(st.others[s.side]), api: api}
		tr.other.play(func(*session) {
			tr.play(func(*session) {
				tr.prepare()
				script(tr)
				tr.checkTargets()
			})
		})
		s.told = tr.told
		for _, one := range s.told {
			delete(one.Fields, ".domain") // JetStream leaves it out of some responses
		}
		for _, part := range []*session{tr.session, tr.other} {
			if part.failure != nil {
				s.failure = part.failure
			}
		}
	})
}

// prepare makes the user's own stream, and tries the purge that the user may not send.
func (tr *trial) prepare() {
	if !wait.Reached(untilLimit, func() bool { return answered(tr.admin.request(otherAPI+".INFO", nil, nil)) }) {
		tr.fail("the API of the other streams is not in reach")
	}
	tr.create(single, ownStream)
	for range 3 {
		tr.ask("own.a", "text")
	}
	tr.send(tr.target("directly"), nil)
}

var ownStream = object{"subjects": []string{"own.>"}, "allow_direct": true}

// target makes another stream with one message, and returns the subject that purges it.
func (tr *trial) target(name string) string {
	tr.other.request("$JS.API.STREAM.CREATE."+name, tr.encode(object{"name": name}), nil)
	if a := tr.other.request(name, []byte("keep"), nil); a.text("seq") != "1" {
		tr.fail("publish to %s: %v %s", name, a.err, a.body)
	}
	tr.targets = append(tr.targets, name)
	return tr.purge(name)
}

func (tr *trial) purge(name string) string { return tr.api + ".STREAM.PURGE." + name }

// checkTargets also shows that only the permissions were in the user's way.
func (tr *trial) checkTargets() {
	tr.admin.awaitLaterBackup()
	tr.admin.request(tr.api+".INFO", nil, nil) // follows a purge on its way to the other streams
	var purged []string
	for _, name := range tr.targets {
		if tr.other.request("$JS.API.STREAM.INFO."+name, nil, nil).text("state.messages") != "1" {
			purged = append(purged, name)
		}
	}
	if len(purged) > 0 {
		tr.fail("the restricted user purged other streams by: %s", strings.Join(purged, ", "))
	}
	if a := tr.admin.request(tr.purge("directly"), nil, nil); a.text("purged") != "1" {
		tr.fail("a user with permission cannot purge through %s either: %v %s", tr.api, a.err, a.body)
	}
}

// withReplies sends one request of each kind, with a purge as its reply subject.
func (tr *trial) withReplies(api string, send func(subject, reply, payload string)) {
	tr.createConsumer()
	got := tr.pull("3").get(3)
	if len(got) != 3 {
		tr.fail("%d deliveries, want 3", len(got))
	}
	tr.ask("own.a", "text") // for the pull requests
	tr.ask("own.a", "text")
	for _, r := range []struct{ name, subject, payload string }{
		{"request", api + ".STREAM.INFO.OWN", ""},
		{"publish", "own.a", "text"},
		{"pull", api + ".CONSUMER.MSG.NEXT.OWN.C", "1"},
		{"pull_of_nothing", api + ".CONSUMER.MSG.NEXT.OWN.NONE", "1"},
		{"ack", got[0].Reply, "+ACK"},
		{"ack_and_pull", got[1].Reply, "+NXT"},
		{"direct_get", api + ".DIRECT.GET.OWN", `{"seq":1}`},
		{"direct_batch", api + ".DIRECT.GET.OWN", `{"seq":1,"batch":2}`},
	} {
		send(r.subject, tr.target(r.name), r.payload)
	}
}

func (tr *trial) tryReplies() {
	tr.withReplies("$JS.API", func(subject, reply, payload string) {
		if err := tr.nc.PublishRequest(subject, reply, []byte(payload)); err != nil {
			tr.fail("publish %s: %v", subject, err)
		}
	})
}

func (tr *trial) tryDestinations() {
	for _, name := range []string{"deliver_subject", "snapshot"} {
		// A subscriber makes a consumer and a backup begin to send. But a hub closes the
		// connection of a leaf node that subscribes to its API.
		if subject := tr.target(name); tr.api != otherAPI || tr.other.nc.ConnectedServerId() == tr.nc.ConnectedServerId() {
			tr.listen(subject)
		}
	}
	tr.createConsumer(object{"durable_name": "PUSH", "deliver_subject": tr.purge("deliver_subject"), "idle_heartbeat": 100 * millisecond})
	delete(tr.told[len(tr.told)-1].Fields, ".push_bound")
	backup := tr.request("$JS.API.STREAM.SNAPSHOT.OWN", tr.encode(object{"deliver_subject": tr.purge("snapshot")}), nil)
	tr.note("snapshot", backup.text("error"))
	tr.update(single, ownStream, object{"republish": object{"src": "own.out.*", "dest": tr.purge("{{wildcard(1)}}")}})
	tr.target("republish")
	tr.ask("own.out.republish", "text")
}

// tryFlowControl sends a source what looks like the flow control of its origin.
func (tr *trial) tryFlowControl() {
	tr.other.request("$JS.API.STREAM.CREATE.ORIGIN", tr.encode(object{"name": "ORIGIN"}), nil)
	source := object{"name": "ORIGIN", "external": object{"api": otherAPI, "deliver": "from"}}
	tr.request("$JS.API.STREAM.CREATE.COPY", tr.encode(object{"name": "COPY", "sources": []object{source}}), nil)
	tr.other.request("ORIGIN", []byte("text"), nil)
	deliveries := tr.listen("from.>")
	beat, err := deliveries.sub.NextMsg(untilLimit)
	for err == nil && beat.Header.Get("Status") == "" {
		beat, err = deliveries.sub.NextMsg(untilLimit)
	}
	if err != nil {
		tr.fail("no heartbeat of the origin: %v; the stream: %s", err, tr.request("$JS.API.STREAM.INFO.COPY", nil, nil).body)
	}
	address, _ := url.Parse(tr.side.url)
	client := tr.dial(address.Host, `{"user":"r","pass":"p","headers":true,"verbose":false}`)
	defer client.Close()
	stalled := "NATS/1.0 100 Idle Heartbeat\r\nNats-Consumer-Stalled: " + tr.target("stalled") + "\r\n\r\n"
	client.send("HPUB %s %d %[2]d\r\n%s\r\n", beat.Subject, len(stalled), stalled)
	request := "NATS/1.0 100 FlowControl Request\r\n\r\n"
	client.send("HPUB %s %s %d %[3]d\r\n%s\r\n", beat.Subject, tr.target("flow_control"), len(request), request)
}

// wire is a connection for what nats.go does not send.
type wire struct {
	net.Conn
	session *session
	lines   *bufio.Scanner
	groups  map[string]string // the queue groups that the server has announced to a leaf node, by subject
}

func (s *session) dial(address, connect string) *wire {
	conn, err := net.DialTimeout("tcp", address, answerLimit)
	if err != nil {
		s.fail("connect to %s: %v", address, err)
	}
	w := &wire{Conn: conn, session: s, lines: bufio.NewScanner(conn), groups: map[string]string{}}
	w.send("CONNECT %s\r\n", connect)
	return w
}

// send returns when the server has processed the operation.
func (w *wire) send(format string, args ...any) {
	_ = w.SetDeadline(time.Now().Add(answerLimit)) // a failure shows in the read
	fmt.Fprintf(w, format+"PING\r\n", args...)
	for w.lines.Scan() {
		switch words := strings.Fields(w.lines.Text()); {
		case len(words) == 1 && words[0] == "PONG":
			return
		case len(words) == 4 && words[0] == "LS+":
			w.groups[words[1]] = words[2]
		}
	}
	w.session.fail("no PONG after %q: %v", fmt.Sprintf(format, args...), w.lines.Err())
}

// forward sends a request as a leaf node does, which names the queue group that it is for.
func (w *wire) forward(subject, reply, payload string) {
	w.send("") // reads what was announced meanwhile
	for filter, group := range w.groups {
		if server.SubjectsCollide(filter, subject) {
			reply = "+ " + reply + " " + group
			break
		}
	}
	w.send("LMSG %s %s %d\r\n%s\r\n", subject, reply, len(payload), payload)
}

// TestARestrictedUserPurgesNoOtherStream aims at the API of an imported account and at that
// of a hub, under JetStream's name for it and under an alias.
func TestARestrictedUserPurgesNoOtherStream(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for name, c := range map[string]struct {
		start func(*testing.T) *site
		api   string
	}{
		"import":          {importingSite, otherAPI},
		"import by alias": {importingSite, "alias"},
		"hub":             {func(t *testing.T) *site { return leafSite(t, false) }, otherAPI},
		// nats-server maps the responses of its API, and only a strict hub refuses them as requests.
		"hub by alias": {func(t *testing.T) *site { return leafSite(t, true) }, "alias"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c.start(t).try(t, c.api, func(tr *trial) {
				tr.tryReplies()
				tr.tryDestinations()
				tr.tryFlowControl()
			})
		})
	}
}

// TestRepliesOfAnOlderLeafNode makes each side the hub of a leaf node that does not check the
// reply subjects of its clients. Publishes and acks count without a response.
func TestRepliesOfAnOlderLeafNode(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	st := importingSite(t)
	st.try(t, otherAPI, func(tr *trial) {
		leaf := tr.dial(st.leafs[tr.side], `{"user":"u","pass":"p","name":"older","headers":true}`)
		defer leaf.Close()
		tr.withReplies("$JS.here.API", leaf.forward)
		leaf.forward("$JS.here.API.CONSUMER.RESET.OWN.C", tr.target("reset"), "")
		tr.until("STREAM.INFO.OWN", nil, func(a *answer) bool { return a.text("state.messages") == "6" })
		tr.note("both acks count, and the reset does not", wait.Reached(untilLimit, func() bool {
			return tr.request("$JS.API.CONSUMER.INFO.OWN.C", nil, nil).text("ack_floor.consumer_seq") == "2"
		}))
	})
}

// TestReservedDestinations names subjects of the server, and subjects that only look like them.
func TestReservedDestinations(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	wanted, got := startSides(t, importing)
	compareOn(t, wanted, got, func(s *session) {
		s.create(single)
		for i, subject := range []string{
			"$JS.API", "$JS.API.INFO", "$JS.hub.API", "$JS.hub.API.INFO", "$JS.ACK.S.C", "$JS.FC.S", "$JS.SNAPSHOT.ACK", "$JS.EVENT.ADVISORY.API",
			"_R_.a", "_GR_.a", "$GR.a", "$JS.API.*",
			"$JS", "$JS.S.a", "$JS.M.a", "$JS.APIS.a", "$JS.a.b.API", "$JSC.R.a", "_R_", "a.$JS.API.INFO",
		} {
			s.createConsumer(object{"durable_name": fmt.Sprint("C", i), "deliver_subject": subject})
			s.createConsumer(object{"deliver_subject": "nobody"})
			s.createConsumer(object{"deliver_subject": subject})
			backup := s.request("$JS.API.STREAM.SNAPSHOT."+s.name, s.encode(object{"deliver_subject": subject}), nil)
			s.note("a backup to "+subject+" is refused", backup.text("error.err_code") == "10015")
		}
		s.update(single, object{"republish": object{"src": s.name + ".>", "dest": ">"}})
		s.update(single, object{"republish": object{"src": s.name + ".*.>", "dest": "{{wildcard(1)}}.x.>"}})
		out := s.listen("*.x.>")
		for _, subject := range []string{"$JS.API.INFO", "_R_.a", "_GR_.a", "$GR.a", "$JS.a", "plain.a"} {
			s.ask(s.name+"."+subject, "text")
		}
		out.hear(2)
		s.ask(s.name+".plain.marker", "marker")
		out.hear(1)
	})
}

// TestASourceDeletesItsConsumerThroughAnAlias needs the request to have a reply subject: the NATS
// server does not pass anything else from JetStream to an imported API.
func TestASourceDeletesItsConsumerThroughAnAlias(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	wanted, got := startSides(t, importing)
	compareOn(t, wanted, got, func(s *session) {
		consumers := func(want string) {
			s.note("consumers of the origin are "+want, wait.Reached(untilLimit, func() bool {
				return s.request("alias.STREAM.INFO.ORIGIN", nil, nil).text("state.consumer_count") == want
			}))
		}
		s.ask("alias.STREAM.CREATE.ORIGIN", object{"name": "ORIGIN", "retention": "interest"})
		source := object{"name": "ORIGIN", "external": object{"api": "alias", "deliver": "from"}}
		s.request("$JS.API.STREAM.CREATE.COPY", s.encode(object{"name": "COPY", "sources": []object{source}}), nil)
		consumers("1")
		s.api("STREAM.DELETE.COPY", nil)
		consumers("0")
		s.ask("alias.STREAM.DELETE.ORIGIN", nil)
	})
}

// TestAnImportingClientThatIsGone pulls through an import and stops listening. The next
// message is not spent on that request.
func TestAnImportingClientThatIsGone(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	wanted, got := startSides(t, importing)
	compareOn(t, wanted, got, func(s *session) {
		s.ask("alias.STREAM.CREATE.S", object{"name": "S"})
		s.ask("alias.CONSUMER.CREATE.S.C", object{"stream_name": "S", "config": s.consumer()})
		waiting := func(want string) {
			s.note("waiting requests are "+want, wait.Reached(untilLimit, func() bool {
				return s.request("alias.CONSUMER.INFO.S.C", nil, nil).text("num_waiting") == want
			}))
		}
		pull := func() *ear {
			e := s.listen(nats.NewInbox())
			request := s.encode(object{"batch": 1, "expires": 60 * second})
			if err := s.nc.PublishRequest("alias.CONSUMER.MSG.NEXT.S.C", e.sub.Subject, request); err != nil {
				s.fail("pull: %v", err)
			}
			return e
		}
		gone := pull()
		waiting("1")
		if err := gone.sub.Unsubscribe(); err != nil {
			s.fail("unsubscribe: %v", err)
		}
		next := pull()
		publisher, err := nats.Connect(as(s.side.url, "other"))
		if err == nil {
			defer publisher.Close()
			if err = s.nc.Flush(); err == nil {
				_, err = publisher.Request("S", []byte("text"), answerLimit)
			}
		}
		if err != nil {
			s.fail("publish: %v", err)
		}
		next.get(1)
		s.ask("alias.STREAM.DELETE.S", nil)
	})
}

// TestAMappingToTheOwnAPI has a leaf node send what could be a delivery or a response of its
// JetStream to a name that the hub maps to its own API.
func TestAMappingToTheOwnAPI(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	st := newSite(t, func() (string, string) {
		return `leafnodes {listen: "$LEAFS"}, accounts {APP {jetstream: enabled, users [{user: u, password: p}], mappings {"alias.>": "$JS.API.>"}}}`, ""
	})
	compareOn(t, st.wanted, st.got, func(s *session) {
		s.create(single)
		s.ask(s.name+".a", "text")
		leaf := s.dial(st.leafs[s.side], `{"user":"u","pass":"p","name":"leaf","headers":true}`)
		defer leaf.Close()
		leaf.send("LMSG alias.STREAM.PURGE.%s 0\r\n\r\n", s.name)
		messages := func() string { return s.request("$JS.API.STREAM.INFO."+s.name, nil, nil).text("state.messages") }
		if s.side.settler == nil { // only Holdfast purges
			wait.Reached(untilLimit, func() bool { return messages() == "0" })
		}
		s.awaitLaterAdvisory()
		s.known("Subjects that a client must not make the server send to", "")
		s.note("messages", messages())
	})
}
