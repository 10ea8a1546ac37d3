package stan

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/stan.go/pb"

	"holdfast/internal/stan/stanmap"
	"holdfast/internal/stan/stanpb"
	"holdfast/node/serving/frontend"
)

func TestErrorsHaveTheWordsOfTheOriginal(t *testing.T) {
	r := newRig(t, func(s *stanmap.Settings) { s.MaxChannels, s.Limits.MaxSubs = 2, 1 })
	r.connect("c")
	ackInbox := r.subscribe("ch", func(s *pb.SubscriptionRequest) { s.DurableName = "d" })
	expect(t, "publish", r.publish("other", ""), "")
	type request = pb.SubscriptionRequest
	malformed := []byte{0xff}
	for _, c := range []struct {
		subject string
		payload []byte
		want    string
	}{
		{"_STAN.discover.id", nil, "stan: invalid connection request"},
		{"_STAN.discover.id", encode(&pb.ConnectRequest{ClientID: "x", HeartbeatInbox: "$JS.API.STREAM.PURGE.ch"}), "stan: invalid connection request"},
		{"_STAN.discover.id", connectRequest("x", "c"), "stan: invalid connection request"},
		{"_STAN.discover.id", connectRequest("a.b", "x"), "stan: invalid clientID: only alphanumeric and `-` or `_` characters allowed"},
		{"_STAN.discover.id.pings", encode(&pb.Ping{ConnID: make([]byte, maxName+1)}), "client has been replaced or is no longer registered"},
		{"_STAN.discover.id.pings", bytes.Repeat(encode(&pb.Ping{ConnID: []byte("x")}), maxLobbyBytes), "client has been replaced or is no longer registered"},
		{"_STAN.pub.id.x", malformed, "stan: invalid publish request"},
		{"_STAN.pub.id.a.*", publishRequest("a.*", ""), "stan: invalid publish request"},
		{"_STAN.pub.id.x", encode(&pb.PubMsg{ClientID: "c", Subject: "ch"}), "stan: invalid publish request"},
		{"_STAN.pub.id.x", encode(&pb.PubMsg{ClientID: "c", ConnID: []byte("x"), Guid: "g", Subject: "ch"}), "stan: invalid publish request"},
		{"_STAN.pub.id.x", publishRequest("ch", ""), "stan: invalid publish request: its subject must end with the name of its channel"},
		{"_STAN.pub.id.third", publishRequest("third", ""), "too many channels"},
		{"_STAN.pub.id.CH", publishRequest("CH", ""), `rejecting channel "CH" because channel "ch" alreay exists (different cases not allowed)`},
		{"_STAN.sub.id", malformed, "stan: invalid subscription request"},
		{"_STAN.sub.id", nil, "stan: clientID missing"},
		{"_STAN.sub.id", subscription("ch", func(s *request) { s.AckWaitInSecs = 0 }), "stan: invalid ack wait time, should be >= 1s"},
		{"_STAN.sub.id", subscription("ch", func(s *request) { s.MaxInFlight = -1 }), "stan: invalid MaxInflight, should be >= 1"},
		{"_STAN.sub.id", subscription("ch", func(s *request) { s.StartPosition = 5 }), "stan: invalid start position"},
		{"_STAN.sub.id", subscription("a/b", nil), "stan: invalid subject"},
		{"_STAN.sub.id", subscription("ch", func(s *request) { s.ClientID = "x" }), "stan: unknown clientID"},
		{"_STAN.sub.id", subscription("ch", func(s *request) { s.Inbox = "_STAN.close.id" }), "stan: invalid subscription request"},
		{"_STAN.sub.id", subscription("ch", func(s *request) { s.DurableName, s.QGroup = "a:b", "q" }), "stan: durable name of a durable queue subscriber can't contain the character ':'"},
		{"_STAN.sub.id", subscription("ch", func(s *request) { s.DurableName = "d" }), "stan: duplicate durable registration"},
		{"_STAN.sub.id", subscription("ch", nil), "too many subscriptions per channel"},
		{"_STAN.sub.id", subscription("third", nil), "too many channels"},
		{"_STAN.unsub.id", malformed, "stan: invalid unsubscribe request"},
		{"_STAN.unsub.id", encode(&pb.UnsubscribeRequest{ClientID: "c", Subject: "x", Inbox: ackInbox}), "stan: unknown channel"},
		{"_STAN.subclose.id", encode(&pb.UnsubscribeRequest{ClientID: "c", Subject: "other", Inbox: ackInbox}), "stan: invalid subscription"},
		{"_STAN.subclose.id", encode(&pb.UnsubscribeRequest{ClientID: "x", Subject: "ch", Inbox: ackInbox}), "stan: unknown clientID"},
		{"_STAN.close.id", malformed, "stan: invalid close request"},
		{"_STAN.close.id", encode(&pb.CloseRequest{ClientID: "x"}), "stan: unknown clientID"},
	} {
		r.handle(c.subject, "reply", c.payload)
		r.settle()
		want := errorResponse(r.server.subjects.kindOf([]byte(c.subject)), c.payload, c.want)
		if got := r.take("reply"); len(got) != 1 || !bytes.Equal(got[0].Payload, want) {
			t.Errorf("%s %.80q: got %q, want %q", c.subject, c.payload, got, c.want)
		}
	}
}

func TestRequestsKeepTheirOrderWhileChannelsOpen(t *testing.T) {
	r := newRig(t, func(s *stanmap.Settings) { s.MaxChannels = 2 })
	r.connect("c")
	for i, channel := range []string{"a", "b", "refused", "a", "b", "a"} {
		r.handle("_STAN.pub.id."+channel, fmt.Sprint("ack.", channel), publishRequest(channel, fmt.Sprint(i)))
	}
	r.handle("_STAN.close.id", "closed", encode(&pb.CloseRequest{ClientID: "c"}))
	r.order = nil
	r.settle()
	expect(t, "responses", strings.Join(r.order, " "), "ack.refused ack.a ack.b ack.a ack.b ack.a closed")
	r.connect("c")
	r.subscribe("a", nil)
	expect(t, "messages", r.delivered(), "035")
}

func TestADeliveryFollowsItsSubscriptionAndPrecedesItsPubAck(t *testing.T) {
	r := newRig(t, nil)
	r.connect("c")
	r.subscribe("ch", nil)
	r.order = nil
	r.handle("_STAN.sub.id", "subscribed", subscription("ch", func(s *pb.SubscriptionRequest) { s.Inbox = "new" }))
	r.handle("_STAN.pub.id.ch", "ack", publishRequest("ch", "1"))
	r.settle()
	expect(t, "order", strings.Join(r.order, " "), "in subscribed ack new")
}

func TestAcksComeBeforeAClose(t *testing.T) {
	r := newRig(t, nil)
	durable := func(s *pb.SubscriptionRequest) { s.DurableName = "d" }
	r.connect("c")
	ackInbox := r.subscribe("ch", durable)
	r.publish("ch", "1")
	r.publish("ch", "2")
	r.handle(ackInbox, "", encode(&pb.Ack{Subject: "ch", Sequence: 1}))
	r.request("_STAN.close.id", encode(&pb.CloseRequest{ClientID: "c"}), &pb.CloseResponse{})
	r.connect("c")
	r.subscribe("ch", durable)
	expect(t, "messages", r.delivered(), "122'")
}

func TestTheHolderOfAClientIDKeepsItWhileItAnswers(t *testing.T) {
	r := newRig(t, nil)
	r.connect("c")
	var response pb.ConnectResponse
	r.handle("_STAN.discover.id", "second", connectRequest("c", "second"))
	r.handle(string(r.take("hb.c")[0].Reply), "", nil)
	r.response("second", &response)
	expect(t, "while it answers", response.Error, "stan: clientID already registered")

	r.handle("_STAN.discover.id", "third", connectRequest("c", "third"))
	r.pass(400 * time.Millisecond)
	expect(t, "responses before the timeout", len(r.sent["third"]), 0)
	r.pass(200 * time.Millisecond)
	response = pb.ConnectResponse{}
	r.response("third", &response)
	expect(t, "when it is silent", response.Error, "")
	expect(t, "a publish of the replaced client", r.publish("ch", ""), "stan: invalid publish request")
}

func TestAnAbsentClientGetsNoRedeliveriesAndIsClosedInTheEnd(t *testing.T) {
	r := newRig(t, func(s *stanmap.Settings) {
		s.HeartbeatInterval, s.HeartbeatTimeout, s.HeartbeatFailCount = 400*time.Millisecond, 100*time.Millisecond, 3
	})
	r.connect("c")
	r.subscribe("ch", func(s *pb.SubscriptionRequest) { s.AckWaitInSecs = 1 })
	r.publish("ch", "1")
	r.pass(1700 * time.Millisecond)
	expect(t, "while absent", r.delivered(), "1")
	r.handle(string(r.take("hb.c")[0].Reply), "", nil)
	r.settle()
	expect(t, "when back", r.delivered(), "1'")
	r.pass(1800 * time.Millisecond)
	expect(t, "clients after three misses", r.server.registry.ClientCount(), 1)
	r.pass(500 * time.Millisecond)
	expect(t, "clients after four", r.server.registry.ClientCount(), 0)
}

func TestLostDeliveriesDoNotWaitForTheAckWait(t *testing.T) {
	r := newRig(t, nil)
	r.connect("c")
	r.subscribe("ch", nil)
	r.gone["hb.c"] = true
	r.publish("ch", "1")
	r.pass(100 * time.Millisecond)
	r.gone["hb.c"] = false
	r.pass(100 * time.Millisecond)
	expect(t, "after a reconnect", r.delivered(), "11'")
	r.lead(r.server.Settings)
	expect(t, "after a change of leader", r.delivered(), "1'")
	r.pass(30*time.Second + 100*time.Millisecond)
	expect(t, "after the ack wait", r.delivered(), "1'")
}

func TestDeliveriesPauseWhileTheServerIsBehind(t *testing.T) {
	r := newRig(t, nil)
	r.connect("c")
	r.subscribe("ch", nil)
	r.pending = maxOutbound + 1
	r.publish("ch", "1")
	expect(t, "while it is behind", r.delivered(), "")
	r.pending = 0
	r.settle()
	expect(t, "afterwards", r.delivered(), "1")
}

func TestAcksShareACommitUntilTheClientRunsLow(t *testing.T) {
	for window, want := range map[int32]uint64{1: 1, 100: 1, 1024: 768} {
		r := newRig(t, nil)
		r.connect("c")
		for range window + 1 {
			r.handle("_STAN.pub.id.ch", "", publishRequest("ch", ""))
		}
		ackInbox := r.subscribe("ch", func(s *pb.SubscriptionRequest) { s.MaxInFlight = window })
		ack := pb.Ack{Subject: "ch"}
		for before := len(r.entries); len(r.entries) == before && ack.Sequence < uint64(window); r.server.Flush() {
			ack.Sequence++
			r.handle(ackInbox, "", encode(&ack))
		}
		expect(t, fmt.Sprint("acks before a commit, with a window of ", window), ack.Sequence, want)
	}
}

func TestAPublishThatMeetsTheExpiryOfItsChannelBeginsANewOne(t *testing.T) {
	r := newRig(t, func(s *stanmap.Settings) { s.Limits.MaxInactivity = time.Second })
	r.connect("c")
	r.publish("ch", "old")
	r.now += int64(time.Hour) // the cluster was down
	r.lead(r.server.Settings)
	r.pass(900 * time.Millisecond)
	old := r.machine.Stream("ch")
	expect(t, "the channel exists after a restart", old != nil, true)
	r.now += int64(time.Second)
	r.server.Tick(r.now)
	expect(t, "publish", r.publish("ch", "new"), "")
	r.subscribe("ch", nil)
	expect(t, "messages", r.delivered(), "new")
	expect(t, "the stream is a new one", r.machine.Stream("ch") != old && r.machine.Stream("ch").LastSeq() == 1, true)
}

func TestAFullClusterRefusesPublishesAndStillDelivers(t *testing.T) {
	r := newRig(t, nil)
	r.connect("c")
	r.publish("ch", "1")
	r.server.Queue.Admit(0)
	expect(t, "with full disks", r.publish("ch", "2"), errNoDisk)
	r.server.Queue.Admit(math.MaxInt64)
	r.server.Queue.AdmitMemory(frontend.MemoryBudget{Limit: r.machine.Memory(), Reserve: 1 << 20})
	expect(t, "with full memory", r.publish("ch", "2"), errNoMemory)
	r.connect("reader")
	r.subscribe("ch", func(s *pb.SubscriptionRequest) { s.ClientID = "reader" })
	expect(t, "messages", r.delivered(), "1")
}

func TestImportedDurablesAreListedAndResume(t *testing.T) {
	r := newRig(t, nil)
	r.connect("c")
	for _, data := range []string{"1", "2", "3"} {
		r.publish("ch", data)
	}
	for _, c := range [][2]string{
		{`{"channel":"empty"}`, `{}`},
		{`{"channel":"empty","list":true}`, `{}`},
		{`{"channel":"ch","durable_name":"d","queue_group":"q","last_sent":2,"pending":[1],"ack_wait":5}`, `{}`},
		{`{"channel":"ch","durable_name":"d","client_id":"c","last_sent":4}`, `{"error":"` + errBadPosition + `"}`},
		{`{"channel":"ch","list":true}`, `{"durables":[{"durable_name":"d","queue_group":"q","last_sent":2,"pending_count":1,"ack_wait":5}]}`},
	} {
		r.handle(stanmap.ImportSubject("id"), "reply", []byte(c[0]))
		r.settle()
		expect(t, c[0], string(r.take("reply")[0].Payload), c[1])
	}
	r.subscribe("ch", func(s *pb.SubscriptionRequest) { s.DurableName, s.QGroup = "d", "q" })
	expect(t, "messages", r.delivered(), "1'3")
}

// round returns a function that publishes, delivers and acknowledges count messages.
func round(t testing.TB, count int) func() {
	r := newRig(t, nil)
	r.connect("c")
	ack := &frontend.Message{Subject: []byte(r.subscribe("ch", nil)), Payload: make([]byte, 32)}
	publish := &frontend.Message{Subject: []byte("_STAN.pub.id.ch"), Reply: []byte("_STAN.acks.x"), Payload: publishRequest("ch", strings.Repeat("x", 128))}
	r.sent = nil
	encoded := pb.Ack{Subject: "ch"}
	return func() {
		for range count {
			r.server.Handle(publish)
		}
		r.settle()
		for range count {
			encoded.Sequence++
			ack.Payload = ack.Payload[:encoded.Size()]
			_, _ = encoded.MarshalTo(ack.Payload)
			r.server.Handle(ack)
		}
		r.settle()
		if group := r.server.registry.Channel([]byte("ch")).Groups[0]; group.Pending() != 0 || group.LastSent != encoded.Sequence {
			t.Fatalf("%d of %d messages are delivered, and %d are pending", group.LastSent, encoded.Sequence, group.Pending())
		}
	}
}

func TestMessagesAllocateNothing(t *testing.T) {
	if allocations := testing.AllocsPerRun(20, round(t, 1000)); allocations > 30 { // for the entries and a block of the index
		t.Errorf("1000 publishes, deliveries and acks allocate %v times", allocations)
	}
}

func BenchmarkPublishDeliverAndAck(b *testing.B) {
	thousand := round(b, 1000)
	for range b.N / 1000 {
		thousand()
	}
}

// FuzzRequests sends any bytes to every subject, twice. A well-behaved client must be unaffected.
func FuzzRequests(f *testing.F) {
	durable, _ := json.Marshal(stanmap.Import{Channel: "ch", Durable: stanmap.Durable{ClientID: "c", DurableName: "e", LastSent: 1, Pending: []uint64{1}}})
	for _, seed := range [][]byte{
		nil, connectRequest("x", "y"), publishRequest("new", "data"), subscription("ch", nil), durable, encode(&pb.Ack{Subject: "ch", Sequence: 1}),
		encode(&pb.UnsubscribeRequest{ClientID: "c", Subject: "ch", Inbox: "in"}), encode(&pb.CloseRequest{ClientID: "c"}),
		{0x7a, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f}, {0x7b, 0x7a, 0xf0, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f},
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, payload []byte) {
		r := newRig(t, nil)
		r.connect("c")
		r.publish("ch", "1")
		s := &r.server.subjects
		for _, subject := range []string{
			s.discover, s.ping, s.publish + "x", s.subscribe, r.subscribe("ch", nil), s.imports, s.closeSubscription, s.unsubscribe, s.close, s.heartbeat + string(payload),
		} {
			r.handle(subject, "any", payload)
			r.handle(subject, "", payload)
			r.settle()
		}
		r.pass(600 * time.Millisecond)
		r.take("reply")
		r.take("in")
		r.connect("well-behaved-client")
		r.subscribe("ch", func(s *pb.SubscriptionRequest) { s.ClientID = "well-behaved-client" })
		expect(t, "the first message is delivered", strings.HasPrefix(r.delivered(), "1"), true)
	})
}

// FuzzDecoders compares the decoders of this package with those of stanpb.
func FuzzDecoders(f *testing.F) {
	f.Add(encode(&pb.PubMsg{ClientID: "c", Guid: "g", Subject: "s", Reply: "r", Data: []byte("d"), ConnID: []byte("n")}))
	f.Add(encode(&pb.PubMsg{Guid: "g", Sha256: []byte("sum")}))
	f.Add(encode(&pb.Ack{Subject: "s", Sequence: 1 << 40}))
	f.Fuzz(func(t *testing.T, payload []byte) {
		var m stanpb.PubMsg
		err := stanpb.Unmarshal(payload, &m)
		p, ok := decodePublish(payload)
		expect(t, "publish", fmt.Sprintf("%v %q", ok, [][]byte{p.clientID, p.guid, p.channel, p.reply, p.data, p.connID}),
			fmt.Sprintf("%v %q", err == nil, []string{m.ClientID, m.Guid, m.Subject, m.Reply, string(m.Data), string(m.ConnID)}))
		var ack stanpb.Ack
		err = stanpb.Unmarshal(payload, &ack)
		seq, ok := decodeAck(payload)
		expect(t, "ack", fmt.Sprint(ok, seq), fmt.Sprint(err == nil, ack.Sequence))
		if len(payload) > 0 {
			expect(t, "PubAck", string(appendPubAck(nil, payload)), string(encode(&pb.PubAck{Guid: string(payload)})))
		}
	})
}
