package jetstream

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// withEarlyWork is withWork for a stream and a consumer of any configuration.
func withEarlyWork(t *testing.T, stream server.StreamConfig, consumer server.ConsumerConfig, n int) *fixture {
	f := newFixture(t)
	f.createStream(stream)
	f.createConsumer("ORDERS", consumer)
	f.fill("orders.a", n)
	return f
}

// eachWayToAwaitTheCommit runs a test in which no delivery is sent before its commit. The test passes change to its
// consumer's configuration, and cuts its node off.
func eachWayToAwaitTheCommit(t *testing.T, test func(t *testing.T, change func(*server.ConsumerConfig))) {
	t.Run("an early delivery that no majority receives", func(t *testing.T) { test(t, func(*server.ConsumerConfig) {}) })
	t.Run("a consumer that never delivers early", func(t *testing.T) {
		test(t, func(c *server.ConsumerConfig) { c.SampleFrequency = "1" })
	})
}

// pullUncommitted asks for messages, and lets nothing commit.
func (f *fixture) pullUncommitted(request string) string {
	inbox := f.inbox()
	f.send(wire.NextPrefix+"ORDERS.work", inbox, "", request)
	f.flush()
	return inbox
}

func (f *fixture) lastIsUnawaited() bool {
	return machine.IsUnawaited(f.node.entries[len(f.node.entries)-1])
}

func TestAWorkerGoesOnWhileItsDeliveriesAndAcksAreUncommitted(t *testing.T) {
	f := withEarlyWork(t, orders(), work(), 10)
	for i := range 10 {
		got := f.want(f.pullUncommitted("1"), fmt.Sprintf("%08d", i+1))
		if !f.lastIsUnawaited() {
			t.Fatalf("delivery %d starts a sync", i+1)
		}
		f.send(got[0].reply, "", "", "")
	}
	if info := f.info("ORDERS", "work"); info.AckFloor.Stream != 10 || info.Delivered.Consumer != 10 {
		t.Errorf("the consumer has delivered %+v, and its floor is %+v", info.Delivered, info.AckFloor)
	}
}

func TestWhatWaitsForAnEarlyDeliveryEndsTheDelayOfItsSync(t *testing.T) {
	for name, wait := range map[string]func(f *fixture, job sent){
		"a confirmed ack": func(f *fixture, job sent) { f.send(job.reply, "confirmed", "", "") },
		"a result":        func(f *fixture, _ sent) { f.send("orders.b", f.inbox(), "", "result") },
		"a read":          func(f *fixture, _ sent) { f.send(wire.APIPrefix+"CONSUMER.INFO.ORDERS.work", f.inbox(), "", "") },
		"a no-wait pull":  func(f *fixture, _ sent) { f.pullUncommitted(`{"batch":1,"no_wait":true}`) },
	} {
		f := withEarlyWork(t, orders(), work(), 1)
		wait(f, f.want(f.pullUncommitted("1"), "00000001")[0])
		f.flush()
		if f.lastIsUnawaited() {
			t.Errorf("%s waits for the delay", name)
		}
	}
}

func TestEarlyDeliveriesKeepMaxAckPending(t *testing.T) {
	config := work()
	config.MaxAckPending = 3
	f := withEarlyWork(t, orders(), config, 10)
	got := f.want(f.pullUncommitted("2"), "00000001 00000002")
	inbox := f.pullUncommitted("2")
	f.flush()
	f.want(inbox, "00000003")
	f.send(got[0].reply, "", "", "")
	f.run()
	f.want(inbox, "00000004")
}

func TestWhatCannotBearALostDeliveryWaitsForTheCommit(t *testing.T) {
	for name, change := range map[string]func(*server.ConsumerConfig){
		"no acks":       func(c *server.ConsumerConfig) { c.AckPolicy = server.AckNone },
		"acks of all":   func(c *server.ConsumerConfig) { c.AckPolicy = server.AckAll },
		"one delivery":  func(c *server.ConsumerConfig) { c.MaxDeliver = 1 },
		"order per key": func(c *server.ConsumerConfig) { c.Metadata = map[string]string{"holdfast.ordered_by": "subject"} },
	} {
		t.Run(name, func(t *testing.T) {
			config := work()
			change(&config)
			f := withEarlyWork(t, orders(), config, 1)
			inbox := f.pullUncommitted("1")
			f.want(inbox, "")
			f.run()
			f.want(inbox, "00000001")
		})
	}
}

func TestAnEarlyDeliveryThatIsReceivedLateWaitsForTheCommit(t *testing.T) {
	f := withEarlyWork(t, orders(), work(), 1)
	f.node.cutOff = true
	inbox := f.pullUncommitted("1")
	f.node.now += int64(time.Second)
	f.node.received = uint64(len(f.node.entries))
	f.flush()
	f.want(inbox, "")
	f.run()
	f.want(inbox, "00000001")
}

func TestTheAckOfALostDeliverySettlesNothing(t *testing.T) {
	f := withEarlyWork(t, orders(), work(), 2)
	got := f.want(f.pullUncommitted("2"), "00000001 00000002")
	f.node.entries = f.node.entries[:f.machine.Applied()]
	f.node.received = 0
	f.replaceLeader()
	f.send(got[1].reply, "confirmed", "", "")
	f.run()
	f.want(f.pull("ORDERS", "work", "2"), "00000001 00000002")
	if len(f.take("confirmed")) > 0 {
		t.Error("the ack was confirmed, and its message came again")
	}
}

// Random requests change the stream and the consumer while entries are in flight. Each delivery that a
// client gets must be one that the log records, with the same numbers.
func TestTheLogRecordsWhatWasSentEarly(t *testing.T) {
	streams := []func(*server.StreamConfig){
		func(*server.StreamConfig) {},
		func(c *server.StreamConfig) { c.MaxMsgs = 20 },
		func(c *server.StreamConfig) { c.MaxBytes = 1000 },
		func(c *server.StreamConfig) { c.MaxMsgsPer = 8 },
		func(c *server.StreamConfig) { c.MaxAge = 2 * time.Second },
		func(c *server.StreamConfig) { c.AllowRollup = true },
		func(c *server.StreamConfig) { c.Retention = server.WorkQueuePolicy },
		func(c *server.StreamConfig) { c.Retention = server.InterestPolicy },
	}
	for kind, change := range streams {
		early := 0
		for seed := range uint64(10) {
			stream := orders()
			change(&stream)
			early += runEarlyModel(t, stream, rand.New(rand.NewPCG(uint64(kind), seed)))
		}
		if early == 0 {
			t.Errorf("stream %d: nothing was sent early", kind)
		}
	}
}

// runEarlyModel returns the number of messages that were sent early.
func runEarlyModel(t *testing.T, stream server.StreamConfig, random *rand.Rand) (early int) {
	config := work()
	config.AckWait, config.MaxAckPending = time.Second, 2+random.IntN(2<<random.IntN(5))
	f := withEarlyWork(t, stream, config, 15)
	type numbers struct{ stream, consumer, deliveries uint64 }
	unrecorded, recorded := map[numbers]bool{}, map[numbers]bool{}
	var jobs []sent
	collect := func() {
		for _, m := range f.take("worker") {
			if a, ok := wire.ParseAck([]byte(m.reply)); ok {
				jobs = append(jobs, m)
				if n := (numbers{a.StreamSeq, a.ConsumerSeq, a.Deliveries}); !recorded[n] {
					unrecorded[n] = true
					early++
				}
			}
		}
	}
	applyOne := func() {
		all := f.node.entries
		f.node.entries = all[:f.machine.Applied()+1]
		f.commit()
		f.node.entries = all
		for _, slot := range f.results.Slots {
			for _, d := range slot.Deliveries {
				n := numbers{d.StreamSeq, d.ConsumerSeq, d.Deliveries}
				recorded[n] = true
				delete(unrecorded, n)
			}
		}
		collect()
	}
	request := func(subject, body string) { f.send(wire.APIPrefix+subject, "admin", "", body) }
	for range 400 {
		switch draw := random.IntN(100); {
		case draw < 25:
			f.send(wire.NextPrefix+"ORDERS.work", "worker", "", fmt.Sprintf(`{"batch":%d,"expires":300000000}`, 1+random.IntN(3)))
		case draw < 45 && len(jobs) > 0:
			f.send(jobs[0].reply, "", "", []string{"", "", "", "", "-NAK", "+TERM", "+WPI"}[random.IntN(7)])
			if random.IntN(4) > 0 { // otherwise the worker responds twice
				jobs = jobs[1:]
			}
		case draw < 60:
			for range 5 {
				f.send("orders."+string(rune('a'+random.IntN(2))), "", "", "job")
			}
		case draw < 61:
			f.send("orders.a", "", "NATS/1.0\r\nNats-Rollup: sub\r\n\r\n", "rollup")
		case draw < 62:
			request("STREAM.PURGE.ORDERS", `{"keep":3}`)
		case draw < 64:
			next := f.machine.Consumer("ORDERS", "work").LastGiven() + 1 + random.Uint64N(3)
			request("STREAM.MSG.DELETE.ORDERS", fmt.Sprintf(`{"seq":%d}`, next))
		case draw < 65:
			request("CONSUMER.RESET.ORDERS.work", "")
		case draw < 66:
			filter := []string{"orders.a", "orders.b", "orders.>"}[random.IntN(3)]
			request("CONSUMER.CREATE.ORDERS.work", fmt.Sprintf(`{"stream_name":"ORDERS","config":{"durable_name":"work","ack_policy":"explicit",`+
				`"ack_wait":1000000000,"max_ack_pending":%d,"filter_subject":%q}}`, 1+random.IntN(2*config.MaxAckPending), filter))
		case draw < 68:
			f.node.cutOff = random.IntN(3) == 0
		case draw < 73:
			f.node.now += random.Int64N(int64(400 * time.Millisecond))
			f.tick()
		default:
			for n := random.IntN(4); n > 0 && f.machine.Applied() < uint64(len(f.node.entries)); n-- {
				applyOne()
			}
		}
		f.flush()
		collect()
		f.bus.sent = nil
	}
	for f.machine.Applied() < uint64(len(f.node.entries)) {
		applyOne()
	}
	if len(unrecorded) > 0 || strings.Contains(f.log.String(), "internal error") {
		t.Fatalf("%+v: these were sent and not recorded: %v\n%s", stream, unrecorded, f.log.String())
	}
	return early
}

func TestAResultAcknowledgesAJobWhoseDeliveryIsUncommitted(t *testing.T) {
	f := withEarlyWork(t, orders(), takesResults(), 2)
	job := f.want(f.pullUncommitted("1"), "00000001")[0]
	f.send("orders.b", "result", headerOf(jobLine(job)), "result")
	f.want(f.pullUncommitted("1"), "00000002")
	f.run()
	if ack := f.decodeResult(f.take("result")[0]); ack.Error != nil || !ack.Acked {
		t.Errorf("the response has the error %v, and acked %v", ack.Error, ack.Acked)
	}
}
