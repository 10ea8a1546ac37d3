package jetstream

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/losscause"
	"holdfast/node/jetstream/internal/wire"
)

func headerOf(lines ...string) string {
	return wire.HeaderLine + strings.Join(lines, "\r\n") + "\r\n\r\n"
}

// passingOn has the ways in which the messages of FIRST reach SINK. Each creates both streams.
var passingOn = map[string]func(f *fixture, first, sink server.StreamConfig){
	"republish": func(f *fixture, first, sink server.StreamConfig) {
		first.RePublish = &server.RePublish{Source: "first.>", Destination: "sink.>"}
		f.createStream(sink)
		f.createStream(first)
	},
	"push consumer": func(f *fixture, first, sink server.StreamConfig) {
		f.createStream(sink)
		f.createStream(first)
		f.createConsumer("FIRST", server.ConsumerConfig{Durable: "relay", DeliverSubject: "sink.in", AckPolicy: server.AckNone})
	},
	"source": func(f *fixture, first, sink server.StreamConfig) {
		sink.Sources = []*server.StreamSource{{Name: "FIRST"}}
		f.createStream(first)
		f.createStream(sink)
	},
}

func firstAndSink() (first, sink server.StreamConfig) {
	return server.StreamConfig{Name: "FIRST", Subjects: []string{"first.>"}}, server.StreamConfig{Name: "SINK", Subjects: []string{"sink.>"}}
}

func TestHeadersForTheFirstStreamDoNotStopTheNext(t *testing.T) {
	for name, c := range map[string]struct {
		allow   func(*server.StreamConfig)
		headers []string // of the messages
		want    uint64
	}{
		"expectations": {headers: []string{
			headerOf("Nats-Expected-Stream: FIRST", "Nats-Msg-Id: a"), headerOf("Nats-Expected-Last-Msg-Id: a"),
			headerOf("Nats-Expected-Last-Sequence: 2"), headerOf("Nats-Expected-Last-Subject-Sequence: 3"),
		}, want: 4},
		"rollups":   {func(c *server.StreamConfig) { c.AllowRollup = true }, []string{headerOf("Nats-Rollup: sub"), headerOf("Nats-Rollup: all")}, 2},
		"a TTL":     {func(c *server.StreamConfig) { c.AllowMsgTTL = true }, []string{headerOf("Nats-TTL: 2s")}, 1},
		"a counter": {func(c *server.StreamConfig) { c.AllowMsgCounter = true }, []string{headerOf("Nats-Incr: +1"), headerOf("Nats-Incr: +2")}, 2},
		"a batch":   {func(c *server.StreamConfig) { c.AllowAtomicPublish = true }, []string{batchHeader("b", 1), batchHeader("b", 2, commitLine)}, 2},
		"a schedule and its message": {func(c *server.StreamConfig) { c.AllowMsgSchedules = true }, []string{
			headerOf("Nats-Schedule: @at "+time.Unix(0, start).Add(3*time.Second).UTC().Format(time.RFC3339), "Nats-Schedule-Target: first.due"),
		}, 2},
	} {
		for path, connect := range passingOn {
			t.Run(name+" by "+path, func(t *testing.T) {
				f := newFixture(t)
				first, sink := firstAndSink()
				if c.allow != nil {
					c.allow(&first)
				}
				connect(f, first, sink)
				f.publish("sink.own", "")
				for _, header := range c.headers {
					f.ask("first.a", header, "")
					f.wait(100 * time.Millisecond)
				}
				f.wait(5 * time.Second)
				if state := f.machine.Stream("SINK").State(); state.Msgs != c.want+1 {
					t.Errorf("the stream has %d of %d messages", state.Msgs-1, c.want)
				}
			})
		}
	}
}

func TestTheNextStreamFollowsTheInstructionsThatItAllows(t *testing.T) {
	for path, connect := range passingOn {
		f := newFixture(t)
		first, sink := firstAndSink()
		first.AllowRollup, first.AllowMsgTTL = true, true
		sink.AllowRollup, sink.AllowMsgTTL = true, true
		connect(f, first, sink)
		f.publish("first.a", "replaced")
		f.publishWith("first.a", headerOf("Nats-Rollup: sub"), "kept")
		f.publishWith("first.b", headerOf("Nats-TTL: 1s"), "expires")
		f.wait(3 * time.Second)
		if got := f.collected(payloadOf); got != "kept" {
			t.Errorf("%s: the stream has %q", path, got)
		}
	}
}

func TestARollupOfTheFirstStreamSparesAStreamThatOnlyImpliesRollups(t *testing.T) {
	for name, imply := range map[string]func(*server.StreamConfig){
		"schedules":      func(c *server.StreamConfig) { c.AllowMsgSchedules = true },
		"delete markers": func(c *server.StreamConfig) { c.SubjectDeleteMarkerTTL = time.Hour },
	} {
		for _, path := range []string{"republish", "push consumer"} {
			f := newFixture(t)
			first, sink := firstAndSink()
			first.AllowRollup = true
			imply(&sink)
			passingOn[path](f, first, sink)
			f.publish("sink.own", "own")
			for _, rollup := range []string{"sub", "sub", "all"} {
				f.publishWith("first.a", headerOf("Nats-Rollup: "+rollup), rollup)
				f.wait(100 * time.Millisecond)
			}
			if got := f.collected(payloadOf); got != "own sub sub all" {
				t.Errorf("%s by %s: the stream has %q", name, path, got)
			}
		}
	}
}

func TestABucketWithDeleteMarkersFollowsARepublishedPurge(t *testing.T) {
	f := newFixture(t)
	first, bucket := firstAndSink()
	first.AllowRollup = true
	bucket.Name, bucket.AllowRollup, bucket.SubjectDeleteMarkerTTL = "KV_b", true, time.Hour
	passingOn["republish"](f, first, bucket)
	f.publish("first.a", "value")
	f.publishWith("first.a", headerOf("Nats-Rollup: sub"), "purge")
	f.wantStored("KV_b", "2:sink.a=purge")
}

// A stream in another account or cluster is such a subscriber.
func TestSubscribersGetNoConditionsOfARepublishedMessage(t *testing.T) {
	f := newFixture(t)
	first, _ := firstAndSink()
	first.RePublish = &server.RePublish{Source: "first.>", Destination: "out.>"}
	f.createStream(first)
	f.publishWith("first.a", headerOf("Nats-Expected-Last-Sequence: 0", "Own: x"), "")
	if got := f.take("out.a"); len(got) != 1 || got[0].value("Own") != "x" || strings.Contains(got[0].header, "Expected") {
		t.Errorf("the subscriber gets %+v", got)
	}
}

func TestTwoStreamsMayRepublishTheSameMessageID(t *testing.T) {
	f := newFixture(t)
	first, sink := firstAndSink()
	passingOn["republish"](f, first, sink)
	f.createStream(server.StreamConfig{Name: "SECOND", Subjects: []string{"second"}, RePublish: &server.RePublish{Source: "second", Destination: "sink.b"}})
	for _, subject := range []string{"first.a", "first.a", "second"} {
		f.publishWith(subject, headerOf("Nats-Msg-Id: 1"), subject)
	}
	f.wantStored("SINK", "1:sink.a=first.a 2:sink.b=second")
	if header := f.header("SINK", 1); !strings.Contains(header, "Nats-Msg-Id: 1\r\n") {
		t.Errorf("the header is %q", header)
	}
}

func TestARefusedMessageWaitsOrIsCountedOnce(t *testing.T) {
	for cause, refuse := range map[losscause.Cause]func(*server.StreamConfig){
		losscause.MaxMsgs:    func(c *server.StreamConfig) { c.Discard, c.MaxMsgs = server.DiscardNew, 1 },
		losscause.MaxBytes:   func(c *server.StreamConfig) { c.Discard, c.MaxBytes = server.DiscardNew, 60 },
		losscause.MaxMsgSize: func(c *server.StreamConfig) { c.MaxMsgSize = 10 },
		losscause.Sealed:     func(c *server.StreamConfig) { c.Sealed = true },
	} {
		for _, path := range []string{"republish", "source"} {
			for rounds := 1; rounds <= 3; rounds++ {
				t.Run(fmt.Sprint(cause, " ", path, " ", rounds), func(t *testing.T) {
					f := newFixture(t)
					first, sink := firstAndSink()
					passingOn[path](f, first, sink)
					f.publish("sink.own", "")
					sink = *f.machine.Stream("SINK").Config()
					refusing := sink
					refuse(&refusing)
					f.updateStream(refusing)
					for range 3 {
						f.send("first.a", "", "", "x")
					}
					f.failAfter(rounds)
					counted := f.machine.Stream("SINK").Ledger(f.machine.Stamp()).Refused
					if path == "republish" {
						if len(counted) != 1 || counted[0].Cause != cause || counted[0].Count != 3 {
							t.Errorf("the ledger has %+v", counted)
						}
						return
					}
					if states := f.door.sources.States(nil); len(counted) > 0 || states[0].Stalled == "" {
						t.Errorf("the ledger has %+v, and the source is %+v", counted, states)
					}
					if cause != losscause.Sealed {
						f.updateStream(sink)
						f.wait(5 * time.Second)
						f.wantStored("SINK", "1:sink.own= 2:first.a=x 3:first.a=x 4:first.a=x")
					}
				})
			}
		}
	}
}

// republishing creates a stream for the subject of its name in lower case, which republishes to another subject.
func (f *fixture) republishing(name, to string) {
	subject := strings.ToLower(name)
	f.createStream(server.StreamConfig{Name: name, Subjects: []string{subject}, RePublish: &server.RePublish{Source: subject, Destination: to}})
}

func TestAMessageIDEndsALoopOfRepublishing(t *testing.T) {
	for _, entry := range []string{"a", "outside"} {
		f := newFixture(t)
		for name, to := range map[string]string{"OUTSIDE": "a", "A": "b", "B": "a"} {
			f.republishing(name, to)
		}
		f.send(entry, "", headerOf("Nats-Msg-Id: 1"), "x")
		for range 20 { // run would not end in a loop
			f.flush()
			f.commit()
		}
		f.wantStored("A", "1:a=x")
		f.wantStored("B", "1:b=x")
	}
}

func TestAChainOfRepublishingKeepsMessagesWithTheSameID(t *testing.T) {
	f := newFixture(t)
	for name, to := range map[string]string{"A": "b", "OTHER": "b", "B": "c", "C": "out"} {
		f.republishing(name, to)
	}
	for _, subject := range []string{"a", "other"} {
		f.publishWith(subject, headerOf("Nats-Msg-Id: 1"), subject)
	}
	f.wantStored("C", "1:c=a 2:c=other")
}

func TestADeliveryFromElsewhereLosesTheHeadersOfItsFirstStream(t *testing.T) {
	f := newFixture(t)
	_, sink := firstAndSink()
	f.createStream(sink)
	for i, line := range []string{"Nats-Expected-Stream: FIRST", "Nats-Expected-Last-Sequence: 7", "Nats-TTL: 1h", "Nats-Batch-Id: b"} {
		f.send("sink.in", "$JS.ACK.FIRST.relay.1.1.1.1.0@first.a", headerOf(line), fmt.Sprint(i))
	}
	f.run()
	f.wantStored("SINK", "1:first.a=0 2:first.a=1 3:first.a=2 4:first.a=3")
}

func TestARefusedDeliveryOfABatchIsCounted(t *testing.T) {
	f := newFixture(t)
	first, sink := firstAndSink()
	first.AllowAtomicPublish, sink.MaxMsgSize = true, 1
	passingOn["push consumer"](f, first, sink)
	f.ask("first.a", batchHeader("b", 1), "large")
	f.ask("first.a", batchHeader("b", 2, commitLine), "large")
	f.wait(time.Second)
	f.wantCounted("SINK", "max_msg_size 2")
}
