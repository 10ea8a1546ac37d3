package machine

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/idset"
	"holdfast/node/machine/internal/wildcard"
)

// A message looks at the consumers that want its subject and at no others: those would
// fall apart here.
func TestAMessageLooksOnlyAtConsumersThatItConcerns(t *testing.T) {
	for _, retention := range []server.RetentionPolicy{server.LimitsPolicy, server.InterestPolicy, server.WorkQueuePolicy} {
		for _, filter := range []string{"s.%d", "s.%d.>", "*.%d"} {
			w := newWorld(t)
			s := w.stream("S", func(c *server.StreamConfig) { c.Retention, c.AllowRollup = retention, true })
			var c *Consumer
			for i := range 100 {
				c = w.consumer(s, server.ConsumerConfig{
					Durable: fmt.Sprint("c", i), AckPolicy: server.AckExplicit, FilterSubject: fmt.Sprintf(filter, i),
				})
			}
			for _, other := range s.consumers.all {
				if other != c {
					*other = Consumer{}
				}
			}
			subject := "s.99"
			if filter == "s.%d.>" {
				subject += ".x"
			}
			w.publishAll(s, subject, subject)
			w.publish(s, subject, server.JSMsgRollup, server.JSMsgRollupSubject)
			expect(t, "given out", w.deliver(c, 2), "3/1/1")
			w.ack(c, AckDone, 0, 3, 1)
			if retention == server.LimitsPolicy {
				w.batch.DeleteMessage(s.Incarnation(), 3, false)
				w.one()
			}
			expect(t, "state", state(c), "delivered 1/3 floor 1/3 unacked 0 redelivered 0 pending 0")
			expect(t, "left", contents(s), "")
		}
	}
}

// Filters of one consumer may lead to it twice, s.1.y here. What it gets and loses counts
// once, and those that lose the same message are told in the order of their creation.
func TestAConsumerIsFoundOnce(t *testing.T) {
	w := newWorld(t)
	s := w.stream("S")
	all := w.consumer(s, server.ConsumerConfig{Durable: "all", AckPolicy: server.AckExplicit})
	some := w.consumer(s, server.ConsumerConfig{Durable: "some", AckPolicy: server.AckExplicit, FilterSubjects: []string{"s.1.y", "s.*.x"}})
	w.publishAll(s, "s.1.y", "s.1.x", "s.1.z", "s.1.y")
	expect(t, "pending", some.State().NumPending, 3)
	w.batch.DeleteMessage(s.Incarnation(), 4, false)
	w.one()
	expect(t, "pending", some.State().NumPending, 2)
	w.deliver(all, 1)
	w.deliver(some, 1)
	w.batch.DeleteMessage(s.Incarnation(), 1, false)
	events := w.apply().Events
	expect(t, "told", len(events), 2)
	expect(t, "first", events[0].Consumer.name, "all")
	expect(t, "second", events[1].Consumer.name, "some")
}

// Whatever becomes of subjects and consumers, each consumer knows which subjects its filters
// cover, and an interest stream stores what one of them wants.
func TestConsumersKnowTheirSubjects(t *testing.T) {
	lists := [][]string{nil, {"s.a"}, {"*.a", "s.*.b"}, {"*.b"}, {"s.a.*", "s.b.>", "*.c"}, {"s.>"}, {"s.a", "s.b", "*.a.a"}}
	subjects := []string{"s.a", "s.b", "s.c", "s.a.a", "s.a.b", "s.b.b", "s.b.a.c", "s.c.c"}
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 1))
		w := newWorld(t)
		s := w.stream("S", func(c *server.StreamConfig) { c.Retention = server.InterestPolicy })
		for range 200 {
			name := fmt.Sprint("c", random.IntN(4))
			c, filters := s.Consumer(name), lists[random.IntN(len(lists))]
			switch n := random.IntN(10); {
			case n < 2:
				w.tryConsumer(s, server.ActionCreateOrUpdate, server.ConsumerConfig{Durable: name, AckPolicy: server.AckExplicit, FilterSubjects: filters})
			case n == 2 && c != nil:
				w.batch.DeleteConsumer(c.Incarnation())
				w.one()
			case n == 3 && s.messages.Count() > 0:
				w.batch.DeleteMessage(s.Incarnation(), s.messages.FirstSeq(), false)
				w.one()
			default:
				subject, stored := subjects[random.IntN(len(subjects))], s.messages.EverStored()
				wanted := slices.ContainsFunc(s.consumers.all, func(c *Consumer) bool { return wildcard.CoversAny(c.position.Filters(), subject) })
				w.publish(s, subject)
				expect(t, "stored "+subject, s.messages.EverStored() > stored, wanted)
			}
			for _, c := range s.consumers.all {
				for id := range uint32(s.messages.Subjects().IDs()) {
					name, count := s.messages.Subjects().Name(id), s.messages.Subjects().Count(id)
					if len(c.position.Filters()) > 0 {
						expect(t, fmt.Sprintf("%q has %q", c.position.Filters(), name), c.position.Matches().Has(id), count > 0 && wildcard.CoversAny(c.position.Filters(), name))
					}
				}
			}
		}
		for _, c := range s.Consumers() {
			w.batch.DeleteConsumer(c.Incarnation())
			w.one()
		}
		expect(t, "filters left", s.consumers.filters.Len()+peek(s, "consumers.filters.shapes").Len(), 0)
	}
}

// What a consumer of few subjects takes does not depend on how many others there are, nor
// on the subjects going and coming back.
func TestAConsumerOfFewSubjectsIsSmall(t *testing.T) {
	w := newWorld(t)
	s := w.stream("S", func(c *server.StreamConfig) { c.MaxMsgsPer = 1 })
	early := w.consumer(s, server.ConsumerConfig{Durable: "early", FilterSubject: "s.0"})
	for subject := range 100_000 {
		w.batch.Publish(s.Incarnation(), fmt.Appendf(nil, "s.%d", subject), nil, nil)
		if subject%1000 == 999 {
			w.apply()
		}
	}
	late := w.consumer(s, server.ConsumerConfig{Durable: "late", FilterSubject: "s.99999"})
	both := w.consumer(s, server.ConsumerConfig{Durable: "both", FilterSubjects: []string{"s.0", "s.99999"}})
	for _, seq := range []uint64{1, 100_000} {
		w.batch.DeleteMessage(s.Incarnation(), seq, false)
	}
	w.publishAll(s, "s.0", "s.99999")
	for c, subjects := range map[*Consumer]uint64{early: 1, late: 1, both: 2} {
		expect(t, "pending", c.State().NumPending, subjects)
		expect(t, "chunks of IDs", chunksOf(c.position.Matches()), subjects)
	}
}

func chunksOf(set *idset.Set) (chunks uint64) {
	for _, chunk := range peek(set, "chunks").Seq2() {
		if !chunk.IsNil() {
			chunks++
		}
	}
	return chunks
}
