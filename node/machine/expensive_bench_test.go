package machine

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/validate"
	"holdfast/node/machine/internal/wildcard"
)

// manyKinds are filters, or subjects, with wildcards at as many different places as there are
// of them. All fit "x.a.a.a.a.a.a.a.a.a.a" but for the last token, if the prefix does.
func manyKinds(prefix string, n int) []string {
	subjects := make([]string, n)
	for i := range subjects {
		tokens := []string{prefix}
		for bit := range 10 {
			tokens = append(tokens, []string{"a", wildcard.AnyToken}[i>>bit&1])
		}
		subjects[i] = strings.Join(append(tokens, fmt.Sprint(i)), ".")
	}
	return subjects
}

// BenchmarkExpensiveChanges applies what one client can ask for and takes long.
func BenchmarkExpensiveChanges(b *testing.B) {
	const subjects = 200_000
	large := func(b *testing.B, retention server.RetentionPolicy) (*world, *Stream) {
		w := newWorld(b)
		w.machine = New(Options{})
		s := w.stream("S", func(c *server.StreamConfig) { c.Retention, c.AllowRollup = retention, true })
		for i := range subjects {
			if w.batch.Publish(s.incarnation, fmt.Appendf(nil, "s.%d.a.a.a.a.a.a.a.a.a.x", i), nil, nil); i%10_000 == 9999 {
				w.apply()
			}
		}
		w.entries = map[uint64][]byte{}
		return w, s
	}
	for _, filters := range [][]string{{"*.7.>"}, {"*.*.a.a.a.a.a.a.a.a.a.y"}, manyKinds("*", validate.MaxSubjects)} {
		b.Run(fmt.Sprintf("consumer/filters=%d/%.6s", len(filters), filters[0]), func(b *testing.B) {
			w, s := large(b, server.LimitsPolicy)
			config, _ := NormalizeConsumer(&server.ConsumerConfig{Durable: "c", FilterSubjects: filters}, s.config, Limits{}, false)
			b.ResetTimer()
			for range b.N {
				w.batch.CreateConsumer(s.incarnation, config, server.ActionCreate)
				if r := w.one(); r.Consumer != nil {
					w.batch.DeleteConsumer(r.Consumer.incarnation)
					w.apply()
				}
			}
		})
	}
	many := func(i int) []string {
		filters := make([]string, 200)
		for n := range filters {
			filters[n] = fmt.Sprintf("s.%d.%d", n, i)
		}
		return append(filters, "s.key")
	}
	b.Run("rollup/consumers=200", func(b *testing.B) {
		w := newWorld(b)
		w.machine = New(Options{})
		s := w.stream("S", func(c *server.StreamConfig) { c.AllowRollup = true })
		for i := range 200 {
			w.consumer(s, server.ConsumerConfig{Durable: fmt.Sprint("c", i), FilterSubjects: many(i)})
		}
		b.ResetTimer()
		for range b.N {
			w.publish(s, "s.key", server.JSMsgRollup, server.JSMsgRollupSubject)
		}
	})
	b.Run("workqueue/consumers=200", func(b *testing.B) {
		w := newWorld(b)
		w.machine = New(Options{})
		s := w.stream("S", func(c *server.StreamConfig) { c.Retention = server.WorkQueuePolicy })
		for i := range 200 {
			w.consumer(s, server.ConsumerConfig{Durable: fmt.Sprint("c", i), AckPolicy: server.AckExplicit, FilterSubjects: many(i)[:200]})
		}
		filters := make([]string, validate.MaxSubjects)
		for i := range filters {
			filters[i] = fmt.Sprintf("*.*.x%d", i)
		}
		config, _ := NormalizeConsumer(&server.ConsumerConfig{Durable: "c", AckPolicy: server.AckExplicit, FilterSubjects: filters}, s.config, Limits{}, false)
		b.ResetTimer()
		for range b.N {
			w.batch.CreateConsumer(s.incarnation, config, server.ActionCreate)
			w.batch.DeleteConsumer(w.one().Consumer.incarnation)
			w.apply()
		}
	})
	b.Run("stream/streams=100", func(b *testing.B) {
		w := newWorld(b)
		w.machine = New(Options{})
		for i := range 100 {
			w.stream(fmt.Sprint("S", i), func(c *server.StreamConfig) {
				c.Subjects = nil
				for n := range 100 {
					c.Subjects = append(c.Subjects, fmt.Sprintf("s%d.%d.a", i, n))
				}
			})
		}
		config := streamConfig("T")
		config.Subjects, config.NoAck = nil, true
		for i := range validate.MaxSubjects {
			config.Subjects = append(config.Subjects, fmt.Sprintf("*.*.x%d", i))
		}
		config = w.normalStream(config)
		b.ResetTimer()
		for range b.N {
			w.batch.CreateStream(config)
			w.batch.DeleteStream(w.one().Stream.incarnation)
			w.apply()
		}
	})
	b.Run("match", func(b *testing.B) {
		w := newWorld(b)
		for i := range 20 {
			w.batch.CreateStream(w.normalStream(streamConfig(fmt.Sprint("S", i), func(c *server.StreamConfig) {
				c.Subjects = manyKinds("x", validate.MaxSubjects)
				for n := range c.Subjects {
					c.Subjects[n] += fmt.Sprint(".", i)
				}
			})))
			w.apply()
		}
		subject := []byte("x.a.a.a.a.a.a.a.a.a.a.none")
		b.ResetTimer()
		for range b.N {
			if w.machine.Match(subject) != nil {
				b.Fatal("found")
			}
		}
	})
}
