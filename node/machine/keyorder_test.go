package machine

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/protocol"
)

func orderedBy(key string) server.ConsumerConfig {
	return server.ConsumerConfig{
		Name: "c", Durable: "c", AckPolicy: server.AckExplicit, AckWait: time.Minute, MaxAckPending: -1, Metadata: map[string]string{OrderedByKey: key},
	}
}

// keyWorld has a stream with messages of these subjects, and a consumer that has delivered none.
func keyWorld(t testing.TB, config server.ConsumerConfig, subjects ...string) (*world, *Consumer) {
	return keyWorldAt(t, protocol.MaxLevel, config, subjects...)
}

func keyWorldAt(t testing.TB, level byte, config server.ConsumerConfig, subjects ...string) (*world, *Consumer) {
	w := newWorldAt(t, level)
	s := w.stream("S")
	w.publishAll(s, subjects...)
	return w, w.consumer(s, config)
}

func TestAKeyHasOneMessageInFlight(t *testing.T) {
	w, c := keyWorld(t, orderedBy("subject"), "s.a", "s.a", "s.b", "s.a", "s.b", "s.c")
	expect(t, "deliveries", w.deliver(c, 9), "1/1/1 3/2/1 6/3/1")
	w.ack(c, AckDone, 0, 3, 2, 6, 3)
	w.ack(c, AckNak, time.Second, 1, 1)
	expect(t, "beside a delayed message", w.deliver(c, 9), "5/4/1")
	first, _ := c.stream.Message(1)
	expect(t, "blocked", c.BlockedKeys(), BlockedKeys{Count: 1, Oldest: "s.a", Seq: 1, Behind: 2, Time: time.Unix(0, first.Stamp).UTC()})
	w.ack(c, AckDone, 0, 1, 1)
	expect(t, "state", state(c), "delivered 4/6 floor 3/1 unacked 1 redelivered 0 pending 2")
	expect(t, "after the ack", w.deliver(c, 9), "2/5/1")
}

func TestTokensMakeTheKey(t *testing.T) {
	w, c := keyWorld(t, orderedBy("subject:4,2"), "s.a.x.bc", "s.a.y.bc.z", "s.ab.x.c", "s.a", "s.a.x")
	expect(t, "deliveries", w.deliver(c, 9), "1/1/1 3/2/1 4/3/1")
	expect(t, "oldest key", c.BlockedKeys().Oldest, "a.bc")
}

func TestTheLastMessagesOfSubjectsHoldTheirKeys(t *testing.T) {
	config := orderedBy("subject")
	config.DeliverPolicy, config.FilterSubject = server.DeliverLastPerSubject, "s.*"
	w, c := keyWorld(t, config, "s.a", "s.a", "s.b", "s.b")
	w.publishAll(c.stream, "s.a", "s.b", "s.c")
	expect(t, "deliveries", w.deliver(c, 1)+" "+w.deliver(c, 9), "2/1/1 4/2/1 7/3/1")
	w.ack(c, AckDone, 0, 4, 2)
	expect(t, "after an ack", w.deliver(c, 9), "6/4/1")
}

func TestWaitingMessagesTakeNoMemory(t *testing.T) {
	const waiting = 200_000 // more than one entry passes
	w, c := keyWorld(t, orderedBy("subject"), "s.stuck")
	w.inEntries(waiting, 1000, func(int) { w.batch.Publish(c.stream.incarnation, []byte("s.stuck"), nil, nil) })
	w.publish(c.stream, "s.other")
	before := c.memory.bytes
	expect(t, "first step", fmt.Sprint(w.deliver(c, 9), " ", c.Searching()), "1/1/1 true")
	for c.Searching() {
		w.deliver(c, 0)
	}
	expect(t, "the other key", w.deliver(c, 9), fmt.Sprint(waiting+2, "/2/1"))
	if grown, saved := c.memory.bytes-before, len(c.appendState(nil)); grown > 1000 || saved > 100 {
		t.Errorf("the consumer has grown by %d bytes, and saves %d", grown, saved)
	}
}

func TestALongSearchDoesNotStopOtherKeys(t *testing.T) {
	const between = 400_000
	w, c := keyWorld(t, orderedBy("subject"), "s.stuck", "s.b", "s.b")
	w.deliver(c, 2)
	w.inEntries(between, 1000, func(int) { w.batch.Publish(c.stream.incarnation, []byte("s.stuck"), nil, nil) })
	w.publishAll(c.stream, "s.b", "s.c")
	w.ack(c, AckDone, 0, 2, 2)
	w.deliver(c, 1)
	w.ack(c, AckDone, 0, 3, 3)
	expect(t, "during the search", fmt.Sprint(w.deliver(c, 9), " ", c.Searching()), fmt.Sprint(between+5, "/4/1 true"))
}

func TestTheKeyChangesOnlyWhileNothingIsOpen(t *testing.T) {
	plain, filtered := orderedBy(""), orderedBy("subject")
	plain.Metadata, filtered.FilterSubject = nil, "s.b"
	w, c := keyWorld(t, plain, "s.a", "s.a", "s.a", "s.b", "s.c", "s.c")
	refused := func(config server.ConsumerConfig) bool {
		err := w.tryConsumer(c.stream, server.ActionUpdate, config).Err
		if err != nil && !strings.Contains(err.Description, "pause and reset") {
			t.Fatal(err)
		}
		return err != nil
	}
	w.deliver(c, 1)
	expect(t, "adding with a message in flight", refused(orderedBy("subject")), true)
	w.ack(c, AckDone, 0, 1, 1)
	expect(t, "adding", refused(orderedBy("subject")), false)
	expect(t, "deliveries", w.deliver(c, 2), "2/2/1 4/3/1")
	w.ack(c, AckDone, 0, 2, 2, 4, 3)
	expect(t, "with a waiting message", fmt.Sprint(refused(plain), refused(orderedBy("subject:2")), refused(filtered)), "true true true")
	w.deliver(c, 1)
	w.ack(c, AckDone, 0, 3, 4)
	expect(t, "removing", refused(plain), false)
	expect(t, "state", state(c), "delivered 4/4 floor 4/4 unacked 0 redelivered 0 pending 2")
	expect(t, "deliveries without keys", w.deliver(c, 9), "5/5/1 6/6/1")
	expect(t, "consumers with keys", len(w.machine.ConsumersWithKeys()), 0)
}

func TestOrderBeginsAtTheFinalizationAndWaitsForEarlierDeliveries(t *testing.T) {
	w, c := keyWorldAt(t, feature.KeyOrder-1, orderedBy("subject"), "s.a", "s.a", "s.a")
	expect(t, "at level 3", w.deliver(c, 2), "1/1/1 2/2/1")
	w.level = protocol.MaxLevel
	w.ack(c, AckDone, 0, 2, 2)
	expect(t, "with one of two in flight", w.deliver(c, 1), "")
	checkRestore(t, w.machine)
	w.ack(c, AckDone, 0, 1, 1)
	expect(t, "after both", w.deliver(c, 1), "3/3/1")
}

func TestAStreamBackupRewindsToTheOldestWaitingMessage(t *testing.T) {
	subjects := []string{"s.a", "s.a", "s.b", "s.a", "s.c"}
	w, c := keyWorld(t, orderedBy("subject"), subjects...)
	w.deliver(c, 9)
	w.ack(c, AckDone, 0, 1, 1, 3, 2)
	expect(t, "before", w.deliver(c, 9), "2/4/1")
	backup := c.Backup()
	w.batch.DeleteStream(c.stream.incarnation)
	w.batch.BeginIntake(c.stream.config, 1)
	s := w.apply().Slots[1].Stream
	for i, subject := range subjects {
		w.batch.StoreFrom(s.incarnation, &Origin{Seq: uint64(i + 1), Previous: uint64(i), Stamp: epoch + int64(i)}, []byte(subject), nil, []byte("payload of "+subject))
	}
	w.batch.TakeConsumer(s.incarnation, backup)
	w.batch.EndIntake(s.incarnation, 5)
	w.apply()
	c = s.Consumer("c")
	expect(t, "state", state(c), "delivered 4/3 floor 3/1 unacked 1 redelivered 0 pending 2")
	expect(t, "while the key is held", w.deliver(c, 9), "5/5/1")
	w.ack(c, AckDone, 0, 2, 4)
	expect(t, "after its ack", w.deliver(c, 9), "4/6/1")
}

// BenchmarkKeyOrder delivers and acknowledges messages of random keys, 250 in an entry. With few keys, all of
// them are blocked, and each delivery needs a search.
func BenchmarkKeyOrder(b *testing.B) {
	for _, key := range []string{"none", "subject", "subject:2"} {
		for _, keys := range []int{100, 10_000} {
			b.Run(fmt.Sprint(key, "/", keys), func(b *testing.B) {
				w, random := newMemoryWorld(b), rand.New(rand.NewPCG(1, 1))
				publishes(benchBatch, asItIs, func(int) (string, []byte) { return fmt.Sprint("m.", random.IntN(keys)), nil })(w, b.N)()
				c := w.consumer(w.machine.Stream("M"), orderedBy(key))
				b.ResetTimer()
				for acks := []Ack(nil); c.position.Waiting() > 0; {
					w.batch.Deliver(c.incarnation, 250, 0)
					w.batch.Acks(c.incarnation, acks)
					acks = acks[:0]
					for _, d := range w.apply().Slots[0].Deliveries {
						acks = append(acks, Ack{Kind: AckDone, StreamSeq: d.StreamSeq, ConsumerSeq: d.ConsumerSeq})
					}
				}
			})
		}
	}
}

func TestAWiderFilterDeliversWhatAPlainConsumerWould(t *testing.T) {
	deliveries := func(level byte, metadata map[string]string) string {
		config := orderedBy("")
		config.Metadata, config.FilterSubject = metadata, "s.*.paid"
		w, c := keyWorldAt(t, level, config)
		w.publishAll(c.stream, "s.1.created", "s.1.paid")
		config.FilterSubject = "s.>"
		expect(t, "the update's error", w.tryConsumer(c.stream, server.ActionUpdate, config).Err, nil)
		return w.deliver(c, 1)
	}
	ordered := orderedBy("subject:2").Metadata
	for level, want := range fromLevelOn(feature.KeyOrderFilters, "2/1/1", "1/1/1") {
		expect(t, fmt.Sprint("without keys at level ", level), deliveries(level, nil), "1/1/1")
		expect(t, fmt.Sprint("with keys at level ", level), deliveries(level, ordered), want)
	}
}

func TestDeliverNewLeavesRedeliveriesDue(t *testing.T) {
	w, c := keyWorld(t, orderedBy("subject"), "s.a", "s.a", "s.b")
	w.deliver(c, 1)
	w.ack(c, AckNak, 0, 1, 1)
	w.batch.DeliverNew(c.incarnation, 9, 0)
	got := w.one().Deliveries
	expect(t, "the new deliveries", fmt.Sprint(len(got), got[0].StreamSeq), "1 3")
	expect(t, "the redelivery", w.deliver(c, 9), "1/3/2")
}
