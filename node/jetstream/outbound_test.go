package jetstream

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/wire"
)

// leafBus has every subscriber behind one leaf connection.
type leafBus struct{ *fakeBus }

const leafMaxPayload = 100_000

func (b leafBus) LeafPeer(subject string) (string, int, int, bool) {
	return "hub", leafMaxPayload, leafMaxPayload, !b.deaf[subject]
}

func behindLeaf(o *Options) { o.Bus = leafBus{o.Bus.(*fakeBus)} }

// farSource plays a source behind a leaf connection.
type farSource struct {
	*fixture
	deliver, name   string
	announced       time.Duration
	messages, beats int
	gap             bool
	marks           []string
}

func newSite(t *testing.T, sizes ...int) *fixture {
	f := newFixture(t, behindLeaf)
	f.createStream(server.StreamConfig{Name: "S", Subjects: []string{"s"}})
	for _, size := range sizes {
		f.publish("s", strings.Repeat("x", size))
	}
	return f
}

func (f *fixture) farSource(terms wire.LineTerms) *farSource {
	config := server.ConsumerConfig{
		Name: "JS_SRC_x", DeliverSubject: "$JS.S." + f.inbox(), AckPolicy: server.AckNone, MaxDeliver: 1, Heartbeat: time.Second,
		FlowControl: true, Direct: true, Sourcing: true, InactiveThreshold: 10 * time.Second, Metadata: map[string]string{},
	}
	terms.AddTo(config.Metadata)
	info := call[server.JSApiConsumerCreateResponse](f, "CONSUMER.CREATE.S", server.CreateConsumerRequest{Stream: "S", Config: config})
	return (&farSource{fixture: f, deliver: config.DeliverSubject, name: info.Name, announced: info.Config.Heartbeat}).read()
}

func (s *farSource) read() *farSource {
	s.run()
	for _, m := range s.take(s.deliver) {
		switch {
		case m.header == "":
			s.messages++
		case m.reply != "":
			s.marks = append(s.marks, m.reply)
		default:
			s.beats, s.gap = s.beats+1, m.value(server.JSLastConsumerSeq) != fmt.Sprint(s.messages)
		}
	}
	return s
}

func (s *farSource) respond() *farSource {
	for _, mark := range s.marks {
		s.send(mark, "", fmt.Sprintf("%s%s: %d\r\n\r\n", wire.HeaderLine, server.JSLastConsumerSeq, s.messages), "")
	}
	s.marks = nil
	return s.read()
}

func (s *farSource) listen(listens bool) {
	s.bus.deaf[s.deliver] = !listens
	s.run()
}

func TestSourcesBehindALeafShareASmallWindow(t *testing.T) {
	f := newSite(t)
	for range 200 {
		f.publish("s", strings.Repeat("x", 1000))
	}
	a, b := f.farSource(wire.LineTerms{}), f.farSource(wire.LineTerms{})
	if sent := a.messages + b.messages; sent == 0 || sent > 20 {
		t.Fatalf("%d messages of 1 KB are in flight at first", sent)
	}
	for range 20 {
		a.respond()
		b.respond()
	}
	if a.messages != 200 || b.messages != 200 {
		t.Errorf("the sources have %d and %d messages", a.messages, b.messages)
	}
}

func TestALargeMessageWaitsUntilTheSourceAllowsForIt(t *testing.T) {
	f := newSite(t, 10)
	first := f.farSource(wire.LineTerms{}).respond()
	f.publish("s", strings.Repeat("x", 90_000))
	if first.read(); first.announced != time.Second || first.messages != 1 || !first.gap {
		t.Fatalf("a source that waits for 10 s: %+v", *first)
	}
	first.listen(false)
	if second := f.farSource(wire.LineTerms{}); second.announced != time.Minute || second.messages != 2 {
		t.Errorf("its next consumer: %+v", *second)
	}
}

func TestAQuietConsumerReportsGapsAtOnce(t *testing.T) {
	f := newSite(t, 10)
	s := f.farSource(wire.LineTerms{MaxPayload: leafMaxPayload}).respond()
	if f.wait(61 * time.Second); s.read().beats != 2 || s.announced != time.Minute {
		t.Fatalf("after an idle minute: %+v", *s)
	}
	f.publish("s", "lost on the line")
	f.take(s.deliver)
	s.listen(false)
	f.publish("s", "would be discarded")
	f.wait(190 * time.Second)
	if s.listen(true); !s.read().gap || s.respond().messages != 1 {
		t.Fatalf("after an outage: %+v", *s)
	}
	s.listen(false)
	next := f.farSource(wire.LineTerms{MaxPayload: leafMaxPayload}).respond()
	if call[server.JSApiStreamDeleteResponse](f, "STREAM.DELETE.S", nil); !next.read().gap {
		t.Errorf("after the deletion of the stream: %+v", *next)
	}
}

func TestTheNextLeaderContinuesAcrossALeaf(t *testing.T) {
	f := newSite(t, 10)
	s := f.farSource(wire.LineTerms{MaxPayload: leafMaxPayload}).respond()
	f.replaceLeader()
	f.publish("s", strings.Repeat("x", 90_000))
	if s.read().respond(); s.messages != 2 || s.gap {
		t.Errorf("%+v", *s)
	}
}

func TestAMessageBeyondTheLinksLimitWaits(t *testing.T) {
	f := newSite(t, 10, 5000, 5001, 10)
	log := f.captureLog()
	s := f.farSource(wire.LineTerms{MaxPayload: 5000}).respond()
	f.wait(time.Minute)
	const reason = "message 3 has 5001 bytes"
	if state := f.door.Outbound(nil)[0]; s.read().messages != 2 || s.gap || !strings.Contains(state.Blocked, reason) || strings.Count(log.String(), reason) != 1 {
		t.Fatalf("%+v\n%+v\n%s", *s, state, log)
	}
	call[server.JSApiMsgDeleteResponse](f, "STREAM.MSG.DELETE.S", server.JSApiMsgDeleteRequest{Seq: 3, NoErase: true})
	if f.wait(2 * time.Second); s.read().messages != 3 || f.door.Outbound(nil)[0].Blocked != "" {
		t.Errorf("after its deletion: %+v", *s)
	}
}

func TestAMessageThatKeepsBreakingTheLinkPauses(t *testing.T) {
	f := newSite(t, 90_000)
	for range 3 {
		s := f.farSource(wire.LineTerms{})
		if s.listen(false); s.messages != 1 {
			t.Fatalf("%+v", *s)
		}
	}
	s := f.farSource(wire.LineTerms{}).respond()
	if blocked := f.door.Outbound(nil)[0].Blocked; s.messages != 0 || !strings.Contains(blocked, "failed to cross 3 times") {
		t.Fatalf("%+v, %q", *s, blocked)
	}
	if f.wait(62 * time.Second); s.read().messages != 1 {
		t.Errorf("after the pause: %+v", *s)
	}
}

func TestEitherEndCapsTheRate(t *testing.T) {
	for _, caps := range [][2]int{{10_000, 0}, {0, 10_000}, {10_000, 50_000}, {50_000, 10_000}} {
		f := newSite(t)
		f.reconfigure(func(o *Options) { o.CopyRate = func() int { return caps[0] } })
		for range 200 {
			f.publish("s", strings.Repeat("x", 900))
		}
		s := f.farSource(wire.LineTerms{MaxPayload: leafMaxPayload, Rate: caps[1]})
		for range 100 {
			f.wait(100 * time.Millisecond)
			s.respond()
		}
		if s.messages < 95 || s.messages > 110 {
			t.Errorf("with the caps %v, %d KB have crossed in 10 s", caps, s.messages)
		}
	}
}

func TestASourceNoticesThatAQuietConsumerIsGone(t *testing.T) {
	const create, mark = "$JS.hub.API.CONSUMER.CREATE.O", "$JS.FC.O.c.abcd"
	h := &hub{fixture: newFixture(t, behindLeaf)}
	h.createStream(server.StreamConfig{Name: "M", Mirror: &server.StreamSource{Name: "O", External: external("")}})
	h.asked(create)
	if terms := wire.LineTermsOf(h.request.Config.Metadata); terms.MaxPayload != leafMaxPayload {
		t.Fatalf("the request has the terms %+v", terms)
	}
	h.request.Config.Heartbeat = time.Minute
	h.accept("", 0)
	h.control("FlowControl Request", mark)
	if h.wait(150 * time.Second); len(h.take(create)) > 0 {
		t.Fatal("the source does not wait for a large message")
	}
	h.bus.deaf[mark] = true
	h.wait(12 * time.Second)
	h.asked(create)
	h.bus.deaf[create] = true
	if h.wait(3 * time.Second); len(h.take(create)) == 0 {
		t.Error("the source waits for the response to a request that was cut off")
	}
}

func TestABlockedCopyLeavesTheCappedRateToOthers(t *testing.T) {
	f := newSite(t)
	for range 400 {
		f.publish("s", strings.Repeat("x", 900))
	}
	s := f.farSource(wire.LineTerms{MaxPayload: leafMaxPayload, Rate: 10_000})
	blocked := f.farSource(wire.LineTerms{MaxPayload: 500, Rate: 10_000})
	for range 2000 {
		f.wait(10 * time.Millisecond)
		s.respond()
		blocked.respond()
	}
	if s.messages < 190 || blocked.messages > 0 {
		t.Errorf("%d and %d KB have crossed in 20 s", s.messages, blocked.messages)
	}
}

// nats-server unsubscribes just before it asks for a reset. The NATS server knows that before the watch does.
func TestNothingIsDeliveredToASourceThatHasJustUnsubscribed(t *testing.T) {
	unsubscribed := false
	f := newFixture(t, func(o *Options) { o.Bus = laggingBus{leafBus{o.Bus.(*fakeBus)}, &unsubscribed} })
	f.createStream(server.StreamConfig{Name: "S", Subjects: []string{"s"}})
	f.createConsumer("S", server.ConsumerConfig{
		Durable: "hub", DeliverSubject: "to.hub", AckPolicy: server.AckFlowControl, FlowControl: true, Heartbeat: time.Minute,
	})
	f.publish("s", "new")
	unsubscribed = true
	call[server.ApiResponse](f, "CONSUMER.RESET.S.hub", server.JSApiConsumerResetRequest{})
	source := &farSource{fixture: f, deliver: "to.hub"}
	if source.read().messages != 0 {
		t.Fatal("the message was sent before the source had named its position")
	}
	// The watch stays, as for a subscriber beyond a gateway, which the server's list never has.
	f.wait(2 * time.Second)
	if source.read().messages != 1 {
		t.Errorf("a subscriber that the list lacks gets %d messages", source.messages)
	}
}

// laggingBus is a leafBus whose watches do not learn that the subscriber has gone.
type laggingBus struct {
	leafBus
	unsubscribed *bool
}

func (b laggingBus) LeafPeer(subject string) (string, int, int, bool) {
	return "hub", leafMaxPayload, leafMaxPayload, !*b.unsubscribed
}

func (b laggingBus) Unlisted(string) bool { return *b.unsubscribed }
