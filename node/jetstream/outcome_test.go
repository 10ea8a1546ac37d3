package jetstream

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine"
)

// wantCounted compares the losses that a stream has counted itself, without the intended ones.
func (f *fixture) wantCounted(stream, want string) {
	f.Helper()
	var got []string
	for _, l := range f.machine.Stream(stream).LossesOf("", f.node.now) {
		if !l.Intended() {
			got = append(got, fmt.Sprint(l.Cause, " ", l.Count))
		}
	}
	if strings.Join(got, ", ") != want {
		f.Errorf("stream %s has counted %q, want %q", stream, got, want)
	}
}

func TestADelayedJobRunsOrIsCounted(t *testing.T) {
	const once, repeating = "@at 2026-01-02T03:04:20Z", "@every 2s"
	seal := func(f *fixture) {
		config := *f.machine.Stream("S").Config()
		config.Sealed = true
		f.updateStream(config)
	}
	for name, test := range map[string]struct {
		config        server.StreamConfig
		pattern, line string
		then          func(f *fixture)
		want          string
	}{
		"it runs":          {pattern: once},
		"max_age":          {config: server.StreamConfig{MaxAge: 6 * time.Second}, pattern: once, want: "max_age 10"},
		"a delete marker":  {config: server.StreamConfig{MaxAge: 6 * time.Second, SubjectDeleteMarkerTTL: time.Hour}, pattern: once, want: "max_age 10"},
		"max_msgs":         {config: server.StreamConfig{MaxMsgs: 10}, pattern: once, then: func(f *fixture) { f.fill("s.other", 10) }, want: "max_msgs 10"},
		"without interest": {config: server.StreamConfig{Retention: server.InterestPolicy}, pattern: once, want: "retention 10"},
		"max_age in a work queue": {
			config: server.StreamConfig{Retention: server.WorkQueuePolicy, MaxAge: 6 * time.Second}, pattern: once, want: "max_age 10",
		},
		"its TTL ends first": {pattern: once, line: "Nats-TTL: 5s", want: "ttl 10"},
		"a repeating one in a work queue ends by its TTL": {
			config: server.StreamConfig{Retention: server.WorkQueuePolicy}, pattern: repeating, line: "Nats-TTL: 5s",
		},
		"it is purged":                            {pattern: once, then: func(f *fixture) { call[server.JSApiStreamPurgeResponse](f, "STREAM.PURGE.S", nil) }},
		"the stream is sealed":                    {pattern: once, then: seal, want: "sealed 10"},
		"the stream of a repeating one is sealed": {pattern: repeating, then: seal, want: "sealed 10"},
		"its message is refused": {pattern: once, want: "max_msg_size 10", then: func(f *fixture) {
			config := *f.machine.Stream("S").Config()
			config.MaxMsgSize = 10
			f.updateStream(config)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			config := test.config
			config.Name, config.Subjects, config.AllowMsgSchedules, config.AllowMsgTTL = "S", []string{"s.>"}, true, true
			f.createStream(config)
			f.createConsumer("S", server.ConsumerConfig{Durable: "worker", AckPolicy: server.AckExplicit, FilterSubject: "s.out"})
			for i := range 10 {
				f.schedule(fmt.Sprint("s.later.", i), test.pattern, "job", strings.FieldsFunc(test.line, func(r rune) bool { return r == '\n' })...)
			}
			if test.then != nil {
				test.then(f)
			}
			f.wait(20 * time.Second)
			f.wantCounted("S", test.want)
		})
	}
}

func TestAScheduleThatAnInterestStreamReleasesIsCounted(t *testing.T) {
	f := newFixture(t)
	f.createStream(server.StreamConfig{Name: "S", Subjects: []string{"s.>"}, AllowMsgSchedules: true, Retention: server.InterestPolicy})
	f.createConsumer("S", work())
	f.schedule("s.one", "@every 1h", "x")
	f.schedule("s.two", "@every 1h", "x")
	f.ack(f.take(f.pull("S", "work", "1"))[0], "+ACK")
	f.wait(time.Second)
	f.wantCounted("S", "retention 1")
	call[server.JSApiConsumerDeleteResponse](f, "CONSUMER.DELETE.S.work", nil)
	f.wantCounted("S", "retention 2")
}

func TestTheWaitingLettersOfADeletedConsumerAreCounted(t *testing.T) {
	for _, test := range []struct {
		retention server.RetentionPolicy
		ack, want string
	}{
		{server.LimitsPolicy, "+TERM", "term 1"},
		{server.LimitsPolicy, "-NAK", "max_deliver 1"},
		{server.InterestPolicy, "+TERM", "consumer_deleted 1"},
		{server.WorkQueuePolicy, "+TERM", "max_age 1"},
	} {
		t.Run(test.want, func(t *testing.T) {
			f := newFixture(t)
			stream, consumer := jobs(), lettersTo("dead.jobs")
			stream.Retention, stream.MaxAge, consumer.MaxDeliver = test.retention, 10*time.Second, 1
			f.createStream(stream)
			f.createStream(sink(func(c *server.StreamConfig) { c.MaxMsgSize = 10 }))
			f.createConsumer("JOBS", consumer)
			f.publish("jobs.a", "x")
			f.ack(f.take(f.pull("JOBS", "work", "1"))[0], test.ack)
			f.wait(letterRetry)
			f.wantLetters("", 1, "too large")
			call[server.JSApiConsumerDeleteResponse](f, "CONSUMER.DELETE.JOBS.work", nil)
			f.wait(15 * time.Second)
			var got []string
			for _, owner := range []string{"work", ""} {
				for _, l := range f.machine.Stream("JOBS").LossesOf(owner, f.node.now) {
					got = append(got, fmt.Sprint(l.Cause, " ", l.Count))
				}
			}
			if !slices.Equal(got, []string{test.want}) {
				t.Errorf("the losses are %q", got)
			}
		})
	}
}

func TestOnlyARefusalThatReachesNobodyIsCounted(t *testing.T) {
	f := newFixture(t)
	f.createStream(server.StreamConfig{Name: "S", Subjects: []string{"s"}, MaxMsgs: 1, Discard: server.DiscardNew, AllowAtomicPublish: true})
	f.publish("s", "fills the stream")
	for _, reply := range []string{"", "", "inbox", "", "inbox", "inbox", ""} { // all in one entry
		f.send("s", reply, "", "x")
	}
	f.run()
	f.wantCounted("S", "max_msgs 4")
	for _, reply := range []string{"inbox", ""} {
		f.send("s", "", "NATS/1.0\r\nNats-Batch-Id: b\r\nNats-Batch-Sequence: 1\r\n\r\n", "x")
		f.send("s", reply, "NATS/1.0\r\nNats-Batch-Id: b\r\nNats-Batch-Sequence: 2\r\nNats-Batch-Commit: 1\r\n\r\n", "x")
		f.run()
	}
	f.wantCounted("S", "max_msgs 6")
	f.publishWith("s", "NATS/1.0\r\nNmqtt-Pub:1\r\n\r\n", "only the node of this device gets the error")
	f.wantCounted("S", "max_msgs 7")
}

func TestARepublishedMessageThatACounterRejectsIsCounted(t *testing.T) {
	f := newFixture(t)
	f.createStream(server.StreamConfig{Name: "SUMS", Subjects: []string{"sums"}, AllowMsgCounter: true})
	f.createStream(server.StreamConfig{Name: "S", Subjects: []string{"s"}, RePublish: &server.RePublish{Source: "s", Destination: "sums"}})
	f.publish("s", "no increment")
	f.run()
	f.wantCounted("SUMS", "headers 1")
}

func TestAWorkerThatTheConsumerHoldsBackIsReported(t *testing.T) {
	for name, test := range map[string]struct {
		config  server.ConsumerConfig
		request string
	}{
		"overflow": {
			server.ConsumerConfig{PriorityPolicy: server.PriorityOverflow, PriorityGroups: []string{"g"}},
			`{"batch":5,"group":"g","min_pending":100,"expires":150000000000}`,
		},
		"replay": {server.ConsumerConfig{ReplayPolicy: server.ReplayOriginal}, `{"batch":5,"expires":150000000000}`},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.createStream(orders())
			f.publish("orders.a", "1")
			f.node.now += int64(time.Hour)
			f.publish("orders.a", "2")
			test.config.Durable, test.config.AckPolicy, test.config.AckWait = "work", server.AckExplicit, time.Hour
			f.createConsumer("ORDERS", test.config)
			f.pull("ORDERS", "work", test.request)
			var reported []bool
			for range 4 {
				f.wait(65 * time.Second)
				age := f.node.now - f.machine.Consumer("ORDERS", "work").Vitals().WorkerWaitedAt
				reported = append(reported, age <= int64(machine.SmallPullInterval))
			}
			if !slices.Equal(reported, []bool{true, true, false, false}) {
				t.Errorf("the reports after each minute are %v, and the request waited for 150 s", reported)
			}
		})
	}
}

func TestTheCommitOfAnAtomicBatchHearsForAllItsMessages(t *testing.T) {
	for name, test := range map[string]struct {
		config      server.StreamConfig
		full        bool
		reply, want string
	}{
		"a message is too large": {config: server.StreamConfig{AllowAtomicPublish: true, MaxMsgSize: 200}, reply: "inbox"},
		"the disk is full":       {config: server.StreamConfig{AllowAtomicPublish: true}, full: true, reply: "inbox"},
		"batches are off":        {reply: "inbox"},
		"nobody waits":           {config: server.StreamConfig{AllowAtomicPublish: true, MaxMsgSize: 200}, want: "headers 1"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			test.config.Name, test.config.Subjects = "S", []string{"s"}
			f.createStream(test.config)
			f.ask("s", batchHeader("b", 1), "x")
			if test.full {
				f.door.queue.Admit(0)
			}
			f.send("s", "", batchHeader("b", 2), strings.Repeat("x", 200))
			f.send("s", "", batchHeader("b", 3), "x")
			f.send("s", test.reply, batchHeader("b", 4, commitLine), "x")
			f.wait(2 * time.Second)
			if told := f.take("inbox"); test.reply != "" && (len(told) != 1 || !strings.Contains(told[0].payload, `"error"`)) {
				t.Errorf("the commit gets %+v", told)
			}
			f.wantCounted("S", test.want)
		})
	}
}

func TestEachMessageOfAFastBatchHearsItsRefusal(t *testing.T) {
	f := newFixture(t)
	config := orders()
	config.AllowBatchPublish = true
	f.createStream(config)
	f.ingest("unknown", 2, server.FastBatchOpAppend)
	f.wait(2 * time.Second)
	if f.told() == "" {
		t.Error("the publisher gets no error")
	}
	f.wantCounted("ORDERS", "")
}

func TestARefusalBeforeTheLogIsCountedForADevice(t *testing.T) {
	for want, refuse := range map[string]func(f *fixture){
		"no_space 1":  func(f *fixture) { f.door.queue.Admit(0) },
		"no_memory 1": func(f *fixture) { f.leaveMemory(-1<<20, 0) },
		"headers 1":   func(*fixture) {}, // the counter misses an increment
	} {
		f := newFixture(t)
		f.createStream(server.StreamConfig{Name: "S", Subjects: []string{"s"}, AllowMsgCounter: true})
		refuse(f)
		f.publishWith("s", headerOf("Nmqtt-Pub:1"), "x")
		f.publishWith("s", headerOf("Other: 1"), "x")
		f.wait(2 * time.Minute)
		f.wantCounted("S", want)
	}
}

func TestAScheduleThatHasExpiredInItsBackupIsCounted(t *testing.T) {
	const once = "@at 2026-01-02T03:04:20Z"
	for _, test := range []struct {
		maxAge  time.Duration
		pattern string
		lines   []string
		want    string
	}{
		{pattern: once},
		{pattern: once, maxAge: time.Minute, want: "max_age 3"},
		{pattern: once, lines: []string{"Nats-TTL: 1m"}, want: "ttl 3"},
		{pattern: "@every 30s", lines: []string{"Nats-TTL: 1m"}},
	} {
		f := newFixture(t)
		f.createStream(server.StreamConfig{Name: "S", Subjects: []string{"s.>"}, AllowMsgSchedules: true, AllowMsgTTL: true, MaxAge: test.maxAge})
		for i := range 3 {
			f.schedule(fmt.Sprint("s.later.", i), test.pattern, "job", test.lines...)
		}
		whole, described := f.backUp("S", "")
		f.deleteStream("S")
		f.wait(61 * time.Second)
		if r := f.restore(described.Config, described.State, whole, 4096); r.Error != nil {
			t.Fatal(r.Error)
		}
		f.wait(time.Second)
		f.wantCounted("S", test.want)
	}
}
