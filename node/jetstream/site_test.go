package jetstream

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/sites/sitelink"
	"holdfast/node/jetstream/internal/wire"
)

// collectedStream plays a stream of an invited site, which the fixture collects.
type collectedStream struct {
	*fixture
	link sitelink.Copy
	sent uint64 // consumer sequence
}

func (f *fixture) siteStream(site, stream string) *collectedStream {
	return &collectedStream{fixture: f, link: sitelink.Copy{Direction: sitelink.ToHub, Site: site, Stream: stream}}
}

func (c *collectedStream) source() *server.StreamSource { return c.link.Source(c.link.Site) }

// connect responds to the hub's last request. It reports false if there is none.
func (c *collectedStream) connect(identity string) bool {
	c.run()
	config := c.link.Consumer()
	requests := c.take(fmt.Sprintf("$JS.%s.API.CONSUMER.RESET.%s.%s", c.link.Site, c.link.Stream, config.Name))
	if len(requests) == 0 {
		return false
	}
	c.sent = 0
	responder := hub{fixture: c.fixture, inbox: requests[len(requests)-1].reply}
	responder.answer(identity, server.JSApiConsumerCreateResponse{ConsumerInfo: &server.ConsumerInfo{Name: config.Name, Config: config}})
	return true
}

// deliver sends a message. In its header, | is a line ending.
func (c *collectedStream) deliver(seq uint64, subject, header, payload string) {
	c.sent++
	config := c.link.Consumer()
	reply := fmt.Sprintf("$JS.ACK.%s.%s.1.%d.%d.%d.0@%s", c.link.Stream, config.Name, seq, c.sent, start, subject)
	c.send(config.DeliverSubject, reply, strings.ReplaceAll(header, "|", wire.CRLF), payload)
}

// collectedStart begins the header of a message that deliver has sent for the site north.
var collectedStart = fmt.Sprintf("NATS/1.0|Holdfast-Site: north|Holdfast-Time: %d|", start/int64(time.Millisecond))

func TestACollectedMessageHasTheTimeOfItsFirstCluster(t *testing.T) {
	f := newFixture(t)
	north := f.siteStream("north", "R")
	f.createStream(server.StreamConfig{Name: "ALL", Sources: []*server.StreamSource{north.source()}})
	f.wait(time.Hour) // an outage
	north.connect("one")
	north.guardAllBut(1, 0)
	const kept = "NATS/1.0|Holdfast-Site: north|Holdfast-Time: 1234|"
	for i, test := range []struct{ name, sent, stored string }{
		{"no header", "", collectedStart},
		{"a device's reading", "NATS/1.0|Nmqtt-Pub:1||", collectedStart},
		{"the site is a hub", "NATS/1.0|Holdfast-Site: shop|Holdfast-Time: 1234||", kept + "*Holdfast-Site: shop|"},
		{"a hub of 1.1 has renamed the time", "NATS/1.0|Holdfast-Site-Holdfast-Time: 1234||", collectedStart + "**Holdfast-Time: 1234|"},
		{"a time that is no number", "NATS/1.0|Holdfast-Time: noon|Holdfast-Time: 5||", collectedStart},
		{"another spelling", "NATS/1.0|holdfast-time: 5||", collectedStart + "*holdfast-time: 5|"},
	} {
		seq := uint64(i + 1)
		north.deliver(seq, "r", test.sent, "x")
		f.run()
		got, _, _ := strings.Cut(f.header("ALL", seq), server.JSStreamSource)
		if want := strings.NewReplacer("|", wire.CRLF, "*", "Holdfast-Site-").Replace(test.stored); got != want {
			t.Errorf("%s: the hub stores %q, want %q", test.name, got, want)
		}
	}
}

func TestNoHeaderOfACollectedMessageActs(t *testing.T) {
	f := newFixture(t)
	north := f.siteStream("north", "R")
	f.createStream(server.StreamConfig{
		Name: "ALL", Subjects: []string{"own.*"}, Sources: []*server.StreamSource{north.source()},
		AllowRollup: true, AllowMsgTTL: true, Duplicates: time.Hour, RePublish: &server.RePublish{Source: ">", Destination: "again.>"},
	})
	f.publishWith("own.a", wire.HeaderLine+"Nats-Msg-Id: 1\r\n\r\n", "own")
	north.connect("one\nStatus: 404")
	want := "1:own.a=own"
	for i, test := range []struct{ sent, stored string }{
		{"Note: a\nNats-Trace-Dest: $KV.settings.mode|", "Note: a Nats-Trace-Dest: $KV.settings.mode|"},
		{"Nats-Muted-Dest: a|Nats-Parent: 00-1-2-01|", "*Nats-Trace-Dest: a|*traceparent: 00-1-2-01|"},
		{"Nats-Trace-Dest: a|traceparent: 00-1-2-01|", "*Nats-Trace-Dest: a|*traceparent: 00-1-2-01|"},
		{"Nats-Msg-Id: 1|Device:7|", "*Nats-Msg-Id: 1|Device: 7|"},
		{"Nats-Rollup: all|", "*Nats-Rollup: all|"},
		{"Nats-TTL: 1s|Nats-Incr: x|", "*Nats-TTL: 1s|*Nats-Incr: x|"},
		{"Nats-Scheduler: own.a|Nats-Schedule-Next: purge|", "*Nats-Scheduler: own.a|*Nats-Schedule-Next: purge|"},
		{"Nats-Subject: own.a|KV-Operation: DEL|Status: 404|Description: gone|", "*Nats-Subject: own.a|*KV-Operation: DEL|Status: 404|Description: gone|"},
		{"holdfast-site: south| Nats-TTL: 1s|junk|", "*holdfast-site: south|*Malformed:  Nats-TTL: 1s|*Malformed: junk|"},
	} {
		seq := uint64(i + 1)
		north.deliver(seq, "r", "NATS/1.0|"+test.sent+"|", "x")
		f.run()
		want += fmt.Sprintf(" %d:r=x", seq+1)
		f.wantStored("ALL", want)
		lines := strings.NewReplacer("|", wire.CRLF, "*", "Holdfast-Site-").Replace(collectedStart + test.stored)
		got, source, _ := strings.Cut(f.header("ALL", seq+1), server.JSStreamSource)
		if got != lines || !strings.HasSuffix(source, " > > r\r\n\r\n") {
			t.Errorf("%q is stored as %q", test.sent, f.header("ALL", seq+1))
		}
		if again := f.take("again.r"); len(again) != 1 || again[0].value(server.JSSubject) != "r" {
			t.Errorf("%q is republished as %q", test.sent, again)
		}
	}
	f.wait(2 * time.Second)
	f.wantStored("ALL", want)

	north.deliver(10, "r", "NATS/1.0|Status: 404||", "")
	f.run()
	if header := f.header("ALL", 11); !strings.Contains(header, "\nHoldfast-Site-Status: 404") {
		t.Errorf("a message that clients would take for a status is stored with %q", header)
	}
}

func TestAHubCollectsTheValuesOfBucketsAndCounters(t *testing.T) {
	f := newFixture(t)
	bucket, counter := f.siteStream("north", "KV_state"), f.siteStream("north", "COUNTS")
	f.createStream(server.StreamConfig{Name: "KV_state", Sources: []*server.StreamSource{bucket.source()}})
	f.createStream(server.StreamConfig{Name: "SUMS", Sources: []*server.StreamSource{counter.source()}, AllowMsgCounter: true})
	bucket.connect("one")
	counter.connect("one")
	bucket.deliver(1, "$KV.state.a", "NATS/1.0|KV-Operation: DEL||", "")
	bucket.deliver(2, "$KV.state.b", "NATS/1.0|Nats-Marker-Reason: MaxAge|Nats-Rollup: sub||", "")
	counter.deliver(1, "n", "NATS/1.0|Nats-Incr: +2||", `{"val":"2"}`)
	counter.deliver(2, "n", "NATS/1.0|Nats-Incr: +100||", `{"val":"5"}`)
	f.run()
	f.wantStored("SUMS", `1:n={"val":"2"} 2:n={"val":"5"}`)
	if got := f.header("KV_state", 1); !strings.Contains(got, "\r\nKV-Operation: DEL\r\n") {
		t.Errorf("the marker has the header %q", got)
	}
	if got := f.header("KV_state", 2); !strings.Contains(got, "\r\nKV-Operation: PURGE\r\n") {
		t.Errorf("the marker of an expired key has the header %q", got)
	}
}

func TestADestinationThatAnEarlierReleaseHasStoredIsNotTraced(t *testing.T) {
	f := newFixture(t)
	f.createStream(server.StreamConfig{Name: "M", Subjects: []string{"o"}, AllowDirect: true})
	const disguised = "Fake-Trace-Dest" // until the message is in the log
	f.send("o", "", string(wire.WithLine(nil, disguised, "$KV.settings.mode")), "x")
	f.flush()
	entry := f.node.entries[len(f.node.entries)-1]
	copy(entry[bytes.Index(entry, []byte(disguised)):], server.MsgTraceDest)
	f.run()
	f.createConsumer("M", server.ConsumerConfig{Durable: "C", DeliverSubject: "to"})
	for _, m := range append(f.want("to", "x"), f.ask(wire.APIPrefix+"DIRECT.GET.M", "", `{"seq":1}`)) {
		if m.value(server.MsgTraceDest) != server.MsgTraceDestDisabled {
			t.Errorf("%s gets the header %q", m.to, m.header)
		}
	}
}

// The NATS server does not trace a publish with a status, and so does not check the publisher's right to the destination.
func TestNoStoredMessageIsTracedAtItsDelivery(t *testing.T) {
	h := newHub(t, sourced(&server.StreamSource{Name: "O", External: external("")}))
	h.createStream(server.StreamConfig{Name: "OWN", Subjects: []string{"own"}})
	h.asked("$JS.hub.API.CONSUMER.CREATE.O")
	h.accept("one", 0)
	const header = "NATS/1.0 503\r\nNats-Trace-Dest:\r\nNats-Trace-Dest:\t$KV.settings.mode\r\n\r\n"
	h.publishWith("own", header, "x")
	h.send(h.request.Config.DeliverSubject, fmt.Sprintf("$JS.ACK.O.%s.1.1.1.%d.0@o", h.consumer, start), header, "x")
	h.run()
	for _, stream := range []string{"OWN", "S"} {
		if got := h.fixture.header(stream, 1); strings.Contains(got, "$KV") {
			t.Errorf("%s has stored the header %q", stream, got)
		}
	}
}

// TestASiteAtItsDailyLimitWaitsAndLosesNothing lets a site send two backlogs through random faults of the hub. On each day
// the hub stores the limit, and less than one further message.
func TestASiteAtItsDailyLimitWaitsAndLosesNothing(t *testing.T) {
	const limit, backlog, day = 5000, 40, 24 * time.Hour
	for seed := range uint64(8) {
		random, f := rand.New(rand.NewPCG(seed, 0)), newFixture(t)
		streams := map[string]*collectedStream{"A": f.siteStream("north", "A"), "B": f.siteStream("north", "B"), "C": f.siteStream("south", "C")}
		for _, name := range []string{"A", "B", "C"} {
			f.createStream(server.StreamConfig{
				Name: name, Sources: []*server.StreamSource{streams[name].source()}, Metadata: map[string]string{sitelink.LimitKey("north"): fmt.Sprint(limit)},
			})
		}
		offer := func(name string) {
			if c := streams[name]; c.connect("one") {
				for seq := f.machine.Stream(name).LastSeq() + 1; seq <= backlog; seq++ {
					c.deliver(seq, "r", "", fmt.Sprintf("%0100d", seq))
				}
			}
		}
		stored := func() (bytes int) {
			for _, name := range []string{"A", "B"} {
				for seq := range f.machine.Stream(name).LastSeq() {
					bytes += len("r") + len(f.header(name, seq+1)) + 100
				}
			}
			return bytes
		}
		for days, before := 0, 0; f.machine.Stream("A").LastSeq()+f.machine.Stream("B").LastSeq() < 2*backlog; days++ {
			for range 6 {
				if random.IntN(2) == 0 {
					f.replaceLeader()
				}
				f.wait(3 * time.Second)
				for _, i := range random.Perm(3) {
					offer("ABC"[i : i+1])
				}
				f.node.now += random.Int64N(int64(3 * time.Hour))
			}
			f.wait(time.Second)
			today, isLast := stored()-before, f.machine.Stream("A").LastSeq()+f.machine.Stream("B").LastSeq() == 2*backlog
			if today >= limit+250 || (today < limit && !isLast) || f.machine.Stream("C").LastSeq() != backlog {
				t.Fatalf("seed %d, day %d: the hub has stored %d bytes, and %d messages of another site", seed, days, today, f.machine.Stream("C").LastSeq())
			}
			if !isLast {
				f.wantProblem("site north has reached its max_bytes_per_day")
			}
			before += today
			f.node.now = time.Unix(0, f.node.now).Add(day).Truncate(day).UnixNano()
		}
		if got, want := f.stored("A"), f.stored("C"); got != want || f.stored("B") != want {
			t.Errorf("seed %d: the hub has %s", seed, got)
		}
	}
}
